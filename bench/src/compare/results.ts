/** The format of results.json, and its statistics. */

/** The result of one run. For a load scenario, results.json also stores the rate, percentiles and histogram. */
export interface Sample {
  /** Infinity if the peer did not finish. The runner records that as a problem. */
  readonly value: number;
  /** Only in a load scenario. */
  readonly perSecond?: number;
  /** Only if `value` is the CPU time of one long operation. */
  readonly elapsedMs?: number;
  /** Only in `soak`. */
  readonly elections?: number;
}

export interface Result {
  readonly group: string;
  readonly title: string;
  /** More is better for "ops/s". Less is better for all other units. */
  readonly unit: string;
  /** The machine, options and versions. Stored per result, because results from separate invocations can be merged. */
  readonly conditions: string[];
  readonly samples: Record<string, Sample[]>;
  /** How long each peer ran the load before the first sample. */
  readonly warmUpSeconds: Record<string, number>;
  /** Why a peer was skipped or failed. */
  readonly problems: Record<string, string>;
  /** The output of a standalone benchmark. */
  output?: string;
}

export function emptyResult(labels: Pick<Result, "group" | "title" | "unit" | "conditions">): Result {
  return { ...labels, samples: {}, warmUpSeconds: {}, problems: {} };
}

/** Results by scenario ID. */
export type Results = Record<string, Result>;

export function valuesOf(result: Result | undefined, peer: string): number[] {
  return result?.samples[peer]?.map(({ value }) => value) ?? [];
}

/** Interpolates between the two nearest values. Returns NaN if there are no values. */
export function quantile(values: readonly number[], fraction: number): number {
  const sorted = values.toSorted((a, b) => a - b);
  const at = fraction * (sorted.length - 1);
  return Number(sorted[Math.floor(at)]) * (1 - (at % 1)) + Number(sorted[Math.ceil(at)]) * (at % 1);
}

export function median(values: readonly number[]): number {
  return quantile(values, 0.5);
}

/** Divides each run of `peer` by the run of `other` in the same round, which saw the same speed of the machine. */
export function pairedRatios(result: Result, peer: string, other: string): number[] {
  const others = valuesOf(result, other);
  return valuesOf(result, peer)
    .map((value, round) => value / Number(others[round]))
    .filter(Number.isFinite);
}
