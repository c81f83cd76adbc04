/**
 * The global history against which invariants are checked. It records everything that nodes send, write, commit and
 * apply. The history is kept when a node crashes. The first violation ends the run.
 */

import {
  type Configuration,
  type ConfigurationAt,
  decodeConfiguration,
  type Index,
  type MemberId,
  type Persist,
  type RaftState,
  type RecoveryTarget,
  type Role,
  type SnapshotHeader,
  type Term,
} from "@quorate/raft";
import { hashBytes, hashName, hashNumber } from "../environment/hash.ts";
import type { Scheduler } from "../environment/scheduler.ts";
import type { Trace } from "../environment/trace.ts";
import type { InvariantName } from "./names.ts";

/** Injected damage to a directory, which can justify a node's refusal to start. */
export type Damage = "none" | "rot" | "wiped" | "rolledBack";

export interface Violation {
  readonly invariant: InvariantName;
  readonly atMs: number;
  readonly message: string;
  /** The error that user code threw, if any. */
  readonly cause?: unknown;
}

/** A log entry whose hash covers the entry and all earlier entries. */
export interface ChainLink {
  readonly index: number;
  readonly term: number;
  readonly hash: number;
}

/** `heldBy` is a bit set of the members that have ever stored the entry durably. */
interface SeenLink extends ChainLink {
  heldBy: bigint;
}

export interface Committed extends ChainLink {
  /** The term in which the entry was first committed. It can be higher than the entry's own term. */
  readonly commitTerm: number;
}

/** The durable and observed state of one member. */
export interface MemberHistory {
  readonly member: MemberId;
  /** The bit that represents this member in bit sets such as `heldBy`. */
  readonly bit: bigint;
  term: number;
  vote: MemberId | undefined;
  recoveryTarget: RecoveryTarget | undefined;
  /** The member's durable log. Entry i is at position i - 1. */
  log: ChainLink[];
  writing: Persist | undefined;
  /** The snapshot that the log store is installing. */
  installing: SnapshotHeader | undefined;
  /** The snapshot from which the state machine will be restored next. */
  restoring: SnapshotHeader | undefined;
  /** See `MachinePort.storedIndex`. */
  storedIndex?: number | undefined;
  /** The index of the member's newest snapshot. */
  newestSnapshot: number;
  /** True if the current process took the newest snapshot while an older one existed. */
  hasOlderSnapshot: boolean;
  votes: Map<number, MemberId>;
  maxTermSent: number;
  /** The number of messages sent to peers. */
  sent: number;
  /** The number of append rejections among the sent messages. */
  rejections: number;
  /** The number of snapshot uploads that this member has started as leader. */
  uploads: number;
  /** For each peer, identifies the last upload in which this member sent snapshot content to that peer. */
  chunks: Map<MemberId, string>;
  /** The core state, or undefined if the member is not running. */
  state: RaftState | undefined;
  seenTerm: number;
  /** The role after the previous step. */
  seenRole: Role;
  /** True once the log store is initialized. Until then, the node is not a member. */
  isInitialized: boolean;
  /** The cluster whose data the member holds. Undefined until the log store is first initialized. */
  clusterId: string | undefined;
  /** The last observed progress of each follower. Used only while this member is the leader. */
  matches: Map<MemberId, { readonly epoch: number; readonly match: number }>;
  seenCommit: number;
  appliedIndex: number;
  leadsTerm: number;
  leaderLastIndex: number;
  leaderLastTerm: number | undefined;
  /** The configuration in force after the previous step. Undefined until the core starts. */
  effective: ConfigurationAt | undefined;
}

/** The phases of a joint membership change. */
export const memberPhases = ["jointAppended", "jointCommitted", "leaveAppended"] as const;

export type MemberPhase = (typeof memberPhases)[number];

/** The snapshot activities during which a crash can be injected. */
export const snapshotPhases = ["taking", "receiving", "installing"] as const;

export type SnapshotPhase = (typeof snapshotPhases)[number];

export class History {
  readonly violations: Violation[] = [];
  readonly probes: Map<string, number> = new Map();
  readonly members: Map<MemberId, MemberHistory> = new Map();
  readonly leaders: Map<number, MemberId> = new Map();
  /** The committed entries. Entry i is at position i - 1. */
  readonly committed: Committed[] = [];
  /** The highest index committed in each term. */
  readonly committedIn: Map<number, number> = new Map();
  /** The newest committed configuration, or undefined before bootstrap. */
  configuration: ConfigurationAt | undefined;
  /** The committed configurations, in order. */
  readonly #settled: ConfigurationAt[] = [];
  /** Called at each phase of a joint change. `member` is the first member to reach that phase. */
  onPhase: ((phase: MemberPhase, member: MemberId) => void) | undefined;
  /** Called when a member enters a snapshot phase. */
  onSnapshot: ((phase: SnapshotPhase, member: MemberId) => void) | undefined;
  /** Called when a leader appends a configuration that begins to remove `member`. */
  onRemoval: ((leader: RaftState, member: MemberId) => void) | undefined;
  /** The ids of the clusters that were bootstrapped, in order. All other fields describe the first cluster. */
  readonly clusterIds: string[] = [];
  readonly #configurations = new Map<ChainLink, Configuration>();
  readonly #chain = new Map<number, SeenLink>();
  readonly scheduler: Scheduler;
  readonly trace: Trace;

