import { type Cluster, type Notice, type ProblemCode, QuorateError, type RequestOptions } from "quorate";

/** The result format of `@nestjs/terminus`. `problems` and `warnings` are those of `cluster.health()`. */
export type QuorateHealthResult<Key extends string = string> = Record<
  Key,
  { status: "up" | "down"; problems: readonly Notice<ProblemCode>[]; warnings: readonly Notice[] }
>;

/**
 * Reports `cluster.health()` to `@nestjs/terminus` or to your own controller. Inject it by its class. The default
 * timeout of a check is one second. A check rejects only if its signal aborts or an option is invalid.
 */
export class QuorateHealthIndicator {
  readonly #cluster: Cluster;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  /** Reports `down` under `key` if this replica has any problem. A failing job is only a warning. */
  isHealthy<Key extends string>(key: Key, options?: RequestOptions): Promise<QuorateHealthResult<Key>> {
    return this.#check(key, "isHealthy", options);
  }

  /** Reports `down` under `key` only if this replica cannot use the cluster. Suits a readiness probe. */
  hasQuorum<Key extends string>(key: Key, options?: RequestOptions): Promise<QuorateHealthResult<Key>> {
    return this.#check(key, "hasQuorum", options);
  }

  async #check(
    key: string,
    condition: "isHealthy" | "hasQuorum",
    options: RequestOptions | undefined,
  ): Promise<QuorateHealthResult> {
    try {
      const { problems, warnings, [condition]: isUp } = await this.#cluster.health(options);
      return { [key]: { status: isUp ? "up" : "down", problems, warnings } };
    } catch (error) {
      if (!(error instanceof QuorateError) || error.code !== "CLOSED") throw error;
      const problem = { code: "CLOSED", message: error.message } as const;
      Object.defineProperty(problem, "toString", { value: () => `CLOSED: ${error.message}` });
      return { [key]: { status: "down", problems: [problem], warnings: [] } };
    }
  }
}
