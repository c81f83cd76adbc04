import { QuorateError } from "@quorate/raft";

/**
 * Thrown if a fenced operation uses an outdated term. Code `STALE_TERM`, outcome `none`, not retryable. The
 * lease is permanently lost: stop the work and acquire the lease again.
 */
export class StaleTermError extends QuorateError {
  readonly resource: string;
  /** The rejected term. */
  readonly term: number;
  /**
   * The highest term that the resource has seen. For the key-value store, the current term, or 0 if the lease
   * is free.
   */
  readonly highest: number;

  constructor(
    resource: string,
    term: number,
    highest: number,
    why: string = `another holder has already used term ${highest}`,
  ) {
    super(
      "STALE_TERM",
      `Stale term ${term} for ${JSON.stringify(resource)}: ${why}. ` +
        "Nothing was written. Stop the work and acquire the lease again.",
    );
    this.name = "StaleTermError";
    this.resource = resource;
    this.term = term;
    this.highest = highest;
  }
}
