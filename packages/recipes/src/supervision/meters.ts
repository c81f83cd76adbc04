/** Counters and gauges of recipes, by kind and name. */
import type { AbortScope, Clock } from "@quorate/base";
import type { RecipeMetrics } from "@quorate/client-base";

/** The limit applies to each kind, so that locks with ever new names do not displace the jobs. */
const maxRecipesPerKind = 1_000;
/** A recipe that is not a job has no end, so its metrics are dropped after this time without use. */
const maxIdleMs = 3_600_000;

/** Records the metrics of one recipe. Event and gauge names must be constants, in snake case. */
export interface RecipeMeter {
  count(event: string, by?: number): void;
  set(gauge: string, value: number): void;
  /** Adds 1 to a gauge until the returned function is called. Further calls of that function do nothing. */
  track(gauge: string): () => void;
}

interface Entry {
  readonly events: Record<string, number>;
  readonly gauges: Record<string, number>;
  readonly firstMs: number;
  lastMs: number;
  /** The running jobs, and the calls of `track` that have not ended. */
  users: number;
}

export class RecipeMeters {
  readonly #clock: Pick<Clock, "nowMs">;
  /** The entries of each kind are ordered from the least to the most recently used. */
  readonly #byKind: Map<string, Map<string, Entry>> = new Map();

  constructor(clock: Pick<Clock, "nowMs">) {
    this.#clock = clock;
  }

  of(recipe: string, name: string): RecipeMeter {
    return this.#meterOf(() => this.#use(recipe, name));
  }

  /** Like `of`, for a job. When `job` ends, the metrics are dropped, unless the name has another user. */
  open(recipe: string, name: string, job: AbortScope): RecipeMeter {
    const entry = this.#use(recipe, name);
    entry.users += 1;
    job.onEnd(() => {
      const entries = this.#byKind.get(recipe);
      entry.users -= 1;
      if (entry.users === 0 && entries?.get(name) === entry) entries.delete(name);
    });
    // Work that ends late must not bring the metrics back.
    return this.#meterOf(() => (job.ended ? entry : this.#use(recipe, name, entry)));
  }

  read(): readonly RecipeMetrics[] {
    const nowMs = this.#clock.nowMs();
    const all: RecipeMetrics[] = [];
    for (const [recipe, entries] of [...this.#byKind].sort(byKey)) {
      for (const [name, { events, gauges, firstMs, lastMs, users }] of [...entries].sort(byKey)) {
        const usedMs = (users > 0 ? nowMs : lastMs) - firstMs;
        if (users === 0 && nowMs - lastMs > maxIdleMs) entries.delete(name);
        else all.push({ recipe, name, usedMs, events: { ...events }, gauges: { ...gauges } });
      }
    }
    return all;
  }

  #meterOf(use: () => Entry): RecipeMeter {
    return {
      count: (event, by = 1) => add(use().events, event, by),
      set: (gauge, value) => {
        use().gauges[gauge] = value;
      },
      track: (gauge) => {
        const entry = use();
        let added = 1;
        entry.users += added;
        add(entry.gauges, gauge, added);
        return () => {
          entry.users -= added;
          entry.lastMs = this.#clock.nowMs();
          add(entry.gauges, gauge, -added);
          added = 0;
        };
      },
    };
  }

  /** `own` is the entry of a running job, which may have been displaced. */
  #use(recipe: string, name: string, own?: Entry): Entry {
    const nowMs = this.#clock.nowMs();
    const entries = this.#byKind.get(recipe) ?? new Map<string, Entry>();
    const entry = own ??
      entries.get(name) ?? { events: {}, gauges: {}, firstMs: nowMs, lastMs: nowMs, users: 0 };
    entry.lastMs = nowMs;
    entries.delete(name);
    this.#byKind.set(recipe, entries.set(name, entry));
    if (entries.size > maxRecipesPerKind) entries.delete(entries.keys().next().value as string);
    return entry;
  }
}

function add(values: Record<string, number>, name: string, by: number): void {
  values[name] = (values[name] ?? 0) + by;
}

function byKey([a]: readonly [string, unknown], [b]: readonly [string, unknown]): number {
  return a < b ? -1 : 1;
}
