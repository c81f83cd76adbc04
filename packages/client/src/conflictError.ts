import { QuorateError } from "@quorate/raft";

/** Thrown if the condition of a write is not met. Code `CONFLICT`, outcome `none`. */
export class ConflictError extends QuorateError {
  /** The key's `modRevision` when the write was rejected, or 0 if the key did not exist. */
  readonly currentRevision: number;

  constructor(message: string, currentRevision: number) {
    super("CONFLICT", message);
    this.name = "ConflictError";
    this.currentRevision = currentRevision;
  }
}
