import { errorText, escapeControls } from "@quorate/base";
import type { ClusterStatus } from "@quorate/client";
import { type ClientCluster, listAlarms } from "@quorate/client/internal";
import { CommandFailure, exitCodes } from "../errors.ts";
import type { ParsedOptions } from "../optionTable.ts";
import { print, textTable } from "../textTable.ts";
import { connectionOptions, withCluster } from "./connection.ts";
import { clusterFailure } from "./health.ts";

export async function runStatus(_: unknown, options: ParsedOptions): Promise<void> {
  const connection = connectionOptions(options);
  const { status, alarms, quorumError } = await withCluster(connection, readStatus);
  const lines = [
    ...statusLines(status),
    ...(alarms?.length ? ["", "ALARMS", ...alarms.map(escapeControls)] : []),
  ];
  print(options, { ...statusAsJson(status), alarms }, lines);
  const failure = outageFailure(status, connection.endpoints) ?? clusterFailure(status) ?? quorumError;
  if (failure !== undefined) throw failure;
}

interface StatusReading {
  readonly status: ClusterStatus;
  readonly alarms: readonly string[] | null;
  readonly quorumError?: unknown;
}

async function readStatus(cluster: ClientCluster): Promise<StatusReading> {
  const first = await cluster.status();
  const refusal = cluster.raw.refusal();
  if (refusal !== undefined) throw refusal;
  if (first.leader === null) return { status: first, alarms: null };
  try {
    // The nodes still name their leader for a moment after the quorum is lost.
    await cluster.members.list();
  } catch (quorumError) {
    return { status: first, alarms: null, quorumError };
  }
  // Only the leader has all warnings. If it cannot be dialled, the read has found a way to it through another node.
  const status = first.nodes.some(({ role }) => role === "leader") ? first : await cluster.status();
  const unknown = (error: unknown) => [`The alarms could not be read. ${errorText(error)}`];
  return { status, alarms: await listAlarms(cluster.raw).catch(unknown) };
}

/** Do not change these fields, because scripts and monitoring tools depend on them. */
export function statusAsJson(status: ClusterStatus): object {
  const { clusterId, leader, raftTerm, revision, version } = status;
  const nodes = status.nodes.map((node) => {
    const { id, pid, role, raftTerm, commitIndex, appliedIndex, endpoint, clusterId, warnings } = node;
    const ready = node.notReadyReason === null;
    const versions = { release: node.release, supportedVersion: node.supportedVersion };
    return {
      id,
      pid,
      role,
      raftTerm,
      commitIndex,
      appliedIndex,
      endpoint,
      ready,
      clusterId,
      warnings,
      ...versions,
      machines: node.machines,
      standing: node.standing,
    };
  });
  return { clusterId, leader, raftTerm, revision, version, nodes };
}

export function statusLines(status: ClusterStatus): readonly string[] {
  const named = status.nodes.flatMap(({ id, ...node }) => (id === null ? [] : { id, ...node }));
  const rows = named.map((node) => [
    node.id,
    node.role,
    node.standing ?? "-",
    node.notReadyReason === null ? "yes" : "no",
    String(node.raftTerm ?? "-"),
    String(node.commitIndex ?? "-"),
    String(node.appliedIndex ?? "-"),
    String(node.pid ?? "-"),
    escapeControls(node.release ?? "-"),
    String(node.supportedVersion ?? "-"),
    node.endpoint,
  ]);
  const machines = named.flatMap(({ id, machines }) =>
    machines.map(({ name, version, imageBytes, commandBytes }) =>
      [escapeControls(name), id, version, imageBytes, commandBytes].map(String),
    ),
  );
  const machineHeadings = ["MACHINE", "NODE", "VERSION", "IMAGE BYTES", "COMMAND BYTES"];
  const warnings = status.nodes.flatMap(({ id, endpoint, role, warnings, notReadyReason }) => {
    const isExplained = role === "unreachable" || warnings.some(({ message }) => message === notReadyReason);
    const reasons =
      notReadyReason === null || isExplained ? [] : [{ code: "NODE_NOT_READY", message: notReadyReason }];
    return [...reasons, ...warnings].map(({ code, message }) =>
      escapeControls(`${id ?? endpoint}: ${code}: ${message}`),
    );
  });
  return [
    `cluster ${status.clusterId ?? "(unknown)"}, leader ${status.leader ?? "(none)"}, Raft term ${status.raftTerm}, ` +
      `revision ${status.revision}, version ${status.version ?? "(unknown)"}`,
    "",
    ...textTable(
      [
        "NODE",
        "ROLE",
        "STANDING",
        "READY",
        "TERM",
        "COMMIT",
        "APPLIED",
        "PID",
        "RELEASE",
        "SUPPORTS",
        "ENDPOINT",
      ],
      rows,
    ),
    ...(machines.length === 0 ? [] : ["", ...textTable(machineHeadings, machines)]),
    ...(warnings.length === 0 ? [] : ["", ...warnings]),
    ...upgradeLines(status),
  ];
}

/** `quorate upgrade` needs the same release on every member. One that has not answered may run any. */
function upgradeLines({ version, nodes }: ClusterStatus): readonly string[] {
  const [newest, ...others] = nodes.filter(({ id }) => id !== null).map((node) => node.supportedVersion);
  if (!newest || !version || newest <= version || others.some((each) => each !== newest)) return [];
  return [
    "",
    `All members support cluster version ${newest}. Once you no longer need to roll back, run quorate upgrade.`,
  ];
}

function outageFailure(status: ClusterStatus, endpoints: readonly string[]): CommandFailure | undefined {
  if (status.nodes.every((node) => node.role === "unreachable")) {
    return new CommandFailure(
      exitCodes.unavailable,
      `Cannot reach any node at ${endpoints.join(", ")}. Check that the cluster is running, and check --endpoints and the credentials.`,
    );
  }
  if (status.leader === null) {
    return new CommandFailure(
      exitCodes.unavailable,
      "The cluster has no leader. A majority of the voters must be running and able to reach each other.",
    );
  }
  return undefined;
}
