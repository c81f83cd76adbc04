/** Clients whose leases are checked for mutual exclusion after every event. */
import { whenAborted } from "@quorate/base";
import type { Cluster, Lease } from "@quorate/client";
import type { VirtualWorld } from "@quorate/sim";
import { onStage, type Stage, type StageOptions } from "./stage.ts";

export const ttlMs = 2_000;
/** An election that is as fast as the cluster's election timeouts allow. */
export const fast = { ttlMs, renewDeadlineMs: 1_500, renewIntervalMs: 400 };

/** `a`, `b` and `c` are clients in the processes with those names. */
export interface Leases extends Record<"a" | "b" | "c", Cluster> {
  readonly world: VirtualWorld;
  readonly stage: Stage;
  /** The results of `lease.acquire`. A test can add other leases. */
  readonly grants: { readonly client: string; readonly lease: Lease }[];
  connect(client: string, sessionTtlMs?: number): Cluster;
  /** Returns the live clients whose lease on `name` is valid. */
  holders(name: string): string[];
}

export function withLeases(
  { mayOverlap = false, ...options }: StageOptions & { readonly mayOverlap?: boolean },
  script: (leases: Leases) => Promise<void>,
): Promise<void> {
  return onStage({ withinMs: 10 * ttlMs, ...options }, (world, stage) => {
    const grants: Leases["grants"] = [];
    const connect = (client: string, sessionTtlMs = ttlMs): Cluster => {
      const cluster = world.connect(client, { sessionTtlMs, requestTimeoutMs: 5_000 });
      const acquire: Cluster["lease"]["acquire"] = async (...given) => {
        const lease = await cluster.lease.acquire(...given);
        grants.push({ client, lease });
        return lease;
      };
      return { ...cluster, lease: { ...cluster.lease, acquire } };
    };
    // A lease becomes valid only in an event, and `remainingMs` has no side effects.
    const valid = () =>
      grants.filter(({ client, lease }) => lease.remainingMs() > 0 && world.stateOf(client) !== "down");
    world.always("no two leases on one name are valid", () => {
      const names = valid().flatMap(({ lease }) => lease.names);
      return mayOverlap || new Set(names).size === names.length;
    });
    const holders = (name: string): string[] =>
      valid().flatMap(({ client, lease }) => (lease.names.includes(name) ? client : []));
    const clients = { a: connect("a"), b: connect("b"), c: connect("c") };
    return script({ ...clients, world, stage, grants, connect, holders });
  });
}

/** Kills the Raft leader, and restarts it after `backMs`. `world.heal()` does not restart it earlier. */
export function killLeader(world: VirtualWorld, backMs: number = 500): void {
  const leader = world.leader!;
  world.crash(leader);
  world.clock.after(backMs, () => world.start(leader));
}

/** Work that runs until its lease ends. */
export function untilLost(lease: Lease): Promise<void> {
  return whenAborted(lease.signal);
}

/** Returns the work of a leader that resigns after `work`. */
export function resigning<Result>(work: (lease: Lease) => Result | Promise<Result>) {
  return async (lease: Lease): Promise<Result> => {
    const result = await work(lease);
    await lease.release();
    return result;
  };
}

/** Returns the work of a leader or a shard that keeps its role after `work`. */
export function staying<Held extends Pick<Lease, "signal">>(work: (held: Held) => unknown) {
  return async (held: Held): Promise<void> => {
    await work(held);
    await whenAborted(held.signal);
  };
}
