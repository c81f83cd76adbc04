import type { ClusterStatus } from "@quorate/client";
import type { ParsedOptions } from "../arguments.ts";
import { CommandFailure, exitCodes } from "../exitCodes.ts";
import { textTable } from "../textTable.ts";
import { connectionOptions, withCluster } from "./clusterConnection.ts";

export async function runStatus(options: ParsedOptions): Promise<number> {
  const connection = connectionOptions(options);
  const status = await withCluster(connection, (cluster) => cluster.status());
  if (options.json) process.stdout.write(`${JSON.stringify(statusAsJson(status))}\n`);
  else process.stdout.write(`${statusLines(status).join("\n")}\n`);
  const reason = unavailableReason(status, connection.endpoints);
  if (reason !== undefined) throw new CommandFailure(exitCodes.unavailable, reason);
  return exitCodes.done;
}

/** A linearizable read succeeds only if a leader can reach a quorum. The key need not exist. */
export async function runHealth(options: ParsedOptions): Promise<number> {
  await withCluster(connectionOptions(options), (cluster) => cluster.kv.get("health"));
  process.stdout.write(options.json ? '{"healthy":true}\n' : "healthy\n");
  return exitCodes.done;
}

/** Scripts and monitors depend on exactly these fields. */
export function statusAsJson(status: ClusterStatus): object {
  const { clusterId, leader, term, revision } = status;
  const nodes = status.nodes.map((node) => {
    const { id, pid, role, term, commitIndex, appliedIndex, endpoint } = node;
    return { id, pid, role, term, commitIndex, appliedIndex, endpoint };
  });
  return { clusterId, leader, term, revision, nodes };
}

export function statusLines(status: ClusterStatus): readonly string[] {
  const rows = status.nodes.map((node) => [
    node.id,
    node.role,
    String(node.term ?? "-"),
    String(node.commitIndex ?? "-"),
    String(node.appliedIndex ?? "-"),
    String(node.pid ?? "-"),
    node.endpoint,
  ]);
  const warnings = status.nodes.flatMap((node) => node.warnings.map((text) => `${node.id}: ${text}`));
  return [
    `cluster ${status.clusterId ?? "(unknown)"}, leader ${status.leader ?? "(none)"}, term ${status.term}, ` +
      `revision ${status.revision}`,
    "",
    ...textTable(["NODE", "ROLE", "TERM", "COMMIT", "APPLIED", "PID", "ENDPOINT"], rows),
    ...(warnings.length === 0 ? [] : ["", ...warnings]),
  ];
}

function unavailableReason(status: ClusterStatus, endpoints: readonly string[]): string | undefined {
  if (status.nodes.every((node) => node.role === "unreachable")) {
    return `Cannot reach any node at ${endpoints.join(", ")}. Check that the cluster is running, or set --endpoints.`;
  }
  if (status.leader === null) {
    return "The cluster has no leader. A majority of the voters must be running and able to reach each other.";
  }
  return undefined;
}
