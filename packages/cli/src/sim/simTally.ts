import { createHash } from "node:crypto";
import type { SeedOutcome } from "./seedRun.ts";

/** The last line of `--json`. */
export interface SimSummary {
  readonly seeds: number;
  readonly events: number;
  readonly eventsPerS: number;
  readonly violations: number;
  /** The number of seeds that were checked for linearizability. */
  readonly checkedHistories: number;
  /** The number of seeds that reached each probe. */
  readonly probes: Readonly<Record<string, number>>;
  /** The trace hash of a single seed, or the hash of all trace hashes in seed order. */
  readonly traceHash: string;
}

export class SimTally {
  private seeds = 0;
  private events = 0;
  private violations = 0;
  private checkedHistories = 0;
  private readonly probes = new Map<string, number>();
  private readonly hashes = createHash("sha256");
  private lastHash = "";
  private readonly nowMs: () => number;
  private readonly beganMs: number;

  constructor(nowMs: () => number) {
    this.nowMs = nowMs;
    this.beganMs = nowMs();
  }

  add(outcome: SeedOutcome): void {
    this.seeds += 1;
    this.events += outcome.events;
    if (outcome.failure !== undefined) this.violations += 1;
    if (outcome.checkedOperations > 0) this.checkedHistories += 1;
    for (const probe of outcome.probes) this.probes.set(probe, (this.probes.get(probe) ?? 0) + 1);
    this.hashes.update(outcome.traceHash);
    this.lastHash = outcome.traceHash;
  }

  summary(): SimSummary {
    const hash = this.seeds === 1 ? this.lastHash : this.hashes.copy().digest("hex").slice(0, 16);
    return {
      seeds: this.seeds,
      events: this.events,
      eventsPerS: Math.round(this.events / this.seconds()),
      violations: this.violations,
      checkedHistories: this.checkedHistories,
      probes: Object.fromEntries([...this.probes].sort(([one], [other]) => (one < other ? -1 : 1))),
      traceHash: hash,
    };
  }

  progress(all: number): string {
    const { seeds, eventsPerS, probes } = this.summary();
    const perS = (seeds / this.seconds()).toFixed(1);
    return `${seeds} of ${all} seeds, ${perS} seeds/s, ${eventsPerS} events/s, ${Object.keys(probes).length} probes`;
  }

  lines(): readonly string[] {
    const { seeds, events, eventsPerS, violations, checkedHistories, probes, traceHash } = this.summary();
    const verdict = violations === 0 ? "no violation" : "a violation";
    return [
      `${seeds} seed${seeds === 1 ? "" : "s"}, ${events} events, ${eventsPerS} events/s: ${verdict}`,
      `client histories checked for linearizability: ${checkedHistories}`,
      `seeds per probe: ${Object.entries(probes)
        .map(([probe, count]) => `${probe} ${count}`)
        .join(", ")}`,
      `trace hash ${traceHash}`,
    ];
  }

  /** Returns the required probes that no seed reached. */
  missing(required: readonly string[]): readonly string[] {
    return required.filter((probe) => !this.probes.has(probe));
  }

  private seconds(): number {
    return Math.max(0.001, (this.nowMs() - this.beganMs) / 1_000);
  }
}
