/**
 * The basic types of Raft, named as in the paper.
 *
 * Numbers are branded, so that a term cannot be passed as an index. Brands have no run-time cost.
 */

declare const brand: unique symbol;
type Branded<T, Name extends string> = T & { readonly [brand]: Name };

/** A Raft term: a non-negative integer that never decreases. It is 0 before the first election. */
export type Term = Branded<number, "Term">;

/** The number of an entry in the log. The first entry has index 1, and 0 stands for the place before it. */
export type Index = Branded<number, "Index">;

/** The name an operator gives to a node: `[A-Za-z0-9][A-Za-z0-9_-]{0,62}`. */
export type NodeId = Branded<string, "NodeId">;

/**
 * The identity of a member: its node id and incarnation, such as `a.9f86d081884c7d65`.
 *
 * A wiped data directory gets a new incarnation, which is not in any configuration. Votes and acknowledgements from the
 * wiped node therefore never count as those of the old member.
 */
export type MemberId = Branded<string, "MemberId">;

/**
 * `noop` starts a leader's term. An idle leader also appends a `noop` if its snapshot is unusable, because the
 * replacement snapshot needs a higher index. `configuration` holds an encoded `Configuration`.
 */
export type EntryKind = "noop" | "command" | "configuration";

/** A log entry. `data` is opaque to the core and must not be modified. */
export interface Entry {
  readonly term: Term;
  readonly index: Index;
  readonly kind: EntryKind;
  readonly data: Uint8Array;
}

/** A member's identity and its `ws://host:port` address. */
export interface Member {
  readonly id: MemberId;
  readonly address: string;
}

/** A member that replicates the log but does not vote. */
export interface Learner extends Member {
  /** If true, the learner becomes a voter once it has caught up, even if the leader changes first. */
  readonly promotes: boolean;
  /** The voter that is removed when this learner is promoted. */
  readonly replaces: MemberId | undefined;
}

/** Maximum number of voters, including learners that await promotion. */
export const maxVoters = 7;
/** Maximum number of learners. */
export const maxLearners = 8;

/** The members of a cluster. Quorums are always computed from a configuration, never from a count. */
export interface Configuration {
  readonly voters: readonly Member[];
  /**
   * The previous voters if the configuration is joint. Otherwise the list is empty. In a joint configuration, every
   * decision needs a majority of `voters` and a majority of `outgoing` (Dissertation §4.3). A voter that is being
   * demoted is also in `learners`.
   */
  readonly outgoing: readonly Member[];
  readonly learners: readonly Learner[];
  /**
   * The decisions of operators. This field is absent until an operator changes the membership. The core replicates the
   * field but does not act on it.
   */
  readonly directives?: Directives;
}

/** The decisions of operators, which automatic membership changes must respect. Lists have the oldest item first. */
export interface Directives {
  /** The number of voters to maintain, or 0 for the default. */
  readonly targetVoters: number;
  /** The nodes that an operator has made voters. They keep that role in later incarnations. */
  readonly pinnedVoters: readonly NodeId[];
  /** The nodes that an operator has made learners. They keep that role in later incarnations. */
  readonly pinnedLearners: readonly NodeId[];
  /** The members that an operator removed. */
  readonly removed: readonly MemberId[];
  /** The members that announced a stop, each as `MEMBER/BOOT_COUNT`. An item is obsolete once the member restarts. */
  readonly stopping: readonly string[];
}

/** A configuration and the index of the entry that set it. The bootstrap configuration has index 0. */
export interface ConfigurationAt {
  readonly index: Index;
  readonly configuration: Configuration;
}

/** The entries from `firstIndex` up to the next run's `firstIndex` have this term. */
export interface TermRun {
  readonly firstIndex: Index;
  readonly term: Term;
}

/** The last entry that a snapshot or a compaction covers. Both fields are 0 for a log that was never compacted. */
export interface LastIncluded {
  readonly index: Index;
  readonly term: Term;
}

/**
 * Describes a snapshot of the state machine after the entry `lastIncluded`. All copies of a snapshot have the
 * same header.
 */
export interface SnapshotHeader {
  readonly lastIncluded: LastIncluded;
  /** A checksum of the whole log up to `lastIncluded`. It is the same on all members. */
  readonly chain: number;
  /** The effective configuration at `lastIncluded`. */
  readonly configuration: ConfigurationAt;
  /** Size of the content. */
  readonly bytes: number;
  /** CRC-32 of the content. */
  readonly checksum: number;
}

/** The snapshots that two members take at the same entry can differ in their content. */
export function sameSnapshot(one: SnapshotHeader, other: SnapshotHeader): boolean {
  return (
    one.lastIncluded.index === other.lastIncluded.index &&
    one.lastIncluded.term === other.lastIncluded.term &&
    one.chain === other.chain &&
    one.bytes === other.bytes &&
    one.checksum === other.checksum
  );
}

/**
 * The entry at which a member's log ended before the member lost acknowledged entries. The member is recovering
 * until its durable log reaches `lastIndex` or contains a term above `lastTerm`. A recovering member neither votes nor
 * campaigns.
 */
export interface RecoveryTarget {
  readonly lastIndex: Index;
  readonly lastTerm: Term;
}

/** Returns true if a log that ends at (`lastIndex`, `lastTerm`) has reached the recovery target. */
export function reachesRecoveryTarget(
  recoveryTarget: RecoveryTarget,
  lastIndex: Index,
  lastTerm: Term,
): boolean {
  return lastIndex >= recoveryTarget.lastIndex || lastTerm > recoveryTarget.lastTerm;
}

export function asTerm(value: number): Term {
  return value as Term;
}

export function asIndex(value: number): Index {
  return value as Index;
}

const nodeIdPattern = /^[A-Za-z0-9][A-Za-z0-9_-]{0,62}$/;
const incarnationPattern = /^[0-9a-f]{16}$/;

export function isNodeId(value: string): value is NodeId {
  return nodeIdPattern.test(value);
}

export function isIncarnation(value: string): boolean {
  return incarnationPattern.test(value);
}

/** Builds a member id from a node id and an incarnation of 16 hexadecimal digits. */
export function memberId(node: NodeId, incarnation: string): MemberId {
  return `${node}.${incarnation}` as MemberId;
}

export function isMemberId(value: string): value is MemberId {
  const dot = value.indexOf(".");
  return dot > 0 && isNodeId(value.slice(0, dot)) && isIncarnation(value.slice(dot + 1));
}

/** Returns a member's node id, for example `a` for `a.9f86d081884c7d65`. */
export function nodeIdOf(member: MemberId): NodeId {
  return member.slice(0, member.indexOf(".")) as NodeId;
}

export function incarnationOf(member: MemberId): string {
  return member.slice(member.indexOf(".") + 1);
}
