/**
 * Runs on the leader: measures the health of the members and applies the policy.
 *
 * Autopilot checks the members periodically. It measures durations by counting these checks, not by reading the clock.
 * Each new leader starts counting from zero. A leader that was paused or has just been elected therefore never mistakes
 * a member for dead.
 */

import { type AbortScope, type Logger, type Notice, QuorateError, sleep, Timer } from "@quorate/base";
import { targetVoters } from "@quorate/kv";
import { warningOf } from "@quorate/protocol";
import {
  type Configuration,
  type ConfigurationChange,
  type Features,
  hasQuorum,
  isJoint,
  isVoter,
  type LocalStatus,
  type Member,
  type MemberId,
  maxPriority,
  nodeIdOf,
  type PeerStatus,
  type RaftNode,
} from "@quorate/raft";
import { currentLimitMs, isLow, isStopping } from "@quorate/raft/internal";
import { type EvictionPorts, Evictions } from "./evictions.ts";
import type { AutopilotSettings } from "./options.ts";
import {
  type Admission,
  admit,
  announcement,
  type ClusterView,
  handOverChanges,
  nextChanges,
  sparesOf,
} from "./policy.ts";
import { QuorumRisk } from "./quorumRisk.ts";

export interface AutopilotPorts extends EvictionPorts {
  readonly node: Pick<RaftNode<unknown>, "status" | "readIndex" | "changeMembers" | "transferLeadership">;
  readonly host: { readonly features: Pick<Features, "offered" | "used"> };
  readonly logger: Pick<Logger, "debug" | "info" | "warn">;
}

export interface LeaderOptions {
  readonly autopilot?: AutopilotSettings | undefined;
  readonly configuredPeers: Readonly<Record<string, string>>;
  /** See `RiskPorts`. */
  readonly hasPeers: boolean;
  /** True if this node would take part in a bootstrap after losing its data. */
  readonly mayBootstrap: boolean;
  readonly priority?: number;
  readonly isVolatile?: boolean | undefined;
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
  /** The number of checks in a row at which the member was silent, stalled or far behind. */
  readonly failedChecks: number;
}

/** What a member's rank depends on, apart from its id. */
type Traits = Partial<Pick<PeerStatus, "priority" | "features" | "isVolatile" | "isDiskLow">>;

const pollsPerTimeout = 10;
/** A peer that keeps sending late responses for this many election timeouts counts as alive on a slow link. */
const confirmTimeouts = 3;
/** Every plain client repeats its join request within this many checks. */
const plainClientChecks = 7;
/** A connected voter counts as ready until it has failed this many checks in a row. */
const maxFailedChecks = 5;

export class Autopilot {
  readonly evictions: Evictions;
  readonly risk: QuorumRisk;
  readonly #ports: AutopilotPorts;
  readonly #options: LeaderOptions;
  readonly #timer: Timer;
  /**
   * The ids in the `peers` option, sorted so that `app-2` comes before `app-10`. The first ids are preferred as voters,
   * because scaling down a deployment removes the replicas with the last ids.
   */
  readonly #listed: readonly string[];
  #samples = new Map<MemberId, Sample>();
  /** The commit index at the previous check. A member counts as keeping up if its log has reached this index. */
  #commitIndex = 0;
  /** The end of the log at each recent check, newest first. */
  #lastIndexes: readonly number[] = [];
  /** The number of checks since a member last announced its stop, or since a node was last admitted. */
  #quietChecks = 0;

