/**
 * Each time a node rejoins its cluster, it moves its old data into an archive. Only an operator may delete archives, so
 * the node warns if they accumulate.
 */

import { readdir } from "node:fs/promises";
import type { Logger, Notice } from "@quorate/base";
import { warningOf } from "@quorate/protocol";

const prefix = "before-rejoin-";
const warningCount = 3;

export class RejoinArchives {
  readonly #dataDir: string | undefined;
  readonly #logger: Logger;
  #count = 0;
  #refreshing: Promise<void> | undefined;

  constructor(dataDir: string | undefined, logger: Logger) {
    this.#dataDir = dataDir;
    this.#logger = logger;
  }

  /** Counts the archives again. Never rejects. */
  async refresh(): Promise<void> {
    if (this.#dataDir === undefined) return;
    try {
      this.#count = (await readdir(this.#dataDir)).filter((name) => name.startsWith(prefix)).length;
    } catch (error) {
      this.#logger.warn({ err: error }, "Cannot list the data directory.");
    }
  }

  /**
   * Returns a warning if there are too many archives. Uses the cached count, because a status request must not wait for
   * the disk. A call that returns a warning also recounts the archives in the background, so a later call notices if
   * archives were deleted.
   */
  warnings(): Notice[] {
    if (this.#count < warningCount) return [];
    this.#refreshing ??= this.refresh().then(() => {
      this.#refreshing = undefined;
    });
    return [warningOf({ code: "TOO_MANY_ARCHIVES", count: this.#count, prefix })];
  }
}
