/** Warns once if the cluster is unreachable during an acquire, which would otherwise look like a normal wait. */
import type { Cluster } from "@quorate/client";
import { quorateError } from "../exitCodes.ts";

/** Shorter waits do not trigger the check. */
const warnAfterMs = 1_000;

export class UnreachableWarning implements Disposable {
  readonly #cluster: Cluster;
  readonly #name: string;
  readonly #over = new AbortController();
  readonly #timer: NodeJS.Timeout;

  constructor(cluster: Cluster, name: string) {
    this.#cluster = cluster;
    this.#name = name;
    this.#timer = setTimeout(() => void this.#probe(), warnAfterMs);
  }

  [Symbol.dispose](): void {
    clearTimeout(this.#timer);
    this.#over.abort();
  }

  async #probe(): Promise<void> {
    try {
      await this.#cluster.lease.get(this.#name, { signal: this.#over.signal });
    } catch (error) {
      if (this.#over.signal.aborted) return;
      const why = quorateError(error)?.message ?? String(error);
      process.stderr.write(
        `quorate: Still waiting for ${JSON.stringify(this.#name)}. The cluster is not responding: ${why}\n`,
      );
    }
  }
}