  constructor(ports: AutopilotPorts, options: LeaderOptions, scope: AbortScope) {
    this.#ports = ports;
    this.#options = options;
    this.#timer = new Timer(ports.clock, scope);
    this.evictions = new Evictions(ports, nodeIdOf(ports.node.status().member));
    this.risk = new QuorumRisk({
      status: () => ports.node.status(),
      hasPeers: options.hasPeers,
      isReady: (status, id) =>
        isConnected(status, id) && (this.#samples.get(id)?.failedChecks ?? 0) < maxFailedChecks,
    });
    const ids = Object.keys(options.configuredPeers).sort();
    // Ignore a list that contains only this node. The other nodes cannot have that same list, so using it would make
    // each leader prefer different voters.
    this.#listed = ids.length > 1 ? ids.sort((a, b) => a.length - b.length) : [];
  }

  start(): void {
    this.#check();
  }

  admit(configuration: Configuration, member: Member, votes: boolean): Admission {
    const { autopilot, electionTimeoutMaxMs, mayBootstrap, configuredPeers } = this.#options;
    const view = this.#view(this.#ports.node.status(), configuration);
    const bootstrapsWith = mayBootstrap ? Object.keys(configuredPeers) : undefined;
    const rules = { replaceAfterMs: electionTimeoutMaxMs, ...autopilot, bootstrapsWith };
    const admission = admit(view, member, votes, rules);
    this.evictions.greet(member);
    if (Array.isArray(admission) && admission.length > 0) {
      this.evictions.requireReached(member);
      this.#quietChecks = 0;
    }
    return admission;
  }

  /**
   * Records that a member is stopping, and moves its vote to a spare if there is a healthy one. Rejects if the member
   * should keep running and ask again.
   *
   * The periodic checks cannot select the spare, because the stopping member may have made this node the leader a
   * moment ago. Instead, this node selects a spare that stores the announcement. A majority of the resulting voters has
   * then stored that entry, even if another voter is down.
   */
  async handOver(configuration: Configuration, id: MemberId): Promise<void> {
    const { node, logger } = this.#ports;
    const { autopilot } = this.#options;
    if (autopilot === undefined) return;
    const status = node.status();
    const bootCount = bootCountOf(status, id);
    if (isJoint(configuration) || status.commitIndex < status.configurationIndex || bootCount === undefined) {
      throw postponed("The leader cannot record the stop yet.");
    }
    let current = { index: status.configurationIndex, configuration };
    if (!isStopping(configuration, id, bootCount)) {
      this.#quietChecks = 0;
      current = await node.changeMembers([announcement(configuration, id, bootCount)], {
        ifIndex: current.index,
      });
    }
    const changesAt = (index: number): readonly ConfigurationChange[] => {
      const now = node.status();
      const hasStored = (spare: Member): boolean =>
        now.peers.some(
          ({ member, connected, matchIndex = 0 }) => member === spare.id && connected && matchIndex >= index,
        );
      return handOverChanges(this.#view(now, current.configuration), id, hasStored);
    };
    const { commitIndex } = node.status();
    await waitUntil(
      this.#ports,
      this.#options,
      () => changesAt(commitIndex).length > 0 || changesAt(0).length === 0,
    );
    const changes = changesAt(commitIndex);
    if (changes.length > 0) {
      await node.changeMembers(changes, { ifIndex: current.index });
      logger.info({ changes }, "A stopping voter handed its vote to a spare.");
    } else if (this.#shouldAwaitSpare(id, autopilot)) {
      throw postponed("The cluster needs the vote of the stopping member until a spare has caught up.");
    }
  }

  /** Returns true if the cluster would lose its quorum without this voter, and if a spare may soon take over. */
  #shouldAwaitSpare(id: MemberId, { maxSpares }: AutopilotSettings): boolean {
    const status = this.#ports.node.status();
    const { configuration } = status;
    if (configuration === undefined || !isVoter(configuration, id)) return false;
    const stays = (one: MemberId): boolean =>
      isConnected(status, one) && !isStopping(configuration, one, bootCountOf(status, one));
    if (hasQuorum(configuration, stays)) return false;
    // The leader stops last. Otherwise, the other voters would elect a leader that starts the wait again.
    const checks = plainClientChecks + Number(id === status.member);
    const mayHaveClients = sparesOf(configuration).length >= maxSpares && this.#quietChecks < checks;
    const changes = handOverChanges(this.#view(status, configuration), id, (spare) => stays(spare.id));
    return mayHaveClients || changes.length > 0;
  }

  #check(): void {
    const { node, logger } = this.#ports;
    const { autopilot, electionTimeoutMaxMs } = this.#options;
    this.#timer.set(electionTimeoutMaxMs, () => this.#check());
    const status = node.status();
    this.#sample(status);
    this.#quietChecks += 1;
    const { configuration, configurationIndex, commitIndex } = status;
    if (autopilot === undefined || configuration === undefined) return;
    if (isJoint(configuration) || commitIndex < configurationIndex) return;
    const view = this.#view(status, configuration);
    const changes = nextChanges(view, autopilot);
    if (changes.length === 0) return;
    const retry = (error: unknown): void =>
      logger.debug({ changes, err: error }, "Autopilot will retry a membership change.");
    // A leader that demoted itself would leave the cluster without a leader for an election timeout.
    if (configuration.voters.length > 1 && changes.some((one) => "id" in one && one.id === status.member)) {
      node.transferLeadership().catch(retry);
    } else {
      const removed = status.peers.find(({ member }) =>
        changes.some((one) => one.kind === "remove" && one.id === member),
      );
      node.changeMembers(changes, { ifIndex: configurationIndex }).then(() => {
        logger.info({ changes }, "Autopilot changed the membership.");
        if (removed !== undefined && !view.healthOf(removed.member).isStopping) {
          this.evictions.record({ id: removed.member, address: removed.address }, autopilot.deadAfterMs);
        }
      }, retry);
    }
  }

  #sample({ peers, commitIndex, lastIndex }: LocalStatus): void {
    const intervalMs = this.#options.electionTimeoutMaxMs;
    const samples = new Map<MemberId, Sample>();
    const checks = Math.ceil(currentLimitMs(intervalMs) / intervalMs);
    this.#lastIndexes = [lastIndex, ...this.#lastIndexes.slice(0, checks)];
    // A member is far behind if it lacks entries as old as those of a node that is not current.
    const dueIndex = this.#lastIndexes[checks] ?? 0;
    for (const { member, connected, lastResponseMs, matchIndex = 0, snapshot } of peers) {
      const before = this.#samples.get(member);
      const hasResponded = lastResponseMs !== before?.lastResponseMs;
      // A member with an open connection counts as reachable even if it is silent, because a node does not respond
      // while it loads a large snapshot.
      const isReachable = connected || hasResponded;
      const isBehind = matchIndex < this.#commitIndex;
      const stored = matchIndex + (snapshot?.sentBytes ?? 0);
      const keepsUp = hasResponded && !isBehind;
      const isStalled = isBehind && stored === before?.stored;
      const hasFailed = !hasResponded || isStalled || matchIndex < dueIndex;
      samples.set(member, {
        lastResponseMs,
        isReachable,
        stored,
        unreachableMs: !isReachable && before?.isReachable === false ? before.unreachableMs + intervalMs : 0,
        stalledMs: isStalled ? before.stalledMs + intervalMs : 0,
        healthyMs: keepsUp && before !== undefined ? before.healthyMs + intervalMs : 0,
        failedChecks: hasFailed ? (before?.failedChecks ?? 0) + 1 : 0,
      });
    }
    this.#samples = samples;
    this.#commitIndex = commitIndex;
  }

