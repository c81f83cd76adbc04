/**
 * The state record, which is written with every batch and copied to the superblock.
 *
 * The record contains all state that a lost batch could erase: the term, the vote, the end of the log, the cluster
 * membership, the promise made to a bootstrap coordinator, and any report by peers that this directory was rolled back.
 * The encoding is a checksum, a length and UTF-8 JSON, so an operator can read the record in an editor. The encoded
 * record always fits in a superblock slot.
 */
import { isRecord } from "@quorate/base";
import {
  asIndex,
  asTerm,
  type Index,
  isMemberId,
  type MemberId,
  type RecoveryTarget,
  type RollbackReport,
  type Term,
} from "@quorate/raft";
import { decodeChecked, encodeChecked } from "./bytes.ts";
import { assertDirectoryFormat, formatMark, formatOf } from "./formats.ts";

/** An entry's index and term, and its chain value, which is a checksum of the log up to that entry. */
export interface LogPoint {
  readonly index: Index;
  readonly term: Term;
  readonly chain: number;
}

/** Identifies the cluster of an initialized directory. */
export interface Membership {
  readonly clusterId: string;
  /**
   * The checksum of the bootstrap record. It is the first chain value, and all later chain values depend on it. The
   * logs of different clusters therefore never match.
   */
  readonly genesis: number;
}

export interface Ownership {
  /** Set if the data belongs to an application's own state machine (`quorate/raft`), and not to the store. */
  readonly isApplication?: true | undefined;
}

export interface StateRecord extends Ownership {
  readonly member: MemberId;
  /** Increases by one with each write to the superblock or the journal. */
  readonly sequence: number;
  /** Increases by one with each write to the superblock. A write to the journal does not change it. */
  readonly generation: number;
  readonly bootCount: number;
  readonly term: Term;
  readonly vote: MemberId | undefined;
  readonly recoveryTarget: RecoveryTarget | undefined;
  /** The log contains the entries after `lastIncluded`, up to and including `last`. */
  readonly lastIncluded: LogPoint;
  readonly last: LogPoint;
  /** Undefined while the node is uninitialized. */
  readonly membership: Membership | undefined;
  /** See `BootstrapRecord.firstVersion`. */
  readonly firstVersion?: number | undefined;
  readonly promisedTo: MemberId | undefined;
  /** See `LogStore.ruleOutBootstrap`. */
  readonly isJoinOnly?: true | undefined;
  /** The checksum of the stored peer watermarks (the highest counters that each peer has reported). */
  readonly peersChecksum: number;
  readonly rollbackReport: RollbackReport | undefined;
  /** See `LogStore.isRestoring`. */
  readonly isRestoring?: true | undefined;
  /** Set if the latest configuration has no other voter. A damaged log may no longer show that. */
  readonly isSoleVoter?: true | undefined;
  /** See `LogStore.markDuplicate`. */
  readonly duplicateOf?: string | undefined;
}

export function encodeStateRecord(record: StateRecord): Uint8Array {
  const json = JSON.stringify({ ...formatMark, ...record });
  return encodeChecked([Buffer.from(json, "utf8")]);
}

/** Returns undefined if the bytes are corrupt. Ignores trailing padding. Throws if the format is unsupported. */
export function decodeStateRecord(bytes: Uint8Array): StateRecord | undefined {
  const body = decodeChecked(bytes);
  const value: unknown = body && parseJson(Buffer.from(body).toString("utf8"));
  if (!isRecord(value)) return undefined;
  assertDirectoryFormat(formatOf(value), value.isApplication === true);
  return validateRecord(value);
}

type Fields = Readonly<Record<string, unknown>>;

export function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

export function isCount(value: unknown): value is number {
  return typeof value === "number" && Number.isSafeInteger(value) && value >= 0;
}

function isMember(value: unknown): value is MemberId {
  return typeof value === "string" && isMemberId(value);
}

function isLogPoint(value: unknown): value is LogPoint {
  return isRecord(value) && isCount(value.index) && isCount(value.term) && isCount(value.chain);
}

