import { QuorateError } from "@quorate/raft";
import { NewerVersionError } from "../machine/index.ts";

/**
 * Runs a function that reads a log or snapshot. Throws `UNSUPPORTED_VERSION` if the data requires a newer
 * release.
 */
export function readingState<T>(read: () => T): T {
  try {
    return read();
  } catch (error) {
    if (!(error instanceof NewerVersionError)) throw error;
    throw new QuorateError("NEWER_VERSION", `${error.message}.`, { cause: error });
  }
}