  #view(status: LocalStatus, configuration: Configuration): ClusterView {
    const { member: leader, initialVoters, peers } = status;
    const preferred = this.#listed.slice(0, targetVoters(status));
    const used = this.#ports.host.features.used();
    // Each drawback outweighs any priority. Nothing is known about a node that is still joining.
    const rankOf = (id: MemberId, traits: Traits | undefined): number => {
      const { priority = 1, features, isVolatile, isDiskLow } = traits ?? {};
      const lacksCode = traits && [...used].some(([name, version]) => (features?.get(name) ?? 0) < version);
      const drawbacks = [isVolatile, isDiskLow, lacksCode].filter(Boolean).length;
      return 2 * (priority - 1 - drawbacks * maxPriority) + Number(preferred.includes(nodeIdOf(id)));
    };
    const own: Traits = {
      priority: this.#options.priority,
      features: this.#ports.host.features.offered(),
      isVolatile: this.#options.isVolatile === true,
      isDiskLow: isLow(status.disk?.level),
    };
    return {
      configuration,
      initialVoters,
      leader,
      healthOf: (id) => {
        const hasAnnounced = isStopping(configuration, id, bootCountOf(status, id));
        if (id === leader) {
          return {
            unreachableMs: 0,
            stalledMs: 0,
            healthyMs: Infinity,
            isStopping: hasAnnounced,
            isVolatile: own.isVolatile === true,
            rank: rankOf(id, own),
          };
        }
        const peer = peers.find(({ member }) => member === id);
        const { unreachableMs = 0, stalledMs = 0, healthyMs = 0 } = this.#samples.get(id) ?? {};
        return {
          unreachableMs: peer?.connected ? 0 : unreachableMs,
          stalledMs,
          // The last check may be older than the configuration, and the disk may have failed since.
          healthyMs: (peer?.matchIndex ?? 0) < status.configurationIndex ? 0 : healthyMs,
          isStopping: hasAnnounced,
          isVolatile: peer?.isVolatile === true,
          rank: rankOf(id, peer),
        };
      },
    };
  }
}

