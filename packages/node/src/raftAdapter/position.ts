/**
 * A position names a log entry for a state machine that keeps its state on disk. It has the lineage instead of the
 * cluster's id, so that the machine's files stay valid when the cluster is rebuilt.
 */
import { invalidArgument, lineageOf, QuorateError, showValue } from "@quorate/base";
import { asIndex, asTerm, type LastIncluded, type Lifecycle, type RestoredState } from "@quorate/raft";

export interface Position extends LastIncluded {
  readonly lineage: string;
}

export function formatPosition({ index, term }: LastIncluded, clusterId: string): string {
  return `${index}:${term}:${lineageOf(clusterId)}`;
}

/** Parses the result of `lastApplied`. Returns undefined for an empty machine. Throws `INVALID_ARGUMENT`. */
export function parsePosition(value: unknown): Position | undefined {
  if (value === undefined || value === null || value === "") return undefined;
  const match = typeof value === "string" ? /^([1-9]\d*):(\d+):([0-9a-f]+)$/.exec(value) : null;
  if (match === null) {
    throw invalidArgument(
      `machine.lastApplied() returned ${showValue(value)}. It must return the string that it received as ` +
        "the position of an entry, or undefined if the state is empty",
    );
  }
  return { index: asIndex(Number(match[1])), term: asTerm(Number(match[2])), lineage: match[3] as string };
}

/**
 * A snapshot starts with the index of the machine's position, or 0. The snapshot's own index cannot stand in for it,
 * because a machine receives only the entries that are commands.
 */
export const snapshotPrefixBytes = 8;

export function snapshotPrefix(position: Position | undefined): Uint8Array {
  const prefix = Buffer.alloc(snapshotPrefixBytes);
  prefix.writeBigUInt64BE(BigInt(position?.index ?? 0));
  return prefix;
}

/**
 * Throws unless a restored machine has the position that the machine had when it took the snapshot. The position may
 * be later, up to the snapshot's `index`, because `snapshot()` may first store the commands that it has buffered.
 */
export function checkRestored(position: Position | undefined, prefix: Buffer, index: number): void {
  const found = position?.index ?? 0;
  const expected = Number(prefix.readBigUInt64BE());
  if (found >= expected && found <= index) return;
  const show = (at: number): string => (at === 0 ? "no position" : `the position of entry ${at}`);
  throw new Error(
    `lastApplied() now returns ${show(found)}, but returned ${show(expected)} when the snapshot was taken. ` +
      "snapshot() must save the whole state with its position, including any write-ahead log, before it calls " +
      "resume(). restore() must replace both. If snapshot() was wrong, correct it, call node.snapshot() on each " +
      "node that still has its state, and replace this node with an empty one",
  );
}

/** Throws `WRONG_DIRECTORY` unless the machine's state can have come from this log. */
export function checkPosition(position: Position, lifecycle: Lifecycle): void {
  const problem = mismatch(position, lifecycle);
  if (problem === undefined) return;
  throw new QuorateError(
    "WRONG_DIRECTORY",
    `The state machine has applied entry ${position.index}, ${problem}. The machine was not changed. Start it with ` +
      "the data directory that belongs to it. To discard its state instead, remove the machine's own files.",
  );
}

function mismatch(position: Position, lifecycle: Lifecycle): string | undefined {
  if (lifecycle.kind === "uninitialized") return "and is ahead of the log, which is empty";
  const restored = lifecycle.kind === "initialized" ? lifecycle.restored : undefined;
  const { clusterId } = lifecycle.kind === "initialized" ? lifecycle.bootstrap : lifecycle;
  if (position.lineage !== lineageOf(clusterId)) return `but in another cluster than ${clusterId}`;
  // A node that is recovering gets its lost entries back from the leader.
  const { recoveryTarget } = lifecycle.kind === "initialized" ? lifecycle.restored : lifecycle;
  const lastIndex = Math.max(restored?.lastIndex ?? 0, recoveryTarget?.lastIndex ?? 0);
  if (position.index > lastIndex) return `and is ahead of the log, which ends at entry ${lastIndex}`;
  const term = restored && termAt(restored, position.index);
  if (term === undefined || term === position.term) return undefined;
  return `but in another cluster, because that entry has term ${term} here instead of ${position.term}`;
}

function termAt({ lastIncluded, lastIndex, termRuns }: RestoredState, index: number): number | undefined {
  if (index < lastIncluded.index || index > lastIndex) return undefined;
  return termRuns.findLast((run) => run.firstIndex <= index)?.term ?? lastIncluded.term;
}
