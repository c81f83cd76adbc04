import { holdingTimers, withTimeout } from "@quorate/base";
import { CommandFailure, exitCodes } from "../errors.ts";

export async function within<T>(what: string, promise: Promise<T>, timeoutMs: number): Promise<T> {
  const settled = await withTimeout(
    holdingTimers,
    timeoutMs,
    promise.then((value) => ({ value })),
  );
  if (settled !== undefined) return settled.value;
  const message = `Timed out after ${timeoutMs / 1_000} s waiting for ${what}. The machine may be overloaded. Try again.`;
  throw new CommandFailure(exitCodes.failed, message);
}
