import { QuorateError } from "@quorate/raft";
import { UnsupportedVersionError } from "../machine/index.ts";

/**
 * Runs a function that reads a log or snapshot. Throws `UNSUPPORTED_VERSION` if the data requires a newer
 * release.
 */
export function withVersionCheck<T>(read: () => T): T {
  try {
    return read();
  } catch (error) {
    if (!(error instanceof UnsupportedVersionError)) throw error;
    throw new QuorateError("UNSUPPORTED_VERSION", `${error.message}.`, { cause: error });
  }
}
