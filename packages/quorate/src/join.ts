/** Loads the server on the first call of `join()`, so that an application that only connects never loads it. */
import type { EnvironmentOptions, JoinOptions, NodeCluster } from "@quorate/node";

/**
 * Starts an embedded node and returns a client for its cluster. With only an id, as in `join({ id: "a" })`, it creates
 * an in-memory single-node cluster, which is useful in tests.
 *
 * Resolves once this node is running, even if its peers are not. While there is no leader, a request waits until a
 * leader is elected or the request times out.
 *
 * Rejects with `INVALID_ARGUMENT`, `IN_USE`, `WRONG_DIRECTORY`, `UNSUPPORTED_VERSION`, `DATA_LOST` or
 * `STORAGE_FAILED`. If the listen address is not available yet, waits up to 30 s and then rejects with
 * `UNAVAILABLE`.
 *
 * @example
 * ```js
 * import { join } from "quorate";
 *
 * // One node, in memory. In production, also pass `peers`, `dataDir` and `secret`.
 * const cluster = await join({ id: "a" });
 * await cluster.kv.put("greeting", "hello");
 * const { leader } = await cluster.status();
 * console.log(leader); // a
 * await cluster.close();
 * ```
 */
export async function join(options: JoinOptions | EnvironmentOptions): Promise<NodeCluster> {
  return (await import("@quorate/node")).join(options);
}
