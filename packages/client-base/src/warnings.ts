/** Limits the process warnings of a client, so that a mistake in a loop does not flood the log. */
import { type Clock, emitWarning } from "@quorate/base";

/** Emits a process warning, unless there have been too many with this `code`. */
export type Warn = (code: string, message: string) => void;

const maxWarnings = 10;
const periodMs = 60_000;

export function limitedWarnings(clock: Clock): Warn {
  const periods = new Map<string, { count: number; readonly endMs: number }>();
  return (code, message) => {
    const nowMs = clock.nowMs();
    const known = periods.get(code);
    const period = known !== undefined && nowMs < known.endMs ? known : { count: 0, endMs: nowMs + periodMs };
    periods.set(code, period);
    if (++period.count > maxWarnings) return;
    const detail =
      "Further such warnings are omitted for a minute. See cluster.health() and cluster.metrics().";
    emitWarning(code, message, period.count === maxWarnings ? detail : undefined);
  };
}
