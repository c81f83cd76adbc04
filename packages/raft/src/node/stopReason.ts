import { InvariantError } from "../core/index.ts";
import { QuorateError } from "../errors.ts";

export function asStopReason(error: unknown): QuorateError {
  if (error instanceof QuorateError) return error;
  if (error instanceof InvariantError) {
    return new QuorateError(
      "INVARIANT_VIOLATED",
      `${error.message}. Please report this bug and include the node's log.`,
      {
        cause: error,
      },
    );
  }
  const text = error instanceof Error ? error.message : String(error);
  return new QuorateError("STATE_MACHINE_FAILED", `The state machine threw: ${text}.`, { cause: error });
}