/** Returns a warning on any member whose `peers` option names too few voters to rule out a second cluster. */
export function peersWarning(ports: AutopilotPorts, options: LeaderOptions): Notice | undefined {
  const { configuredPeers, mayBootstrap } = options;
  const { configuration } = ports.node.status();
  if (configuration === undefined || (!mayBootstrap && Object.keys(configuredPeers).length <= 1)) {
    return undefined;
  }
  const voters = configuration.voters.map(({ id }) => nodeIdOf(id));
  const named = voters.filter((id) => Object.hasOwn(configuredPeers, id));
  if (2 * named.length > voters.length) return undefined;
  return warningOf({ code: "PEERS_INCOMPLETE", named: named.length, voters });
}

/**
 * Resolves when each peer has responded again, or has been silent for an election timeout. Until then, Raft still
 * considers a peer responsive even if it has just died. Raft could therefore accept a removal that leaves too few
 * live voters for a quorum.
 */
export async function confirmPeers(ports: AutopilotPorts, options: LeaderOptions): Promise<void> {
  const { node, clock } = ports;
  const before = new Map(node.status().peers.map((peer) => [peer.member, peer.lastResponseMs]));
  // A response can arrive after its sender has died, but it cannot echo the token of a read that starts now.
  await node.readIndex();
  const newestToken = Math.max(...node.status().peers.map(({ readToken = 0 }) => readToken));
  const isUnconfirmed = ({ member, lastResponseMs = -Infinity, readToken = 0 }: PeerStatus): boolean =>
    clock.nowMs() - lastResponseMs < options.electionTimeoutMaxMs &&
    (lastResponseMs === before.get(member) || readToken < newestToken);
  await waitUntil(ports, options, () => !node.status().peers.some(isUnconfirmed), confirmTimeouts);
}

/** Waits for at most `timeouts` election timeouts. */
async function waitUntil(
  { clock }: AutopilotPorts,
  options: LeaderOptions,
  isDone: () => boolean,
  timeouts: number = 1,
): Promise<void> {
  for (let polls = 0; polls <= timeouts * pollsPerTimeout && !isDone(); polls += 1) {
    await sleep(clock, options.electionTimeoutMaxMs / pollsPerTimeout);
  }
}

/** The error is not retryable, so that it reaches the stopping node, which checks for a quorum before it asks again. */
function postponed(message: string): QuorateError {
  return new QuorateError("MEMBERSHIP_CHANGE_REJECTED", message);
}

function bootCountOf({ member: self, bootCount, peers }: LocalStatus, id: MemberId): number | undefined {
  return id === self ? bootCount : peers.find(({ member }) => member === id)?.bootCount;
}

/** Returns false if the cluster has no spare or no quorum. A node then stops without delay. */
export function mayHandOver(status: LocalStatus): boolean {
  const { configuration } = status;
  if (configuration === undefined || sparesOf(configuration).length === 0) return false;
  return hasQuorum(configuration, (id) => isConnected(status, id));
}

/** A node counts as connected to itself. */
function isConnected({ member: self, peers }: LocalStatus, id: MemberId): boolean {
  return id === self || peers.some(({ member, connected }) => member === id && connected);
}
