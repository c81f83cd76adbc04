/**
 * Runs on the leader: measures the health of the members and applies the policy.
 *
 * Autopilot checks the members periodically. It measures durations by counting these checks, not by reading the clock.
 * Each new leader starts counting from zero. A leader that was paused or has just been elected therefore never mistakes
 * a member for dead.
 */
import {
  type Cancel,
  type Clock,
  type Configuration,
  isJoint,
  type Logger,
  type Member,
  type MemberId,
  type NodeStatus,
  nodeIdOf,
  type PeerStatus,
  type RaftNode,
} from "@quorate/raft";
import type { AutopilotSettings } from "./options.ts";
import { type Admission, admit, type ClusterView, nextChanges, targetVoters } from "./policy.ts";

export interface AutopilotPorts {
  readonly node: Pick<RaftNode<unknown>, "status" | "changeMembers">;
  readonly clock: Pick<Clock, "after">;
  readonly logger: Pick<Logger, "debug" | "info">;
}

export interface LeaderOptions {
  readonly autopilot?: AutopilotSettings | undefined;
  readonly configuredPeers: Readonly<Record<string, string>>;
  readonly priority?: number;
  /** The longest election timeout. Autopilot also uses it as the interval between checks. */
  readonly electionTimeoutMaxMs: number;
}

interface Sample {
  readonly lastResponseMs: number | undefined;
  readonly isReachable: boolean;
  readonly unreachableMs: number;
  readonly healthyMs: number;
}

const pollsPerTimeout = 10;

export class Autopilot {
  readonly #ports: AutopilotPorts;
  readonly #options: LeaderOptions;
  /**
   * The ids in the `peers` option, sorted so that `app-2` comes before `app-10`. The first ids are preferred as voters,
   * because scaling down a deployment removes the replicas with the last ids.
   */
  readonly #listed: readonly string[];
  #samples = new Map<MemberId, Sample>();
  /** The commit index at the previous check. A member counts as keeping up if its log has reached this index. */
  #commitIndex = 0;
  #cancel: Cancel | undefined;

  constructor(ports: AutopilotPorts, options: LeaderOptions) {
    this.#ports = ports;
    this.#options = options;
    const ids = Object.keys(options.configuredPeers).sort();
    // Ignore a list that contains only this node. The other nodes cannot have that same list, so using it would make
    // each leader prefer different voters.
    this.#listed = ids.length > 1 ? ids.sort((a, b) => a.length - b.length) : [];
  }

  /** Called when this node becomes the leader. */
  start(): void {
    this.stop();
    this.#check();
  }

  stop(): void {
    this.#cancel?.();
    this.#samples.clear();
  }

  admit(configuration: Configuration, member: Member, votes: boolean): Admission {
    const { autopilot, electionTimeoutMaxMs } = this.#options;
    const view = this.#view(this.#ports.node.status(), configuration);
    return admit(view, member, votes, autopilot ?? { replaceAfterMs: electionTimeoutMaxMs });
  }

  /**
   * Resolves when each peer has responded again, or has been silent for an election timeout. Until then, Raft still
   * considers a peer responsive even if it has just died. Raft could therefore accept a removal that leaves too few
   * live voters for a quorum.
   */
  async confirmPeers(): Promise<void> {
    const { node, clock } = this.#ports;
    const before = new Map(node.status().peers.map((peer) => [peer.member, peer.lastResponseMs]));
    const isUnconfirmed = ({ member, lastResponseMs }: PeerStatus): boolean =>
      lastResponseMs !== undefined && lastResponseMs === before.get(member);
    for (let polls = 0; polls <= pollsPerTimeout && node.status().peers.some(isUnconfirmed); polls += 1) {
      await new Promise<void>((resolve) =>
        clock.after(this.#options.electionTimeoutMaxMs / pollsPerTimeout, resolve),
      );
    }
  }

  #check(): void {
    const { node, clock, logger } = this.#ports;
    const { autopilot, electionTimeoutMaxMs } = this.#options;
    this.#cancel = clock.after(electionTimeoutMaxMs, () => this.#check());
    const status = node.status();
    this.#sample(status);
    const { configuration, configurationIndex, commitIndex } = status;
    if (autopilot === undefined || configuration === undefined) return;
    if (isJoint(configuration) || commitIndex < configurationIndex) return;
    const changes = nextChanges(this.#view(status, configuration), autopilot);
    if (changes.length === 0) return;
    node.changeMembers(changes, { ifIndex: configurationIndex }).then(
      () => logger.info({ changes }, "Autopilot changed the membership."),
      (error: unknown) =>
        logger.debug({ changes, err: String(error) }, "Autopilot will retry a membership change."),
    );
  }

  #sample({ peers, commitIndex }: NodeStatus): void {
    const intervalMs = this.#options.electionTimeoutMaxMs;
    const samples = new Map<MemberId, Sample>();
    for (const { member, connected, lastResponseMs, matchIndex = 0 } of peers) {
      const before = this.#samples.get(member);
      const hasResponded = lastResponseMs !== before?.lastResponseMs;
      // A member with an open connection counts as reachable even if it is silent, because a node does not respond
      // while it loads a large snapshot.
      const isReachable = connected || hasResponded;
      const keepsUp = hasResponded && matchIndex >= this.#commitIndex;
      samples.set(member, {
        lastResponseMs,
        isReachable,
        unreachableMs: !isReachable && before?.isReachable === false ? before.unreachableMs + intervalMs : 0,
        healthyMs: keepsUp && before !== undefined ? before.healthyMs + intervalMs : 0,
      });
    }
    this.#samples = samples;
    this.#commitIndex = commitIndex;
  }

  #view(status: NodeStatus, configuration: Configuration): ClusterView {
    const { member: leader, initialVoters, peers } = status;
    const preferred = this.#listed.slice(0, targetVoters(status));
    const rankOf = (id: MemberId, priority = 1): number =>
      2 * (priority - 1) + Number(preferred.includes(nodeIdOf(id)));
    return {
      configuration,
      initialVoters,
      leader,
      healthOf: (id) => {
        if (id === leader)
          return {
            unreachableMs: 0,
            healthyMs: Number.POSITIVE_INFINITY,
            rank: rankOf(id, this.#options.priority),
          };
        const peer = peers.find(({ member }) => member === id);
        const { unreachableMs = 0, healthyMs = 0 } = this.#samples.get(id) ?? {};
        return {
          unreachableMs: peer?.connected ? 0 : unreachableMs,
          healthyMs,
          rank: rankOf(id, peer?.priority),
        };
      },
    };
  }
}
