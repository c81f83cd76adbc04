/** The client process of bench:leases, controlled by messages from its parent. */
import { setTimeout as sleep } from "node:timers/promises";
import { type Cluster, connect, type Lease, type LeaseLostError } from "quorate";

export type Order =
  /** Acquires `count` leases, spread over `clusters` clients. `watches` adds one key watch per lease. */
  | {
      readonly kind: "hold";
      readonly count: number;
      readonly clusters: number;
      readonly ttlMs: number;
      readonly watches: boolean;
    }
  /** Queues `count` waiters for the lease `name`, each with its own session. */
  | {
      readonly kind: "wait";
      readonly name: string;
      readonly count: number;
      readonly clusters: number;
      readonly ttlMs: number;
    }
  /** Watches every `step`th lease, and reports when all of them have ended. */
  | { readonly kind: "observe"; readonly count: number; readonly step: number; readonly clusters: number }
  /** Pauses so that all sessions renew together, reports the lease deadlines, and kills the process. */
  | { readonly kind: "dieTogether"; readonly pauseMs: number }
  /** Only requests a report. */
  | { readonly kind: "tell" }
  | { readonly kind: "close" };

export type Report =
  /** `lost` counts the leases lost so far, by reason. */
  | { readonly kind: "done"; readonly lost: Readonly<Record<string, number>> }
  /** The holder's deadline for each lease name, in machine uptime. */
  | { readonly kind: "renewed"; readonly untilMs: Readonly<Record<string, number>> }
  /** The time at which each observed lease ended, in machine uptime. */
  | { readonly kind: "ended"; readonly atMs: Readonly<Record<string, number>> };

/** Pads the number, so that all names with the same first digit fit in one list response. */
function heldName(n: number): string {
  return `held/${String(n).padStart(5, "0")}`;
}

const endpoints = process.argv.slice(2);
const clusters: Cluster[] = [];
const leases: Lease[] = [];
const endedMs: Record<string, number> = {};
const lost: Record<string, number> = {};
/** A clock that all processes on this machine share. */
const uptimeMs = (): number => Number(process.hrtime.bigint()) / 1e6;
const report = (told: Report): Promise<void> =>
  new Promise((resolve) => process.send?.(told, undefined, undefined, () => resolve()));

function open(count: number): Cluster[] {
  // This TTL differs from the lease TTL, so each lease gets its own session.
  const made = Array.from({ length: count }, () =>
    connect({ endpoints, sessionTtlMs: 600_000, requestTimeoutMs: 60_000 }),
  );
  clusters.push(...made);
  return made;
}

/** Limits concurrency, so that the setup is fast but does not overload the cluster. */
async function each(count: number, underWay: number, act: (n: number) => Promise<unknown>): Promise<void> {
  let next = 0;
  const worker = async (): Promise<void> => {
    while (next < count) await act(next++);
  };
  await Promise.all(Array.from({ length: underWay }, worker));
}

async function hold(order: Extract<Order, { kind: "hold" }>): Promise<void> {
  const made = open(order.clusters);
  await each(order.count, 1_024, async (n) => {
    const cluster = made[n % made.length] as Cluster;
    const lease = await cluster.lease.acquire(heldName(n), { ttlMs: order.ttlMs });
    lease.signal.addEventListener("abort", () => {
      const { reason } = lease.signal.reason as LeaseLostError;
      lost[reason] = (lost[reason] ?? 0) + 1;
    });
    leases.push(lease);
    if (!order.watches) return;
    const watch = cluster.kv.watch(`watched/${n}`);
    await watch.started();
  });
}

async function wait(order: Extract<Order, { kind: "wait" }>): Promise<void> {
  const made = open(order.clusters);
  for (let n = 0; n < order.count; n += 1) {
    const cluster = made[n % made.length] as Cluster;
    cluster.lease
      .acquire(order.name, { ttlMs: order.ttlMs })
      .then((lease) => {
        leases.push(lease);
        return lease.release();
      })
      .catch((error: unknown) => {
        if (leases.length < order.count) console.error("A waiter failed:", error);
      });
  }
  const [cluster] = made as [Cluster];
  while ((await cluster.lease.get(order.name)).waiting < order.count) await sleep(50);
}

async function observe(order: Extract<Order, { kind: "observe" }>): Promise<void> {
  const made = open(order.clusters);
  const looked = Math.ceil(order.count / order.step);
  const begun = Array.from({ length: looked }, async (_, n) => {
    const name = heldName(n * order.step);
    const seen = (made[n % made.length] as Cluster).lease.watch(name)[Symbol.asyncIterator]();
    const first = await seen.next();
    if (first.value?.state !== "held") throw new Error(`Expected ${name} to be held, but it is ${first.value?.state}.`);
    void (async () => {
      for (;;) {
        const next = await seen.next();
        if (next.done === true || next.value.state === "held") continue;
        endedMs[name] = uptimeMs();
        if (Object.keys(endedMs).length === looked) await report({ kind: "ended", atMs: endedMs });
        await seen.return?.(undefined);
        return;
      }
    })();
  });
  await Promise.all(begun);
}

/** Returns the lease deadline in machine uptime. It advances with each renewal. */
function renewedMs(lease: Lease): number {
  return uptimeMs() + lease.remainingMs();
}

async function dieTogether(pauseMs: number): Promise<void> {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, pauseMs);
  // All overdue renewals are sent now. Wait until every deadline has advanced.
  const before = leases.map(renewedMs);
  while (leases.some((lease, n) => renewedMs(lease) - (before[n] as number) < pauseMs / 2)) await sleep(10);
  const after = leases.map(renewedMs);
  const untilMs = Object.fromEntries(leases.map(({ name }, n) => [name, after[n] as number]));
  await report({ kind: "renewed", untilMs });
  process.kill(process.pid, "SIGKILL");
}

async function obey(order: Order): Promise<void> {
  switch (order.kind) {
    case "hold":
      return hold(order);
    case "wait":
      return wait(order);
    case "observe":
      return observe(order);
    case "dieTogether":
      return dieTogether(order.pauseMs);
    case "tell":
      return;
    case "close":
      await Promise.all(clusters.map((cluster) => cluster.close()));
  }
}

process.on("disconnect", () => process.exit());

process.on("message", (message) => {
  const order = message as Order;
  void obey(order).then(async () => {
    await report({ kind: "done", lost });
    if (order.kind === "close") process.disconnect();
  });
});
