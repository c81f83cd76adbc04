/** Counters and gauges of recipes, by kind and name. */
import type { RecipeMetrics } from "../api/metrics.ts";

/**
 * The maximum number of recipes with metrics. Above this limit, the metrics of the least recently updated recipe are
 * dropped.
 */
const maxRecipes = 1_000;

/** Records the metrics of one recipe. Event and gauge names must be constants, in snake case. */
export interface RecipeMeter {
  count(event: string, by?: number): void;
  set(gauge: string, value: number): void;
  /** Adds 1 to a gauge until the returned function is called. Further calls of that function do nothing. */
  track(gauge: string): () => void;
}

interface MutableMetrics extends RecipeMetrics {
  readonly events: Record<string, number>;
  readonly gauges: Record<string, number>;
}

export class RecipeMeters {
  /** Ordered from the least to the most recently updated. */
  readonly #byRecipe: Map<string, MutableMetrics> = new Map();

  of(recipe: string, name: string): RecipeMeter {
    return {
      count: (event, by = 1) => add(this.#metricsOf(recipe, name).events, event, by),
      set: (gauge, value) => {
        this.#metricsOf(recipe, name).gauges[gauge] = value;
      },
      track: (gauge) => {
        const { gauges } = this.#metricsOf(recipe, name);
        let added = 1;
        add(gauges, gauge, added);
        return () => {
          add(gauges, gauge, -added);
          added = 0;
        };
      },
    };
  }

  read(): readonly RecipeMetrics[] {
    return [...this.#byRecipe.keys()]
      .sort()
      .map((key) => structuredClone(this.#byRecipe.get(key) as MutableMetrics));
  }

  #metricsOf(recipe: string, name: string): MutableMetrics {
    const key = `${recipe}/${name}`;
    const metrics = this.#byRecipe.get(key) ?? { recipe, name, events: {}, gauges: {} };
    this.#byRecipe.delete(key);
    this.#byRecipe.set(key, metrics);
    if (this.#byRecipe.size > maxRecipes) this.#byRecipe.delete(this.#byRecipe.keys().next().value as string);
    return metrics;
  }
}

function add(values: Record<string, number>, name: string, by: number): void {
  values[name] = (values[name] ?? 0) + by;
}
