/** The client process of `pnpm bench leases`, controlled by messages from its parent. */

import { setTimeout as sleep } from "node:timers/promises";
import { type Cluster, connect, type Lease, type LeaseLostError } from "quorate";

export type Instruction =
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
  | { readonly kind: "report" }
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
const report = (message: Report): Promise<void> =>
  new Promise((resolve) => process.send?.(message, undefined, undefined, () => resolve()));

function open(count: number): Cluster[] {
  // This TTL differs from the lease TTL, so each lease gets its own session.
  const made = Array.from({ length: count }, () =>
    // The benchmark kills this process to measure a mass expiry.
    connect({ endpoints, sessionTtlMs: 600_000, requestTimeoutMs: 60_000, failureDetector: "ttl" }),
  );
  clusters.push(...made);
  return made;
}

/** Limits concurrency, so that the setup is fast but does not overload the cluster. */
async function each(count: number, inFlight: number, action: (n: number) => Promise<unknown>): Promise<void> {
  let next = 0;
  const worker = async (): Promise<void> => {
    while (next < count) await action(next++);
  };
  await Promise.all(Array.from({ length: inFlight }, worker));
}

async function hold(instruction: Extract<Instruction, { kind: "hold" }>): Promise<void> {
  const made = open(instruction.clusters);
  await each(instruction.count, 1_024, async (n) => {
    const cluster = made[n % made.length] as Cluster;
    const lease = await cluster.lease.acquire(heldName(n), { ttlMs: instruction.ttlMs });
    lease.signal.addEventListener("abort", () => {
      const { reason } = lease.signal.reason as LeaseLostError;
      lost[reason] = (lost[reason] ?? 0) + 1;
    });
    leases.push(lease);
    if (!instruction.watches) return;
    const watch = cluster.kv.watch({ key: `watched/${n}` });
    await watch.started();
  });
}

async function wait(instruction: Extract<Instruction, { kind: "wait" }>): Promise<void> {
  const made = open(instruction.clusters);
  for (let n = 0; n < instruction.count; n += 1) {
    const cluster = made[n % made.length] as Cluster;
    cluster.lease
      .acquire(instruction.name, { ttlMs: instruction.ttlMs })
      .then((lease) => {
        leases.push(lease);
        return lease.release();
      })
      .catch((error: unknown) => {
        if (leases.length < instruction.count) console.error("A waiter failed:", error);
      });
  }
  const [cluster] = made as [Cluster];
  while (((await cluster.lease.get(instruction.name))?.waiting ?? 0) < instruction.count) await sleep(50);
}

async function observe(instruction: Extract<Instruction, { kind: "observe" }>): Promise<void> {
  const made = open(instruction.clusters);
  const watched = Math.ceil(instruction.count / instruction.step);
  const begun = Array.from({ length: watched }, async (_, n) => {
    const name = heldName(n * instruction.step);
    const seen = (made[n % made.length] as Cluster).lease.watch(name)[Symbol.asyncIterator]();
    const first = await seen.next();
    if (first.value?.state !== "held") {
      throw new Error(`Expected ${name} to be held, but it is ${first.value?.state}.`);
    }
    void (async () => {
      for (;;) {
        const next = await seen.next();
        if (next.done === true || next.value.state === "held") continue;
        endedMs[name] = uptimeMs();
        if (Object.keys(endedMs).length === watched) await report({ kind: "ended", atMs: endedMs });
        await seen.return?.(undefined);
        return;
      }
    })();
  });
  await Promise.all(begun);
}

/** Returns the lease deadline in machine uptime. It advances with each renewal. */
function deadlineMs(lease: Lease): number {
  return uptimeMs() + lease.remainingMs();
}

async function dieTogether(pauseMs: number): Promise<void> {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, pauseMs);
  // All overdue renewals are sent now. Wait until every deadline has advanced.
  const before = leases.map(deadlineMs);
  while (leases.some((lease, n) => deadlineMs(lease) - (before[n] as number) < pauseMs / 2)) await sleep(10);
  const after = leases.map(deadlineMs);
  const untilMs = Object.fromEntries(leases.map(({ name }, n) => [name, after[n] as number]));
  await report({ kind: "renewed", untilMs });
  process.kill(process.pid, "SIGKILL");
}

async function execute(instruction: Instruction): Promise<void> {
  switch (instruction.kind) {
    case "hold":
      return hold(instruction);
    case "wait":
      return wait(instruction);
    case "observe":
      return observe(instruction);
    case "dieTogether":
      return dieTogether(instruction.pauseMs);
    case "report":
      return;
    case "close":
      await Promise.all(clusters.map((cluster) => cluster.close()));
      break;
    default:
      throw new Error(`Unknown instruction: ${JSON.stringify(instruction satisfies never)}`);
  }
}

process.on("disconnect", () => process.exit());

process.on("message", (message) => {
  const instruction = message as Instruction;
  void execute(instruction).then(async () => {
    await report({ kind: "done", lost });
    if (instruction.kind === "close") process.disconnect();
  });
});
