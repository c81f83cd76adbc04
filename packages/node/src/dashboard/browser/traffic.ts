/** Turns the counters of the nodes into rates and latency percentiles. */
import type { Load } from "./model.ts";

/** Two consecutive readings of one node. */
export type Interval = readonly [before: Load, after: Load];

export interface Sample {
  /** Requests per second, in the same order as `Load.counts`. */
  readonly rates: readonly (number | null)[];
  /** The median and the 99th percentile, in milliseconds. */
  readonly latencies: readonly (number | null)[];
}

export function sampleOf(all: readonly Interval[]): Sample {
  // Skip intervals that span a restart, which resets the node's clock and counters.
  const intervals = all.filter(
    ([before, after]) =>
      after.atMs > before.atMs && after.counts.every((count, at) => count >= before.counts[at]!),
  );
  const rate = (read: (load: Load) => number): number =>
    intervals.reduce(
      (sum, [before, after]) => sum + (1_000 * (read(after) - read(before))) / (after.atMs - before.atMs),
      0,
    );
  const total = rate(({ counts }) => counts[0]! + counts[1]! + counts[2]!);
  /** Interpolates within a bucket, as `histogram_quantile` of Prometheus does. */
  const percentile = (share: number): number => {
    let lowerMs = 0;
    let below = 0;
    for (const [at, [upperMs]] of intervals[0]![1].buckets.entries()) {
      const within = rate(({ buckets }) => buckets[at]![1]);
      if (within >= share * total) {
        return lowerMs + ((upperMs - lowerMs) * (share * total - below)) / (within - below);
      }
      [lowerMs, below] = [upperMs, within];
    }
    return lowerMs;
  };
  return {
    rates: [0, 1, 2, 3].map((at) => (intervals.length === 0 ? null : rate(({ counts }) => counts[at]!))),
    latencies: [0.5, 0.99].map((share) => (total === 0 ? null : percentile(share))),
  };
}
