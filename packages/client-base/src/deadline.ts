/**
 * Computes how long a holder may use its lease.
 *
 * If a renewal is sent at time `s` and later confirmed, the lease is valid until s + ttl × (1 − drift) − margin. The
 * cluster expires the session later than that, for two reasons. First, the cluster waits a full TTL, starting no
 * earlier than the renewal's arrival. Second, the formula allows for a cluster clock that runs faster than the holder's
 * clock by up to `drift`. All times are in `bootMs`, which keeps advancing while the machine is suspended.
 */
import { type Clock, invalidArgument } from "@quorate/base";

/** The maximum relative difference between the rates of two clocks. */
export const clockDrift = 0.02;

/**
 * The safety margin for scheduling delays and for `bootLagMs`, the time by which a clock reading may be out of date.
 */
export function marginMs(ttlMs: number, { bootLagMs = 0 }: Pick<Clock, "bootLagMs">): number {
  return Math.max(50, 0.05 * ttlMs) + bootLagMs;
}

/** Returns how long a session is guaranteed to live, measured from the send time of a confirmed renewal. */
export function guaranteedMs(ttlMs: number, clock: Pick<Clock, "bootLagMs">): number {
  if (ttlMs === Infinity) return ttlMs;
  return ttlMs * (1 - clockDrift) - marginMs(ttlMs, clock);
}

/**
 * Returns how long a lease is valid, measured from the send time of a confirmed renewal. Throws if the TTL is too
 * short.
 */
export function allowanceMs(
  ttlMs: number,
  clock: Pick<Clock, "bootLagMs">,
  renewDeadlineMs: number = Infinity,
): number {
  if (ttlMs === Infinity) return ttlMs;
  const marginOfTtlMs = marginMs(ttlMs, clock);
  const allowance = ttlMs * (1 - clockDrift) - marginOfTtlMs;
  if (allowance >= ttlMs / 4) return Math.min(allowance, renewDeadlineMs);
  throw invalidArgument(
    `A TTL of ${ttlMs} ms is too short. After the clock safety margin of ${Math.ceil(marginOfTtlMs)} ms, only ` +
      `${Math.floor(allowance)} ms remain, which is less than a quarter of the TTL. Use a longer TTL.`,
  );
}
