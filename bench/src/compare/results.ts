/** The format of results.json, and the performance targets that are checked against it. */

/** The result of one run. For a load scenario, results.json also stores the rate, percentiles and histogram. */
export interface Sample {
  readonly value: number;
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
  /** Why a peer was skipped or failed. */
  readonly problems: Record<string, string>;
  /** The output of a standalone benchmark. */
  output?: string;
}

/** Results by scenario ID. */
export type Results = Record<string, Result>;

export interface Target {
  readonly title: string;
  /** NaN if it was not measured. */
  readonly ratio: number;
  readonly is: "≥" | "≤";
  readonly bound: number;
}

export function valuesOf(result: Result | undefined, peer: string): number[] {
  return result?.samples[peer]?.map(({ value }) => value) ?? [];
}

/** Returns NaN if there are no values. */
export function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b);
  return (Number(sorted[(sorted.length - 1) >> 1]) + Number(sorted[sorted.length >> 1])) / 2;
}

export function targets(results: Results): Target[] {
  const of = (id: string, peer = "quorate") => median(valuesOf(results[id], peer));
  const target = (title: string, ratio: number, is: Target["is"], bound: number) => ({
    title,
    ratio,
    is,
    bound,
  });
  const versus = (id: string, peer: string, is: Target["is"], bound: number) =>
    target(`${results[id]?.title ?? id}: quorate / ${peer}`, of(id) / of(id, peer), is, bound);
  const port = (id: string) =>
    target(`${results[id]?.title ?? id}: port-native / quorate`, of(id, "port-native") / of(id), "≥", 0.95);
  // The bound allows for the noise between runs.
  const steady = (id: string) =>
    target(`${results[id]?.title ?? id}: quorate / quorate in jobs-64`, of(id) / of("jobs-64"), "≥", 0.9);
  const memory = valuesOf(results.soak, "quorate");
  const drift = median(memory.slice(15)) / median(memory.slice(5, 10));
  const elections = results.soak?.samples.quorate?.reduce((sum, one) => sum + Number(one.elections), 0);
  return [
    versus("put-64", "etcd", "≥", 2),
    versus("put-1000", "etcd", "≥", 2.5),
    versus("put-connections", "etcd", "≥", 1.5),
    versus("put-64k", "etcd", "≥", 1),
    versus("put-latency", "etcd", "≤", 1.2),
    versus("get-64", "etcd", "≥", 10),
    versus("get-1000", "etcd", "≥", 10),
    versus("lock-each", "redlock", "≥", 0.6),
    versus("lock-one", "redlock", "≥", 0.5),
    versus("jobs-1", "bullmq", "≥", 0.2),
    versus("jobs-64", "bullmq", "≥", 0.4),
    steady("jobs-1000"),
    steady("jobs-backlog"),
    versus("half-peak", "etcd", "≤", 1),
    versus("put-keys", "small", "≥", 0.7),
    // These reads take O(log n) time, and log n doubles between 1,000 and 1,000,000 keys.
    versus("history-keys", "small", "≤", 2),
    versus("count-keys", "small", "≤", 2),
    target(`${results.soak?.title ?? "soak"}: last quarter / second quarter`, drift, "≤", 1.1),
    target(`${results.soak?.title ?? "soak"}: elections`, Number(elections), "≤", 0),
    versus("soak", "etcd", "≤", 1),
    port("port-put"),
    port("port-get"),
  ];
}
