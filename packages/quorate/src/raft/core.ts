/** The pure core behind an interface, so that the layout of its state is not public. */
import { integer, parseValue, satisfying } from "@quorate/base/options";
import {
  type CoreOptions,
  cachedEntries,
  createState,
  type Effects,
  type Entry,
  type Event,
  type Index,
  isMemberId,
  type MemberId,
  type RestoredState,
  step,
  takeEffects,
} from "@quorate/raft";
import { coreOptions, resolveRaftOptions } from "@quorate/raft/options";

/** Unstable, like `createCore`. The defaults are those of a node from `startNode`. */
export interface RaftCoreOptions extends Partial<CoreOptions> {
  readonly self: MemberId;
  /** Unsigned 32-bit seed of the election timeouts. Give each member a different seed. */
  readonly seed: number;
}

/** Unstable, like `createCore`. */
export interface RaftCore {
  /** Handles one event. `nowMs` is the time on a monotonic clock. */
  step(event: Event, nowMs: number): void;
  /** Returns the work that the events since the previous call have caused. */
  takeEffects(): Effects;
  /**
   * Returns the entries `from`..`to` (inclusive), with up to `maxBytes` of data but at least one entry. Returns
   * undefined if `from` is no longer cached, and must be read from your log.
   */
  cachedEntries(from: Index, to: Index, maxBytes: number): readonly Entry[] | undefined;
}

const member = satisfying<MemberId>(
  "a node id, a dot and 16 hexadecimal digits",
  (value) => typeof value === "string" && isMemberId(value),
);

/**
 * Creates a Raft core, which reads no clock and performs no I/O. Throws `INVALID_ARGUMENT`.
 *
 * Unstable: this function, its types and the Raft messages can change in any minor release.
 */
export function createCore(options: RaftCoreOptions, restored: RestoredState, nowMs: number): RaftCore {
  const { self, seed, ...rest } = { ...options };
  const resolved = coreOptions(
    resolveRaftOptions(rest),
    parseValue(member, self, "self"),
    parseValue(integer(0, 2 ** 32 - 1), seed, "seed"),
  );
  const state = createState(resolved, restored, nowMs);
  return {
    step: (event, atMs) => step(state, event, atMs),
    takeEffects: () => takeEffects(state),
    cachedEntries: (from, to, maxBytes) => cachedEntries(state, from, to, maxBytes),
  };
}
