/** A node's status, warnings and role logging. */

import {
  type Clock,
  type Logger,
  type Notice,
  notice,
  notices,
  QuorateError,
  type Refusal,
  type Standing,
} from "@quorate/base";
import type { Role, RoleChange } from "../core/contract.ts";
import {
  asIndex,
  asTerm,
  type Configuration,
  isMember,
  type MemberId,
  membersOf,
  type NodeId,
  newestConfiguration,
  nodeIdOf,
  type Progress,
  type RaftState,
} from "../core/index.ts";
import type { BrokenLink, Lifecycle, LogStore } from "../ports/index.ts";
import type { CoreDriver } from "./coreDriver.ts";
import type { DiskMonitor } from "./diskSpace.ts";
import { unreached } from "./greeter.ts";
import type { LocalMembership } from "./localMembership.ts";
import type { PeerRegistry } from "./peerRegistry.ts";
import type { NodeStatus, PeerStatus } from "./raftNode.ts";
import type { Readiness } from "./readiness.ts";
import { foundMembers, type StandingState } from "./standing/contract.ts";

export interface StatusSources<Result> {
  readonly member: MemberId;
  readonly log: LogStore;
  readonly driver: CoreDriver<Result> | undefined;
  /** The warnings about reads and writes that do not finish. */
  readonly stalls: readonly (Notice | undefined)[];
  readonly readiness: Readiness | undefined;
  readonly peers: PeerRegistry;
  readonly brokenLinks: readonly BrokenLink[];
  readonly ownAddress: string;
  readonly own: Pick<LocalMembership, "removedAt" | "wasMember">;
  readonly warnings: readonly Notice[];
  readonly standing: StandingState;
  /** True while peers report the data directory as an older copy. */
  readonly isSuspended: boolean;
  /** True while a node that would bootstrap alone cannot reach its own address. */
  readonly greetsItself: boolean;
  readonly disk: Pick<DiskMonitor, "status" | "hasReportedLow">;
}

const quorumLost = notice(
  "QUORUM_LOST",
  "The cluster cannot elect a leader, because too many voters have lost their data. Restore their data directories, " +
    'or stop all nodes and run "quorate rebuild" on the most up-to-date remaining member.',
);

const notInConfiguration =
  "The latest configuration in the local log does not include this node. " +
  "The node was removed, or has not yet received the entry that adds it.";

export function nodeStatus<Result>(sources: StatusSources<Result>): NodeStatus {
  const { member, log, driver, standing } = sources;
  const { lifecycle } = log;
  const common = {
    member,
    standing: standing.kind,
    clusterId: lifecycle.kind === "initialized" ? lifecycle.bootstrap.clusterId : undefined,
    bootCount: log.bootCount,
    disk: sources.disk.status,
  };
  if (driver === undefined) {
    const joining = joinWarning(sources);
    const warnings = [...sources.warnings, ...notices("RECOVERING", metadataLossWarning(lifecycle))];
    return {
      ...common,
      notReadyReason: notReadyReason(sources),
      warnings: joining === undefined ? warnings : [...warnings, joining],
      discovered: foundMembers(standing),
      initialVoters: 0,
      role: "follower",
      term: asTerm(0),
      leader: undefined,
      leaderAddress: undefined,
      candidateAddress: undefined,
      commitIndex: asIndex(0),
      appliedIndex: asIndex(0),
      lastIndex: asIndex(0),
      durableIndex: asIndex(0),
      compactedIndex: asIndex(0),
      snapshot: undefined,
      configuration: undefined,
      configurationIndex: asIndex(0),
      removedAt: undefined,
      recoveryTarget: lifecycle.kind === "metadataLost" ? lifecycle.recoveryTarget : undefined,
      peers: [],
    };
  }
  return runningStatus(sources, driver, common);
}

function runningStatus<Result>(
  sources: StatusSources<Result>,
  driver: CoreDriver<Result>,
  common: Pick<NodeStatus, "standing" | "clusterId" | "bootCount">,
): NodeStatus {
  const { member, own } = sources;
  const { lifecycle } = sources.log;
  const { state } = driver;
  const { index: configurationIndex, configuration } = newestConfiguration(state.log);
  return {
    // This function must be fast, because it runs for client requests. It avoids `...common`, because V8 is much slower
    // at adding properties after a spread.
    member,
    standing: common.standing,
    clusterId: common.clusterId,
    bootCount: common.bootCount,
    disk: sources.disk.status,
    notReadyReason: notReadyReason(sources),
    warnings: warningsOf(sources, configuration, state),
    discovered:
      state.leader === undefined
        ? sources.peers.unknownPeers().map(({ id, address }) => ({ nodeId: nodeIdOf(id), address }))
        : [],
    initialVoters: lifecycle.kind === "initialized" ? lifecycle.bootstrap.configuration.voters.length : 0,
    role: state.role,
    term: state.currentTerm,
    leader: state.leader,
    leaderAddress: state.leader === undefined ? undefined : addressOf(sources, state.leader),
    candidateAddress: candidateAddress(sources, state),
    commitIndex: state.commitIndex,
    appliedIndex: driver.appliedIndex,
    lastIndex: state.log.lastIndex,
    durableIndex: state.disk.durableIndex,
    compactedIndex: state.log.lastIncluded.index,
    snapshot: snapshotStatus(state),
    configuration,
    configurationIndex,
    removedAt: own.removedAt,
    recoveryTarget: state.recoveryTarget,
    peers: peerStatuses(sources, configuration, (peer) => state.leaderState?.peers.get(peer)),
  };
}

