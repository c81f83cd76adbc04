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
  hasQuorum,
  isJoint,
  isVoter,
  type Logger,
  type Member,
  type MemberChange,
  type MemberId,
  type NodeStatus,
  nodeIdOf,
  type PeerStatus,
  QuorateError,
  type RaftNode,
} from "@quorate/raft";
import type { AutopilotSettings } from "./options.ts";
import {
  type Admission,
  admit,
  type ClusterView,
  clientPollTimeouts,
  handOverChanges,
  nextChanges,
  noDirectives,
  sparesOf,
  targetVoters,
} from "./policy.ts";

export interface AutopilotPorts {
  readonly node: Pick<RaftNode<unknown>, "status" | "changeMembers" | "transferLeadership" | "observe">;
  readonly clock: Pick<Clock, "after">;
  readonly logger: Pick<Logger, "debug" | "info">;
}

export interface LeaderOptions {
  readonly autopilot?: AutopilotSettings | undefined;
  readonly configuredPeers: Readonly<Record<string, string>>;
  /** True if this node would take part in a bootstrap after losing its data. */
  readonly mayBootstrap: boolean;
  readonly priority?: number;
  /** The longest election timeout. Autopilot also uses it as the interval between checks. */
  readonly electionTimeoutMaxMs: number;
}

interface Sample {
  readonly lastResponseMs: number | undefined;
  readonly isReachable: boolean;
  /** Changes whenever the member stores an entry or a part of a snapshot. */
  readonly stored: number;
  readonly unreachableMs: number;
  readonly stalledMs: number;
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
  /** The nodes that have announced that they are stopping, and have not reconnected since. They get no vote. */
  readonly #stopping = new Set<string>();
  /** Plain clients repeat their join requests, so a long pause shows that there is no plain client. */
  #checksSinceJoinRequest = 0;
  #cancel: Cancel | undefined;
  #stopObserving: Cancel | undefined;

  constructor(ports: AutopilotPorts, options: LeaderOptions) {
    this.#ports = ports;
    this.#options = options;
    const ids = Object.keys(options.configuredPeers).sort();
    // Ignore a list that contains only this node. The other nodes cannot have that same list, so using it would make
    // each leader prefer different voters.
    this.#listed = ids.length > 1 ? ids.sort((a, b) => a.length - b.length) : [];
  }

  /** Set on any member whose `peers` option names too few voters to rule out a second cluster. */
  get warning(): string | undefined {
    const { configuredPeers, mayBootstrap } = this.#options;
    const { configuration } = this.#ports.node.status();
    if (configuration === undefined || (!mayBootstrap && this.#listed.length === 0)) return undefined;
    const voters = configuration.voters.map(({ id }) => nodeIdOf(id));
    const named = voters.filter((id) => Object.hasOwn(configuredPeers, id));
    if (2 * named.length > voters.length) return undefined;
    return (
      `The peers option names only ${named.length} of the ${voters.length} voters (${voters.join(", ")}). If the listed ` +
      "nodes lose their data, they may not find this cluster. Restart this node with peers that list the voters."
    );
  }

  /** Called when this node becomes the leader. */
  start(): void {
    this.stop();
    this.#stopObserving = this.#ports.node.observe((event) => {
      if (event.kind === "peerConnected") this.#stopping.delete(event.peer);
    });
    this.#check();
  }

  stop(): void {
    this.#cancel?.();
    this.#stopObserving?.();
    this.#samples.clear();
    this.#stopping.clear();
    this.#checksSinceJoinRequest = 0;
  }

  admit(configuration: Configuration, member: Member, votes: boolean): Admission {
    const { autopilot, electionTimeoutMaxMs, mayBootstrap, configuredPeers } = this.#options;
    const view = this.#view(this.#ports.node.status(), configuration);
    this.#checksSinceJoinRequest = 0;
    const bootstrapsWith = mayBootstrap ? Object.keys(configuredPeers) : undefined;
    return admit(view, member, votes, { replaceAfterMs: electionTimeoutMaxMs, ...autopilot, bootstrapsWith });
  }

