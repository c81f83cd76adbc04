/** What remote objects and the hosts of virtual sockets have in common: latency and faults. */
import type { Context } from "./context.ts";

export const remoteFaults = ["lateRequest", "lostRequest", "lostResponse", "outage"] as const;

/** See `world.failRemote`. */
export type RemoteFault = (typeof remoteFaults)[number];

export interface Service {
  readonly object: object;
  /** The name of the host, or the option `name` of `remote`. */
  name?: string | undefined;
  downUntilMs: number;
  /** Each function resets an open connection, or restarts the server. */
  readonly onOutage: Set<() => void>;
  /** The faults of the next requests. */
  readonly faults: { readonly kind: RemoteFault; readonly forMs: number }[];
}

/** The mean time of a round trip. */
export const defaultLatencyMs = 10;

/** Returns how long one message to or from `caller` takes. */
export function travelMs({ name, run }: Context, latencyMs: number = defaultLatencyMs): number {
  return latencyMs * (0.1 + 0.8 * run.random(`remote ${name}`).fraction());
}