function notReadyReason<Result>(sources: StatusSources<Result>): string | undefined {
  const { standing, isSuspended, readiness, log } = sources;
  if (standing.kind === "closed") return "This node is closed.";
  if (standing.kind === "stopping") return "This node is stopping.";
  if (isSuspended) return "This node is suspended, because its data directory is an older copy.";
  if (readiness !== undefined) return readiness.notReadyReason(sources.brokenLinks);
  // No quorum depends on a plain client.
  if (standing.kind === "client") return undefined;
  return joinWarning(sources)?.message ?? notRunningReason[log.lifecycle.kind];
}

function joinWarning<Result>({ standing, greetsItself }: StatusSources<Result>): Notice | undefined {
  if (standing.kind === "joining" || standing.kind === "added") return standing.search.reason;
  return greetsItself ? notice("JOINING", unreached) : undefined;
}

function warningsOf<Result>(
  sources: StatusSources<Result>,
  configuration: Configuration,
  { leader, recoveryTarget }: RaftState,
): readonly Notice[] {
  const { member, peers, readiness } = sources;
  const diskWarning = readiness?.diskWarning;
  const hasStopped = ({ nodeId }: BrokenLink): boolean =>
    membersOf(configuration).some(
      ({ id }) => nodeIdOf(id) === nodeId && isStopping(configuration, id, peers.helloOf(id)?.bootCount),
    );
  const brokenLinks = sources.brokenLinks.filter((link) => !hasStopped(link));
  const warnings = [...brokenLinks.map((link) => linkWarning(member, link)), ...sources.warnings];
  for (const stall of sources.stalls) if (stall !== undefined) warnings.push(stall);
  if (recoveryTarget !== undefined) warnings.push(logLossWarning(recoveryTarget.lastIndex));
  if (diskWarning !== undefined) warnings.push(notice("DISK_STALLED", diskWarning));
  if (!isMember(configuration, member)) return [...warnings, nonMemberWarning(sources)];
  return leader === undefined && peers.isQuorumWiped() ? [...warnings, quorumLost] : warnings;
}

/** Returns true if the member has announced a stop since it last started. */
export function isStopping(
  { directives }: Configuration,
  id: MemberId,
  bootCount: number | undefined,
): boolean {
  return directives?.stopping.includes(`${id}/${bootCount}`) === true;
}

function linkWarning(self: MemberId, { nodeId, addresses, reason }: BrokenLink): Notice {
  return notice(
    "LINK_BROKEN",
    `${nodeIdOf(self)} cannot reach ${nodeId} at ${addresses.join(" or ")}. If ${nodeId} is running, check the address ` +
      `and the network between the two nodes. Last error: ${reason}`,
  );
}

/** The warning does not tell the operator to act, because a later log entry may add the node again. */
function nonMemberWarning<Result>({ own }: StatusSources<Result>): Notice {
  return own.removedAt === undefined
    ? notice(own.wasMember ? "NOT_MEMBER" : "JOINING", notInConfiguration)
    : notice("REMOVED", `Log entry ${own.removedAt} removed this node from the cluster.`);
}

function candidateAddress<Result>(
  sources: StatusSources<Result>,
  { leader, vote }: RaftState,
): string | undefined {
  const isKnown = leader === undefined && vote !== undefined && vote !== sources.member;
  return isKnown ? addressOf(sources, vote) : undefined;
}

function snapshotStatus({ snapshots }: RaftState): NodeStatus["snapshot"] {
  const { newest } = snapshots;
  return newest === undefined ? undefined : { index: newest.lastIncluded.index, bytes: newest.bytes };
}

