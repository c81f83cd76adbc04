import { errorText, escapeControls } from "@quorate/base";
import type {
  Cluster,
  ClusterMember,
  ClusterStatus,
  MemberChangeOptions,
  MemberList,
  StoreLimits,
} from "@quorate/client";
import { type ClientCluster, listAlarms } from "@quorate/client/internal";
import { CommandFailure, exitCodes, UsageError } from "../errors.ts";
import type { OptionName } from "../optionTable.ts";
import { addressIn, integerOption, sizeOption } from "../optionValues.ts";
import type { ParsedOptions } from "../program.ts";
import { textTable } from "../textTable.ts";
import { connectionOptions, withCluster } from "./connection.ts";
import { clusterFailure } from "./health.ts";

export async function runStatus(options: ParsedOptions): Promise<number> {
  const connection = connectionOptions(options);
  const { status, alarms, quorumError } = await withCluster(connection, readStatus);
  const lines = [
    ...statusLines(status),
    ...(alarms?.length ? ["", "ALARMS", ...alarms.map(escapeControls)] : []),
  ];
  const text = options.json ? JSON.stringify({ ...statusAsJson(status), alarms }) : lines.join("\n");
  process.stdout.write(`${text}\n`);
  const failure = outageFailure(status, connection.endpoints) ?? clusterFailure(status) ?? quorumError;
  if (failure !== undefined) throw failure;
  return exitCodes.done;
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

type Action = (cluster: Cluster) => Promise<MemberList>;

export async function runMember(positionals: readonly string[], given: ParsedOptions): Promise<number> {
  const action = actionOf(positionals, given);
  const list = await withCluster(connectionOptions(given), action);
  if (given.json) process.stdout.write(`${JSON.stringify(list)}\n`);
  else process.stdout.write(`${memberLines(list).join("\n")}\n`);
  return exitCodes.done;
}

function actionOf(positionals: readonly string[], given: ParsedOptions): Action {
  const [name, id = "", endpoint = ""] = positionals;
  const options = changeOptions(given);
  if (name === "list") return (cluster) => cluster.members.list();
  if (name === "promote" || name === "demote" || name === "remove") {
    return (cluster) => cluster.members[name](id, options);
  }
  if (name === "target") {
    if (!/^\d{1,3}$/.test(id)) throw new UsageError(`N must be a number of voters, but is "${id}".`);
    return (cluster) => cluster.members.setTargetVoters(Number(id), options);
  }
  const address = addressIn(
    endpoint,
    "ENDPOINT",
    connectionOptions(given).endpoints[0]?.startsWith("wss:") === true,
  );
  return (cluster) => cluster.members.move(id, address, options);
}

function changeOptions(given: ParsedOptions): MemberChangeOptions {
  const ifIndex = integerOption(given, "if-index", { from: 0, to: Number.MAX_SAFE_INTEGER });
  return ifIndex === undefined ? {} : { ifIndex };
}

function memberLines({ clusterId, index, members, targetVoters }: MemberList): readonly string[] {
  const rows = members.map((member) => [
    member.id,
    formatRole(member, members),
    member.endpoint,
    member.member,
  ]);
  return [
    `cluster ${clusterId}, membership index ${index}, target voters ${targetVoters}`,
    "",
    ...textTable(["ID", "ROLE", "ENDPOINT", "MEMBER"], rows),
  ];
}

function formatRole(member: ClusterMember, members: readonly ClusterMember[]): string {
  if (member.leaving) return "voter, leaving";
  if (!member.promotes) return member.role;
  const replaced = members.find((other) => other.member === member.replaces);
  return replaced === undefined ? "learner, awaiting promotion" : `learner, replacing ${replaced.id}`;
}

export async function runTransfer(positionals: readonly string[], options: ParsedOptions): Promise<number> {
  const [target] = positionals;
  if (target === "") throw new UsageError("NODE is empty. Omit it to let the leader choose.");
  const { leader, raftTerm } = await withCluster(connectionOptions(options), (cluster) =>
    cluster.transferLeadership(target === undefined ? {} : { target }),
  );
  const text = options.json
    ? JSON.stringify({ leader, raftTerm })
    : `${leader} leads in Raft term ${raftTerm}`;
  process.stdout.write(`${text}\n`);
  return exitCodes.done;
}

export async function runUpgrade(options: ParsedOptions): Promise<number> {
  const version = await withCluster(connectionOptions(options), (cluster) => cluster.upgrade());
  process.stdout.write(
    `${options.json ? JSON.stringify({ version }) : `The cluster is at version ${version}, the newest that its members support.`}\n`,
  );
  return exitCodes.done;
}

const limitOptions: readonly (readonly [OptionName, keyof StoreLimits])[] = [
  ["history-revisions", "historyRevisions"],
  ["history-bytes", "historyBytes"],
  ["quota-bytes", "quotaBytes"],
];

export async function runLimits(options: ParsedOptions): Promise<number> {
  const wanted: { -readonly [Name in keyof StoreLimits]?: number } = {};
  for (const [option, name] of limitOptions) {
    const value = name.endsWith("Bytes")
      ? sizeOption(options, option)
      : integerOption(options, option, { from: 1, to: Number.MAX_SAFE_INTEGER });
    if (value !== undefined) wanted[name] = value;
  }
  const limits = await withCluster(connectionOptions(options), (cluster) => cluster.setLimits(wanted));
  const lines = limitOptions.map(([option, name]) => `${option}\t${limits[name]}`);
  process.stdout.write(`${options.json ? JSON.stringify(limits) : lines.join("\n")}\n`);
  return exitCodes.done;
}
