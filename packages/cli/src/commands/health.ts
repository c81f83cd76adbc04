/** The checks for scripts: `quorate health` and `quorate ok-to-stop`. Every user may run them. */

import { setTimeout as sleep } from "node:timers/promises";
import { escapeControls, type WarningCode } from "@quorate/base";
import type { ClusterStatus, MemberList, NodeReport } from "@quorate/client";
import { CommandFailure, exitCodes } from "../errors.ts";
import type { ParsedOptions } from "../optionTable.ts";
import { print } from "../textTable.ts";
import { type ConnectionOptions, connectionOptions, withCluster } from "./connection.ts";

const pollMs = 100;

/** Returns a failure if two clusters run, or if the cluster takes no writes. */
export function clusterFailure(status: ClusterStatus): CommandFailure | undefined {
  return safetyFailure(status) ?? failureOnWarning(status, "WRITES_REFUSED", exitCodes.failed);
}

function safetyFailure(status: ClusterStatus): CommandFailure | undefined {
  return (
    failureOnWarning(status, "OTHER_CLUSTER", exitCodes.failed) ??
    failureOnWarning(status, "WRITES_STALLED", exitCodes.unavailable)
  );
}

function failureOnWarning(
  { nodes }: Pick<ClusterStatus, "nodes">,
  code: WarningCode,
  exitCode: number,
): CommandFailure | undefined {
  for (const { id, endpoint, warnings } of nodes) {
    const warning = warnings.find((each) => each.code === code);
    if (warning !== undefined) {
      return new CommandFailure(exitCode, escapeControls(`${id ?? endpoint}: ${code}: ${warning.message}`));
    }
  }
  return undefined;
}

function unavailable(sentences: readonly string[]): CommandFailure {
  return new CommandFailure(exitCodes.unavailable, escapeControls(sentences.join(" ")));
}

export async function runHealth(_: unknown, options: ParsedOptions): Promise<void> {
  const connection = connectionOptions(options);
  await waitUntilPassed(
    connection,
    (status) => clusterFailure(status) ?? nodeFailure(status, connection.endpoints),
  );
  print(options, { healthy: true }, ["healthy"]);
}

/** Returns a failure if no node at `endpoints` is ready, or if a machine has diverged on one of them. */
export function nodeFailure(
  { nodes }: ClusterStatus,
  endpoints: readonly string[],
): CommandFailure | undefined {
  const given = nodes.filter(({ endpoint }) => endpoints.includes(endpoint));
  if (given.some(({ notReadyReason }) => notReadyReason === null)) {
    return failureOnWarning({ nodes: given }, "MACHINE_DIVERGED", exitCodes.failed);
  }
  return unavailable(
    given.map(({ endpoint, notReadyReason }) => `${endpoint} is not ready. ${notReadyReason}`),
  );
}

export async function runOkToStop(_: unknown, options: ParsedOptions): Promise<void> {
  // A full store is no obstacle, because a restart does not change it.
  await waitUntilPassed(
    connectionOptions(options),
    (status, members) => safetyFailure(status) ?? quorumFailure(status, members),
  );
  print(options, { okToStop: true }, ["ok to stop one voter"]);
}

/** Returns a failure if the cluster could lose its quorum when one more voter stops. */
export function quorumFailure({ nodes }: ClusterStatus, { members }: MemberList): CommandFailure | undefined {
  if (members.some(({ leaving }) => leaving)) {
    return unavailable(["Do not stop a voter. The voters are being changed."]);
  }
  const voters = members.filter(({ role }) => role === "voter");
  const silent = members.filter(({ id }) =>
    nodes.some((node) => node.id === id && node.role === "unreachable"),
  );
  const unready = voters.flatMap(({ id }) => {
    const reason = whyNotCounted(
      nodes.find((node) => node.id === id),
      silent.length,
    );
    return reason === undefined ? [] : `${id}: ${reason}`;
  });
  const ready = voters.length - unready.length;
  const quorum = Math.floor(voters.length / 2) + 1;
  if (ready > quorum) return undefined;
  return unavailable([
    `Do not stop a voter. Ready voters: ${ready} of ${voters.length}. The quorum is ${quorum}.`,
    ...unready,
  ]);
}

/** Returns why the quorum cannot rely on a voter once another has stopped. */
function whyNotCounted(node: NodeReport | undefined, silentMembers: number): string | undefined {
  const messagesOf = (code: WarningCode): string[] =>
    node?.warnings.flatMap((each) => (each.code === code ? each.message : [])) ?? [];
  if (node?.role === "unreachable") return messagesOf("NODE_UNREACHABLE").join(" ");
  // A node that lost its data keeps its id, and may be ready as a spare or a plain client.
  if (node?.standing !== "voter") return node?.notReadyReason ?? "This node does not vote.";
  // Readiness covers only the link to the leader, but an election needs the links between the other voters.
  const brokenLinks = messagesOf("LINK_BROKEN");
  if (brokenLinks.length > silentMembers) return brokenLinks.join(" ");
  // If the quorum depends on a disk that is about to fill, the leader refuses all writes.
  return node.notReadyReason ?? messagesOf("DISK_LOW")[0];
}

/** Repeats `check` until it passes or the time is up. Listing the members needs a quorum. */
function waitUntilPassed(
  connection: ConnectionOptions,
  check: (status: ClusterStatus, members: MemberList) => CommandFailure | undefined,
): Promise<void> {
  const deadlineMs = performance.now() + connection.timeoutMs;
  return withCluster(connection, async (cluster) => {
    for (;;) {
      const members = await cluster.members.list();
      const failure = check(await cluster.status(), members);
      if (failure === undefined) return;
      if (performance.now() >= deadlineMs) throw failure;
      await sleep(pollMs);
    }
  });
}