function peerStatuses<Result>(
  sources: StatusSources<Result>,
  configuration: Configuration,
  progressOf: (peer: MemberId) => Progress | undefined,
): readonly PeerStatus[] {
  return membersOf(configuration)
    .filter((peer) => peer.id !== sources.member)
    .map((peer) => ({
      member: peer.id,
      address: addressOf(sources, peer.id) ?? peer.address,
      connected: sources.peers.isConnected(peer.id),
      supportedVersion: sources.peers.supportedVersionOf(peer.id),
      bootCount: sources.peers.helloOf(peer.id)?.bootCount,
      features: sources.peers.helloOf(peer.id)?.features,
      isVolatile: sources.peers.helloOf(peer.id)?.isVolatile === true,
      isDiskLow: sources.disk.hasReportedLow(peer.id),
      isRolledBack: sources.peers.isRolledBack(peer.id),
      priority: sources.peers.priorityOf(peer.id),
      ...progressStatus(progressOf(peer.id)),
    }));
}

function progressStatus(
  progress: Progress | undefined,
): Pick<PeerStatus, "lastResponseMs" | "readToken" | "matchIndex" | "mode" | "snapshot"> {
  const upload = progress?.upload;
  return {
    lastResponseMs: Number.isFinite(progress?.lastResponseMs) ? progress?.lastResponseMs : undefined,
    readToken: progress?.token,
    matchIndex: progress?.match,
    mode: progress?.mode,
    snapshot:
      upload === undefined
        ? undefined
        : {
            index: upload.header.lastIncluded.index,
            sentBytes: upload.offset,
            bytes: upload.header.bytes,
          },
  };
}

function addressOf<Result>(
  { member, ownAddress, peers }: StatusSources<Result>,
  wanted: MemberId,
): string | undefined {
  return wanted === member ? ownAddress : peers.addressOf(wanted);
}

const maxBacklog = 65_536;

/** Why the core is not running yet, for each lifecycle state. */
const notRunningReason: Readonly<Record<Lifecycle["kind"], string>> = {
  uninitialized:
    "This node does not belong to a cluster yet. It is waiting for all its peers, and for bootstrapDelayMs.",
  metadataLost: "This node lost its cluster metadata and is waiting for a member to send it.",
  initialized: "This node is starting, and may be restoring its newest snapshot. Try again shortly.",
};

/** Returns an error if the node cannot accept a request. `driver` is undefined until the core runs. */
export function requestRefusal(
  driver: { readonly backlog: number } | undefined,
  lifecycle: Lifecycle["kind"],
  isClosed: boolean,
): QuorateError | undefined {
  if (isClosed) return new QuorateError("CLOSED", "This node is closed.");
  if (driver === undefined) {
    return new QuorateError("UNAVAILABLE", notRunningReason[lifecycle], { retryable: true });
  }
  if (driver.backlog <= maxBacklog) return undefined;
  const message = "This node has too many queued requests. Try again later.";
  return new QuorateError("OVERLOADED", message, { retryable: true });
}

/** How long a warning outlasts the refusal that caused it. A refused link dials about every 5 s. */
const refusalWarningMs = 20_000;
const otherClusterRemedy =
  "If there should be only one, back up both, stop the nodes of the cluster that lacks your data, and start them with " +
  "empty data directories. After a restore or rebuild, those are usually the old nodes. If the cluster that you keep has " +
  "the lower revision, call cluster.raiseRevision() with the higher one, so that new fencing tokens exceed those of both. " +
  "If there should be two, give each its own addresses and node ids. " +
  `This warning ends ${refusalWarningMs / 1_000} s after the last contact.`;

/** A node raises `electionsAlarm` while it has lost this many leaders within `electionWindowMs`. */
const maxLostLeaders = 4;
const electionWindowMs = 300_000;
const electionsAlarm =
  `Elections keep repeating: this node has lost ${maxLostLeaders} leaders within five minutes. If they did not crash, ` +
  "and no node warns that a machine blocked it, the network or the hosts are too slow for the election timeout. " +
  "Raise electionTimeoutMs (QUORATE_ELECTION_TIMEOUT_MS) on every node.";

/** An election or a restart takes less time. */
const noLeaderAfterMs = 30_000;
const needsNoLeader: readonly Standing[] = ["client", "stopping", "closed"];
/** Only a leader checks the voters, so this warning is what reports a lost quorum. */
const noLeader = notice(
  "NO_LEADER",
  `This node has had no leader for ${noLeaderAfterMs / 1_000} s. The cluster serves no writes unless a majority of ` +
    'the voters can reach each other. Run "quorate status", and restart or reconnect the missing nodes.',
);

interface ExpiringWarning {
  readonly warning: Notice;
  readonly untilMs: number;
}