function isRecoveryTarget(value: unknown): value is RecoveryTarget {
  return isRecord(value) && isCount(value.lastIndex) && isCount(value.lastTerm);
}

function isRollbackReport(value: unknown): value is RollbackReport {
  if (!isRecord(value) || !isRecord(value.run) || !Array.isArray(value.reporters)) return false;
  const { runId, bootCount, sequence } = value.run;
  return (
    [runId, ...value.reporters].every((text) => typeof text === "string") &&
    isCount(bootCount) &&
    isCount(sequence)
  );
}

export function ownershipOf({ isApplication }: { readonly isApplication?: unknown }): Ownership {
  return isApplication === true ? { isApplication } : {};
}

export function isMembership(value: unknown): value is Membership {
  return isRecord(value) && typeof value.clusterId === "string" && isCount(value.genesis);
}

/** Validates the type of each field, because a checksum proves only that the bytes are unchanged. */
function validateRecord(value: Fields): StateRecord | undefined {
  const { member, sequence, generation, bootCount, term, vote, recoveryTarget, lastIncluded, last } = value;
  const { membership, promisedTo, isJoinOnly, peersChecksum, rollbackReport, isRestoring } = value;
  const { isSoleVoter, duplicateOf, firstVersion } = value;
  if (!isMember(member) || !isCount(sequence) || !isCount(generation)) return undefined;
  if (!isCount(bootCount) || !isCount(term) || !isCount(peersChecksum)) return undefined;
  if (!isLogPoint(lastIncluded) || !isLogPoint(last)) return undefined;
  if (vote !== undefined && !isMember(vote)) return undefined;
  if (recoveryTarget !== undefined && !isRecoveryTarget(recoveryTarget)) return undefined;
  if (membership !== undefined && !isMembership(membership)) return undefined;
  if (promisedTo !== undefined && !isMember(promisedTo)) return undefined;
  if (rollbackReport !== undefined && !isRollbackReport(rollbackReport)) return undefined;
  if ([isJoinOnly, isRestoring, isSoleVoter].some((flag) => flag !== undefined && flag !== true)) {
    return undefined;
  }
  if (duplicateOf !== undefined && typeof duplicateOf !== "string") return undefined;
  if (firstVersion !== undefined && !isCount(firstVersion)) return undefined;
  return {
    ...ownershipOf(value),
    member,
    sequence,
    generation,
    bootCount,
    term: asTerm(term),
    vote,
    recoveryTarget,
    lastIncluded,
    last,
    membership,
    promisedTo,
    peersChecksum,
    rollbackReport,
    ...(isJoinOnly === true && { isJoinOnly }),
    ...(isRestoring === true && { isRestoring }),
    ...(isSoleVoter === true && { isSoleVoter }),
    ...(duplicateOf !== undefined && { duplicateOf }),
    ...(firstVersion !== undefined && { firstVersion }),
  };
}

export const origin: LogPoint = { index: asIndex(0), term: asTerm(0), chain: 0 };

/** Returns the state record of a new directory. */
export function initialRecord(member: MemberId): StateRecord {
  return {
    member,
    sequence: 0,
    generation: 0,
    bootCount: 0,
    term: asTerm(0),
    vote: undefined,
    recoveryTarget: undefined,
    lastIncluded: origin,
    last: origin,
    membership: undefined,
    promisedTo: undefined,
    peersChecksum: 0,
    rollbackReport: undefined,
  };
}

/** Why a node stops, and does not start again, after `LogStore.markDuplicate`. */
export function duplicateClusterMessage(address: string): string {
  return (
    `This node has stopped for good, because it found another cluster with the same origin at ${address}, and both ` +
    "could grant the same lock. Either the old cluster was still running after a restore or rebuild, or a backup " +
    "was restored on several nodes instead of on one node only. To use this node's data, stop the other cluster for " +
    "good, and then run `quorate rebuild` on this directory or restore again. To join the other cluster instead, " +
    "start this node with an empty directory. No client has written to this node."
  );
}
