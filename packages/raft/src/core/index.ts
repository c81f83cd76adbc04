/**
 * The pure Raft core.
 *
 *   tick, received, proposed,            ┌────────────┐       persist      one atomic write at a time
 *   readRequested, persisted,    ──────▶ │ RaftState  │ ────▶ send         messages that are safe to send
 *   loaded, applied,              step   │            │       loads        entries to read for slow followers
 *   snapshotTaken, chunkLoaded, …        │ plain data │       commitIndex, proposals, reads, roleChange
 *                                        │            │       chunkLoads, chunks, install, compactTo
 *   each with nowMs                      └────────────┘       nextDeadlineMs
 *                                                       takeEffects, once per turn
 *
 * The core must never read a clock, use system randomness or perform I/O.
 */
import { cachedFrom } from "./log.ts";
import type { RaftState } from "./state.ts";
import type { Entry, Index } from "./types.ts";

export * from "./configuration.ts";
export * from "./contract.ts";
export { createState } from "./createState.ts";
export * from "./log.ts";
export type * from "./messages.ts";
export { stalledMs } from "./persistence.ts";
export type { InflightAppend, Progress, SnapshotUpload } from "./progress.ts";
export * from "./quorum.ts";
export { createRandom, nextBetween, nextUint32, type RandomState } from "./random.ts";
export { isBehind, isPending } from "./snapshot/compaction.ts";
export type * from "./state.ts";
export { step, takeEffects } from "./step.ts";
export { tickNeedsInput } from "./timers.ts";
export * from "./types.ts";

/**
 * Returns entries `from`..`to` (inclusive). The result has up to `maxBytes` of data, but always at least one entry.
 * Returns undefined if `from` is no longer cached and must be read from the log store.
 */
export function cachedEntries(
  state: RaftState,
  from: Index,
  to: Index,
  maxBytes: number,
): readonly Entry[] | undefined {
  return cachedFrom(state.log, from, to, maxBytes);
}
