/** A latency histogram with fixed buckets, as Prometheus uses. */
const boundsMs: readonly number[] = [1, 2, 5, 10, 20, 50, 100, 200, 500, 1_000, 2_000, 5_000, 10_000];

export interface Latencies {
  readonly count: number;
  readonly sumMs: number;
  readonly maxMs: number;
  /** For each bound, the number of durations at or below it. */
  readonly buckets: readonly (readonly [boundMs: number, count: number])[];
}

export class Histogram {
  readonly #byBound: number[] = boundsMs.map(() => 0);
  #count = 0;
  #sumMs = 0;
  #maxMs = 0;

  record(durationMs: number): void {
    this.#count += 1;
    this.#sumMs += durationMs;
    this.#maxMs = Math.max(this.#maxMs, durationMs);
    const at = boundsMs.findIndex((boundMs) => durationMs <= boundMs);
    if (at >= 0) this.#byBound[at] = (this.#byBound[at] ?? 0) + 1;
  }

  read(): Latencies {
    let sum = 0;
    const buckets = boundsMs.map((boundMs, at) => {
      sum += this.#byBound[at] ?? 0;
      return [boundMs, sum] as const;
    });
    return { count: this.#count, sumMs: this.#sumMs, maxMs: this.#maxMs, buckets };
  }
}
