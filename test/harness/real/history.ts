/**
 * Checks a history of writes against the data in the store.
 *
 * Each key is written once, so each write can be checked independently. An acknowledged write must be present
 * with its value and revision, an unknown write at most once, and a rejected write not at all.
 */

export type WriteOutcome =
  | { readonly kind: "acknowledged"; readonly revision: number }
  /** `none` if the write definitely had no effect. */
  | { readonly kind: "failed"; readonly outcome: "none" | "unknown"; readonly code: string };

export interface WriteRecord {
  readonly key: string;
  readonly value: string;
  /** The client's monotonic time. */
  readonly invokedMs: number;
  readonly completedMs: number;
  readonly outcome: WriteOutcome;
}

export interface FoundPair {
  readonly value: unknown;
  readonly modRevision: number;
  readonly version: number;
}

function acknowledged(records: readonly WriteRecord[]): { record: WriteRecord; revision: number }[] {
  return records.flatMap((record) =>
    record.outcome.kind === "acknowledged" ? [{ record, revision: record.outcome.revision }] : [],
  );
}

/** Returns up to ten differences between the history and one node's data. */
export function durabilityViolations(
  records: readonly WriteRecord[],
  found: ReadonlyMap<string, FoundPair>,
): string[] {
  const violations: string[] = [];
  const written = new Set(records.map((record) => record.key));
  for (const { key, value, outcome } of records) {
    const pair = found.get(key);
    if (outcome.kind === "acknowledged") {
      if (pair === undefined) {
        violations.push(`${key}: acknowledged at revision ${outcome.revision}, but missing`);
      } else if (pair.modRevision !== outcome.revision) {
        violations.push(`${key}: acknowledged at ${outcome.revision}, read back at ${pair.modRevision}`);
      }
    } else if (outcome.outcome === "none" && pair !== undefined) {
      violations.push(`${key}: definitely failed (${outcome.code}), but is present`);
    }
    if (pair !== undefined && pair.value !== value) {
      violations.push(`${key}: ${String(pair.value)}, not ${value}`);
    }
    if (pair !== undefined && pair.version !== 1) violations.push(`${key}: executed ${pair.version} times`);
  }
  for (const key of found.keys()) if (!written.has(key)) violations.push(`${key}: never written`);
  return violations.slice(0, 10);
}

/** Checks that acknowledged revisions are unique and follow real-time order. */
export function orderViolations(records: readonly WriteRecord[]): string[] {
  const violations: string[] = [];
  const byRevision = new Map<number, string>();
  for (const { record, revision } of acknowledged(records)) {
    const other = byRevision.get(revision);
    if (other !== undefined) {
      violations.push(`${record.key} and ${other} were both given revision ${revision}`);
    }
    byRevision.set(revision, record.key);
  }
  const byCompletion = acknowledged(records).sort((a, b) => a.record.completedMs - b.record.completedMs);
  const byInvocation = acknowledged(records).sort((a, b) => a.record.invokedMs - b.record.invokedMs);
  let completed = 0;
  let highest = 0;
  for (const { record, revision } of byInvocation) {
    for (; completed < byCompletion.length; completed += 1) {
      const earlier = byCompletion[completed] as (typeof byCompletion)[number];
      if (earlier.record.completedMs >= record.invokedMs) break;
      highest = Math.max(highest, earlier.revision);
    }
    if (revision <= highest) {
      violations.push(
        `${record.key}: revision ${revision}, but ${highest} was acknowledged before this write started`,
      );
    }
  }
  return violations.slice(0, 10);
}

/** Returns the longest gap between acknowledged writes that overlaps [fromMs, toMs]. */
export function longestGapMs(records: readonly WriteRecord[], fromMs: number, toMs: number): number {
  const times = acknowledged(records)
    .map(({ record }) => record.completedMs)
    .sort((a, b) => a - b);
  let longest = 0;
  for (let i = 1; i < times.length; i += 1) {
    const start = times[i - 1] as number;
    const end = times[i] as number;
    if (end >= fromMs && start <= toMs) longest = Math.max(longest, end - start);
  }
  const last = times.at(-1) ?? fromMs;
  return last < toMs ? Math.max(longest, toMs - last) : longest;
}

export function median(values: readonly number[]): number {
  const sorted = [...values].sort((a, b) => a - b);
  const middle = Math.floor(sorted.length / 2);
  const upper = sorted[middle] ?? Number.NaN;
  return sorted.length % 2 === 1 ? upper : ((sorted[middle - 1] ?? Number.NaN) + upper) / 2;
}

export interface Tally {
  readonly acknowledged: number;
  readonly failed: number;
  readonly unknown: number;
}

export function tally(records: readonly WriteRecord[]): Tally {
  const count = (test: (outcome: WriteOutcome) => boolean): number =>
    records.filter((record) => test(record.outcome)).length;
  return {
    acknowledged: count((outcome) => outcome.kind === "acknowledged"),
    failed: count((outcome) => outcome.kind === "failed" && outcome.outcome === "none"),
    unknown: count((outcome) => outcome.kind === "failed" && outcome.outcome === "unknown"),
  };
}