  /**
   * Moves the vote of a stopping member to a spare, if there is a healthy one. Rejects if the member should keep
   * running and ask again.
   *
   * The periodic checks cannot select the spare, because the stopping member may have made this node the leader a
   * moment ago. Instead, this node commits an entry, and selects a spare that stores it. A majority of the resulting
   * voters has then stored that entry, even if another voter is down.
   */
  async handOver(configuration: Configuration, id: MemberId): Promise<void> {
    const { node, logger } = this.#ports;
    if (this.#options.autopilot === undefined) return;
    this.#stopping.add(nodeIdOf(id));
    const changesAt = (storedIndex: number): readonly MemberChange[] => {
      const status = node.status();
      const usable = status.peers.filter(
        ({ connected, matchIndex = 0 }) => connected && matchIndex >= storedIndex,
      );
      const isUsable = (spare: Member): boolean => usable.some(({ member }) => member === spare.id);
      return handOverChanges(this.#view(status, configuration), id, isUsable);
    };
    const { commitIndex, configurationIndex } = node.status();
    if (isJoint(configuration) || commitIndex < configurationIndex)
      throw postponed("A membership change is in progress, and may need the vote of the stopping member.");
    if (changesAt(0).length > 0) {
      const { directives = noDirectives } = configuration;
      const { index } = await node.changeMembers([{ kind: "setDirectives", directives }], {
        ifIndex: configurationIndex,
      });
      await this.#waitUntil(() => changesAt(index).length > 0);
      const changes = changesAt(index);
      if (changes.length > 0) {
        await node.changeMembers(changes, { ifIndex: index });
        logger.info({ changes }, "A stopping voter handed its vote to a spare.");
        return;
      }
    }
    if (this.#shouldAwaitSpare(configuration, id, this.#options.autopilot))
      throw postponed("The cluster needs the vote of the stopping member until a spare has caught up.");
  }

  /** Returns true if the cluster would lose its quorum without this voter, and if a spare may soon take over. */
  #shouldAwaitSpare(configuration: Configuration, id: MemberId, { maxSpares }: AutopilotSettings): boolean {
    const { member: self, peers } = this.#ports.node.status();
    const stays = (one: MemberId): boolean =>
      !this.#stopping.has(nodeIdOf(one)) &&
      (one === self || peers.some(({ member, connected }) => member === one && connected));
    if (!isVoter(configuration, id) || hasQuorum(configuration, stays)) return false;
    const spares = sparesOf(configuration);
    const mayHaveClients =
      spares.length >= maxSpares && this.#checksSinceJoinRequest <= clientPollTimeouts + 1;
    return mayHaveClients || spares.some((spare) => stays(spare.id));
  }

  /**
   * Resolves when each peer has responded again, or has been silent for an election timeout. Until then, Raft still
   * considers a peer responsive even if it has just died. Raft could therefore accept a removal that leaves too few
   * live voters for a quorum.
   */
  confirmPeers(): Promise<void> {
    const { node } = this.#ports;
    const before = new Map(node.status().peers.map((peer) => [peer.member, peer.lastResponseMs]));
    const isUnconfirmed = ({ member, lastResponseMs }: PeerStatus): boolean =>
      lastResponseMs !== undefined && lastResponseMs === before.get(member);
    return this.#waitUntil(() => !node.status().peers.some(isUnconfirmed));
  }

  /** Waits for at most an election timeout. */
  async #waitUntil(isDone: () => boolean): Promise<void> {
    const { clock } = this.#ports;
    for (let polls = 0; polls <= pollsPerTimeout && !isDone(); polls += 1) {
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
    this.#checksSinceJoinRequest += 1;
    const { configuration, configurationIndex, commitIndex } = status;
    if (autopilot === undefined || configuration === undefined) return;
    if (isJoint(configuration) || commitIndex < configurationIndex) return;
    const changes = nextChanges(this.#view(status, configuration), autopilot);
    if (changes.length === 0) return;
    const retry = (error: unknown): void =>
      logger.debug({ changes, err: String(error) }, "Autopilot will retry a membership change.");
    // A leader that demoted itself would leave the cluster without a leader for an election timeout.
    if (configuration.voters.length > 1 && changes.some((one) => "id" in one && one.id === status.member))
      node.transferLeadership().catch(retry);
    else {
      node
        .changeMembers(changes, { ifIndex: configurationIndex })
        .then(() => logger.info({ changes }, "Autopilot changed the membership."), retry);
    }
  }

  #sample({ peers, commitIndex }: NodeStatus): void {
    const intervalMs = this.#options.electionTimeoutMaxMs;
    const samples = new Map<MemberId, Sample>();
    for (const { member, connected, lastResponseMs, matchIndex = 0, snapshot } of peers) {
      const before = this.#samples.get(member);
      const hasResponded = lastResponseMs !== before?.lastResponseMs;
      // A member with an open connection counts as reachable even if it is silent, because a node does not respond
      // while it loads a large snapshot.
      const isReachable = connected || hasResponded;
      const isBehind = matchIndex < this.#commitIndex;
      const stored = matchIndex + (snapshot?.sentBytes ?? 0);
      const keepsUp = hasResponded && !isBehind;
      samples.set(member, {
        lastResponseMs,
        isReachable,
        stored,
        unreachableMs: !isReachable && before?.isReachable === false ? before.unreachableMs + intervalMs : 0,
        stalledMs: isBehind && stored === before?.stored ? before.stalledMs + intervalMs : 0,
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
        const isStopping = this.#stopping.has(nodeIdOf(id));
        if (id === leader)
          return {
            unreachableMs: 0,
            stalledMs: 0,
            healthyMs: Number.POSITIVE_INFINITY,
            isStopping,
            rank: rankOf(id, this.#options.priority),
          };
        const peer = peers.find(({ member }) => member === id);
        const { unreachableMs = 0, stalledMs = 0, healthyMs = 0 } = this.#samples.get(id) ?? {};
        return {
          unreachableMs: peer?.connected ? 0 : unreachableMs,
          stalledMs,
          healthyMs,
          isStopping,
          rank: rankOf(id, peer?.priority),
        };
      },
    };
  }
}

function postponed(message: string): QuorateError {
  return new QuorateError("MEMBERSHIP_CHANGE_REJECTED", message, { retryable: true });
}