/** The warnings that follow from recent events. All others are computed from the node's state. */
export class Warnings {
  /** The latest refusal by each peer. */
  readonly #refusals = new Map<NodeId, ExpiringWarning>();
  #otherCluster: ExpiringWarning | undefined;
  /** The latest term in which this node knew a leader. */
  #ledTerm: number | undefined;
  #leaderlessSinceMs: number | undefined;
  #lostLeaders: readonly { readonly term: number; readonly atMs: number }[] = [];
  readonly #clock: Pick<Clock, "nowMs">;

  constructor(clock: Pick<Clock, "nowMs">) {
    this.#clock = clock;
  }

  get all(): readonly Notice[] {
    const nowMs = this.#clock.nowMs();
    const all: Notice[] = [];
    if (nowMs - (this.#leaderlessSinceMs ?? Infinity) >= noLeaderAfterMs) all.push(noLeader);
    if (this.#repeatsElections) all.push(notice("ELECTIONS_REPEATING", electionsAlarm));
    for (const [peer, { warning, untilMs }] of this.#refusals) {
      if (nowMs < untilMs) all.push(warning);
      else this.#refusals.delete(peer);
    }
    if (this.#otherCluster !== undefined && nowMs < this.#otherCluster.untilMs) {
      all.push(this.#otherCluster.warning);
    }
    return all;
  }

  get #repeatsElections(): boolean {
    const oldest = this.#lostLeaders.at(-maxLostLeaders);
    return oldest !== undefined && this.#clock.nowMs() - oldest.atMs < electionWindowMs;
  }

  /** Call it at the start, and whenever the leader or the standing has changed. */
  followLeader({ leader, standing }: NodeStatus): void {
    if (leader !== undefined || needsNoLeader.includes(standing)) this.#leaderlessSinceMs = undefined;
    else this.#leaderlessSinceMs ??= this.#clock.nowMs();
  }

  /** A transfer, as in a deploy, does not count, because the term changes together with the leader. */
  roleChanged({ term, leader }: RoleChange): void {
    if (leader !== undefined) this.#ledTerm = term;
    if (leader !== undefined || term !== this.#ledTerm || term === this.#lostLeaders.at(-1)?.term) return;
    this.#lostLeaders = [...this.#lostLeaders, { term, atMs: this.#clock.nowMs() }].slice(-maxLostLeaders);
  }

  /** Call it on the node that refused and on the node that was refused. The warning ends when the meetings end. */
  metOtherCluster({ reason }: Refusal): void {
    const message = `Two clusters share an address: ${reason} ${otherClusterRemedy}`;
    this.#otherCluster = this.#expiring(notice("OTHER_CLUSTER", message));
  }

  /** The warning ends when the refusals end. */
  refusedBy(peer: NodeId, warning: Notice): void {
    this.#refusals.set(peer, this.#expiring(warning));
  }

  forgetRefusal(peer: NodeId): void {
    this.#refusals.delete(peer);
  }

  #expiring(warning: Notice): ExpiringWarning {
    return { warning, untilMs: this.#clock.nowMs() + refusalWarningMs };
  }
}

/** Returns true if the refusal is temporary and needs no warning. */
export function isTransient({ code }: Refusal): boolean {
  return code === "STARTING" || code === "CLOSING";
}

const recoveryAdvice =
  "Recovery is automatic only if the other voters form a majority without this node. If they cannot, stop all " +
  'nodes and run "quorate rebuild" on the most up-to-date one.';

function metadataLossWarning(lifecycle: Lifecycle): string | undefined {
  if (lifecycle.kind !== "metadataLost") return undefined;
  return (
    "This node lost its cluster metadata and is recovering. It cannot vote until it receives the metadata " +
    `from a member and its own log reaches entry ${lifecycle.recoveryTarget.lastIndex}. ${recoveryAdvice}`
  );
}

function logLossWarning(lastIndex: number): Notice {
  return notice(
    "RECOVERING",
    "This node lost acknowledged log entries and is recovering. It cannot vote until its log reaches " +
      `entry ${lastIndex}. ${recoveryAdvice}`,
  );
}

export class RoleLogger {
  readonly #logger: Logger;
  /** The term of the last role change. */
  #term: number | undefined;
  /**
   * The roles that have been logged since the node lost its leader. The set is also cleared when the term changes. An
   * isolated or removed node starts a pre-vote after every election timeout. A repeated role is therefore logged at
   * `debug` level, to avoid filling the disk.
   */
  readonly #logged = new Set<Role>();

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  changed({ role, term, leader }: RoleChange): void {
    if (leader !== undefined || term !== this.#term) this.#logged.clear();
    this.#term = term;
    const level = this.#logged.has(role) ? "debug" : "info";
    if (leader === undefined) this.#logged.add(role);
    this.#logger[level]({ role, term, leader }, "The role changed.");
  }
}
