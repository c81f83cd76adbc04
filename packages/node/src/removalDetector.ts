/**
 * Detects that this node was removed from its cluster. Peers do not contact a removed member, so a node that
 * was offline during its removal would otherwise wait for a leader forever.
 *
 * The node queries the other members if its log contains its committed removal, or if two consecutive checks find no
 * leader. The node reports its removal only if the node is missing from a committed membership of the same cluster.
 *
 * The local log alone cannot prove a removal. Suppose that a node was removed and then added again. While that node
 * catches up, it replays the old removal entry, even though the node is now a member.
 */

import { type Cancel, type Clock, type Logger, QuorateError } from "@quorate/base";
import type { MemberList, NodeReport } from "@quorate/client";
import { isMember, membersOf, nodeIdOf, type RaftNode } from "@quorate/raft";
import { removalMessage } from "@quorate/raft/internal";

export interface RemovalPorts {
  readonly node: Pick<RaftNode<unknown>, "member" | "status" | "observe">;
  readonly clock: Pick<Clock, "after">;
  readonly logger: Pick<Logger, "debug" | "error">;
  /** The interval between checks for a leader. */
  readonly checkIntervalMs: number;
  /** The delay before `removed` is called, so that this node can still respond to the request that removed it. */
  readonly graceMs: number;
  /** Fetches the membership from these addresses. Must time out and must honour the signal. */
  queryMembers(endpoints: readonly string[], signal: AbortSignal): Promise<RemoteMembership>;
  removed(error: QuorateError): void;
  /**
   * If set, this function is called instead of `removed` when the node left voluntarily or was removed by autopilot.
   */
  readonly rejoin?: (() => void) | undefined;
}

/** A linearizable member list, and an index that was known to be committed before the list was requested. */
export interface RemoteMembership {
  readonly list: MemberList;
  readonly commitIndex: number;
}

/** Returns the highest commit index among the listed members. Ignores nodes that now belong to another cluster. */
export function commitIndexIn({ clusterId, members }: MemberList, nodes: readonly NodeReport[]): number {
  const remote = nodes.filter(
    (node) => node.clusterId === clusterId && members.some(({ id }) => id === node.id),
  );
  return Math.max(0, ...remote.map(({ commitIndex }) => commitIndex ?? 0));
}

export class RemovalDetector {
  readonly #ports: RemovalPorts;
  readonly #stopObserving: () => void;
  /** Cancels the next check or the pending `removed` call. */
  #cancel: Cancel | undefined;
  readonly #stopped: AbortController = new AbortController();
  #wasLeaderless = false;
  #isChecking = false;

  constructor(ports: RemovalPorts) {
    this.#ports = ports;
    this.#stopObserving = ports.node.observe(({ kind }) => {
      if (kind === "removed") this.#checkNow();
    });
    if (ports.node.status().removedAt === undefined) this.#scheduleCheck();
    else this.#checkNow();
  }

  stop(): void {
    this.#stopped.abort();
    this.#cancel?.();
    this.#stopObserving();
  }

  #scheduleCheck(): void {
    const { clock, checkIntervalMs } = this.#ports;
    this.#cancel = clock.after(checkIntervalMs, () => this.#checkNow());
  }

  /** Does nothing if a check is running. When the running check ends, it schedules the next check. */
  #checkNow(): void {
    if (this.#isChecking) return;
    this.#cancel?.();
    this.#isChecking = true;
    void this.#check().finally(() => {
      this.#isChecking = false;
      if (!this.#stopped.signal.aborted) this.#scheduleCheck();
    });
  }

  /** A single check may coincide with an election, so a missing leader counts only after two consecutive checks. */
  async #check(): Promise<void> {
    const { node } = this.#ports;
    const { leader, lifecycle, configuration, removedAt } = node.status();
    if (lifecycle !== "initialized" || configuration === undefined) return;
    const isLeaderless = leader === undefined;
    const mayBeRemoved = isLeaderless && (this.#wasLeaderless || !isMember(configuration, node.member));
    this.#wasLeaderless = isLeaderless;
    if (mayBeRemoved || removedAt !== undefined) await this.#queryMembers();
  }

  async #queryMembers(): Promise<void> {
    const { node, logger, queryMembers } = this.#ports;
    const { clusterId, configuration, commitIndex, peers, discovered } = node.status();
    const others = configuration === undefined ? [] : membersOf(configuration);
    const own = nodeIdOf(node.member);
    const endpoints = others.filter(({ id }) => nodeIdOf(id) !== own).map(({ address }) => address);
    // Also query the advertised addresses. The address in the log is outdated if a member was restarted elsewhere.
    // The log may even name no current member, if all of them joined while this node was away.
    const advertised = [...peers, ...discovered].map(({ address }) => address);
    const remote = await queryMembers(
      [...new Set([...endpoints, ...advertised])],
      this.#stopped.signal,
    ).catch((error: unknown) => {
      // All members may be unreachable. A later check tries again.
      logger.debug({ err: String(error) }, "Could not check whether this node is still a member.");
      return undefined;
    });
    if (remote === undefined || remote.list.clusterId !== clusterId) return;
    if (remote.list.index > Math.max(remote.commitIndex, commitIndex)) return;
    if (remote.list.members.some(({ member }) => member === node.member)) return;
    const { rejoin, clock, graceMs } = this.#ports;
    if (this.#stopped.signal.aborted) return;
    this.stop();
    if (rejoin !== undefined && !remote.list.removed.includes(node.member)) {
      this.#cancel = clock.after(graceMs, rejoin);
      return;
    }
    const { removedAt } = node.status();
    this.#reportRemoval(
      removedAt === undefined
        ? `the other members report that the membership at entry ${remote.list.index} excludes it`
        : `entry ${removedAt} of its log removes it, and the other members confirm this`,
    );
  }

  #reportRemoval(evidence: string): void {
    const { node, clock, logger, graceMs, removed } = this.#ports;
    const { clusterId = "" } = node.status();
    const error = new QuorateError("REMOVED", removalMessage(node.member, clusterId, evidence));
    logger.error({ code: error.code }, `Stopping the node: ${error.message}`);
    this.#cancel = clock.after(graceMs, () => removed(error));
  }
}