  constructor(scheduler: Scheduler, trace: Trace) {
    this.scheduler = scheduler;
    this.trace = trace;
  }

  get commitIndex(): number {
    return this.committed.length;
  }

  fail(invariant: InvariantName, message: string, cause?: unknown): void {
    const violation = { invariant, atMs: this.scheduler.nowMs, message };
    this.violations.push(cause === undefined ? violation : { ...violation, cause });
    this.trace.note("!!", `${invariant}: ${message}`);
  }

  require(condition: boolean, invariant: InvariantName, message: () => string): void {
    if (!condition) this.fail(invariant, message());
  }

  /** Returns true if the member belongs to a later cluster. The Raft invariants hold only within one cluster. */
  isInLaterCluster({ clusterId }: MemberHistory): boolean {
    return clusterId !== undefined && clusterId !== this.clusterIds[0];
  }

  /** Counts a hit of a coverage probe. */
  probe(name: string): void {
    this.probes.set(name, (this.probes.get(name) ?? 0) + 1);
  }

  of(member: MemberId): MemberHistory {
    let known = this.members.get(member);
    if (known === undefined) {
      known = {
        member,
        bit: 1n << BigInt(this.members.size),
        term: 0,
        vote: undefined,
        recoveryTarget: undefined,
        log: [],
        writing: undefined,
        installing: undefined,
        restoring: undefined,
        newestSnapshot: 0,
        hasOlderSnapshot: false,
        votes: new Map(),
        maxTermSent: 0,
        sent: 0,
        rejections: 0,
        uploads: 0,
        chunks: new Map(),
        state: undefined,
        seenTerm: 0,
        seenRole: "follower",
        isInitialized: false,
        clusterId: undefined,
        matches: new Map(),
        seenCommit: 0,
        appliedIndex: 0,
        leadsTerm: -1,
        leaderLastIndex: 0,
        leaderLastTerm: undefined,
        effective: undefined,
      };
      this.members.set(member, known);
    }
    return known;
  }

  /** The link at (index, term), if any log or message ever held it. */
  link(index: number, term: number): ChainLink | undefined {
    return index === 0 ? origin : this.#chain.get(entryKey(index, term));
  }

  /**
   * Log matching: index and term identify an entry and all earlier entries. When an entry is first seen, this method
   * records a hash of the log up to that entry. When the entry is seen again, the hash must match.
   */
  recordEntry(before: ChainLink, entry: SeenEntry, who: MemberId, action: string): ChainLink {
    const position = hashNumber(hashNumber(before.hash, before.term), entry.term);
    const hash = hashBytes(hashName(position, entry.kind), entry.data);
    const key = entryKey(entry.index, entry.term);
    const known = this.#chain.get(key);
    if (known === undefined) {
      const link = { index: entry.index, term: entry.term, hash, heldBy: 0n };
      this.#chain.set(key, link);
      if (entry.kind === "configuration") this.#sawConfiguration(link, entry.data);
      return link;
    }
    if (known.hash !== hash) {
      this.fail(
        "log matching",
        `${who} ${action}: the log up to entry ${entry.index} of term ${entry.term} differs from another log ` +
          "with the same index and term",
      );
    }
    return known;
  }

  /** Records the next committed configuration. */
  settle(configuration: ConfigurationAt): void {
    this.configuration = configuration;
    this.#settled.push(configuration);
  }

  /** Returns the newest configuration committed at or before `index`. */
  configurationAt(index: number): ConfigurationAt | undefined {
    return this.#settled.findLast((one) => one.index <= index);
  }

  #sawConfiguration(link: ChainLink, data: Uint8Array): void {
    const configuration = decodeConfiguration(data);
    if (configuration !== undefined) this.#configurations.set(link, configuration);
  }

  /** Returns the configurations after `index` in the member's log, whether durable or not. */
  configurationsAfter(member: MemberHistory, index: number): readonly Configuration[] {
    const found = new Set<Configuration>();
    for (const link of member.log.slice(index)) {
      const configuration = this.#configurations.get(link);
      if (configuration !== undefined) found.add(configuration);
    }
    for (const one of member.state?.log.configurations ?? []) {
      if (one.index > index) found.add(one.configuration);
    }
    return [...found];
  }

  held(member: MemberHistory, link: ChainLink): void {
    const seen = this.#chain.get(entryKey(link.index, link.term));
    if (seen !== undefined) seen.heldBy |= member.bit;
  }

  /** Returns true if the member has ever stored the entry durably. */
  hasHeld(member: MemberHistory, index: number, term: number): boolean {
    return ((this.#chain.get(entryKey(index, term))?.heldBy ?? 0n) & member.bit) !== 0n;
  }
}

export interface SeenEntry {
  readonly index: Index;
  readonly term: Term;
  readonly kind: string;
  readonly data: Uint8Array;
}

const origin: ChainLink = { index: 0, term: 0, hash: 1 };

function entryKey(index: number, term: number): number {
  return index * 0x10_0000 + term;
}

export function lastLink(log: readonly ChainLink[]): ChainLink {
  return log[log.length - 1] ?? origin;
}

export function linkAt(log: readonly ChainLink[], index: number): ChainLink | undefined {
  return index === 0 ? origin : log[index - 1];
}
