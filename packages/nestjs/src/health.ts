import {
  type Cluster,
  type NodeCluster,
  type Notice,
  type ProblemCode,
  QuorateError,
  type RequestOptions,
} from "quorate";

/** The result format of `@nestjs/terminus`. `problems` and `warnings` have the codes of `cluster.health()`. */
export type QuorateHealthResult<Key extends string = string> = Record<
  Key,
  { status: "up" | "down"; problems: readonly Notice<ProblemCode>[]; warnings: readonly Notice[] }
>;

const defaultTimeoutMs = 1_000;

/**
 * Reports the health of this replica to `@nestjs/terminus` or to your own controller. Inject it by its class. The
 * default timeout of a check is one second. A check rejects only if its signal aborts or an option is invalid.
 */
export class QuorateHealthIndicator {
  readonly #cluster: Cluster | NodeCluster;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  /**
   * Reports `down` under `key` if this replica has any problem. A failing job is only a warning. The check waits for
   * every node, so use it for an alert and not for a probe.
   */
  async isHealthy<Key extends string>(key: Key, options?: RequestOptions): Promise<QuorateHealthResult<Key>> {
    try {
      const { problems, warnings } = await this.#cluster.health(options);
      return resultOf(key, problems, warnings);
    } catch (error) {
      return resultOf(key, [problemIn(error)]);
    }
  }

  /**
   * The check for a readiness probe. With an embedded node, it reports `cluster.node.isReady` under `key` at once.
   * Without one, it reports `down` if no quorum responds. It reports no warnings.
   */
  async isReady<Key extends string>(key: Key, options?: RequestOptions): Promise<QuorateHealthResult<Key>> {
    const cluster = this.#cluster;
    if ("node" in cluster) {
      const { notReadyReason } = cluster.node.status();
      return resultOf(key, notReadyReason === undefined ? [] : [problem("NODE_NOT_READY", notReadyReason)]);
    }
    try {
      await cluster.members.list({ timeoutMs: defaultTimeoutMs, ...options });
      return resultOf(key, []);
    } catch (error) {
      return resultOf(key, [problemIn(error)]);
    }
  }
}

function resultOf(
  key: string,
  problems: readonly Notice<ProblemCode>[],
  warnings: readonly Notice[] = [],
): QuorateHealthResult {
  return { [key]: { status: problems.length === 0 ? "up" : "down", problems, warnings } };
}

/** Throws an error that the caller has caused. */
function problemIn(error: unknown): Notice<ProblemCode> {
  if (!(error instanceof QuorateError) || error.code === "ABORTED" || error.code === "INVALID_ARGUMENT") {
    throw error;
  }
  return problem(error.code === "CLOSED" ? "CLOSED" : "NO_QUORUM", error.message);
}

/** Repeats `notice()` of Quorate, because this package can import only the public API. */
function problem(code: ProblemCode, message: string): Notice<ProblemCode> {
  return Object.defineProperty({ code, message }, "toString", { value: () => `${code}: ${message}` });
}
