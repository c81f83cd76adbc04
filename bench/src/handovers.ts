/**
 * Measures lease handover, from the release call until the next waiter holds the lease.
 *
 * The time that the leader and the clients wait for a CPU is reported separately, because on a busy machine
 * it depends on the operating system as much as on the program.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { Cluster, Lease } from "quorate";
import { ProcessorWait } from "./cpuTime.ts";

/** A handover scenario: `a` acquires the lease, `b` waits for it, and `a` releases it. */
type Handover = (
  a: Cluster,
  b: Cluster,
) => {
  take(): Promise<Lease>;
  wait(): Promise<Lease>;
  release(held: Lease): Promise<void>;
};

export const byRelease: Handover = (a, b) => ({
  take: () => a.lease.acquire("released"),
  wait: () => b.lease.acquire("released"),
  release: (held) => held.release(),
});

export const byResignation: Handover = (a, b) => {
  const leader = a.election("resigned");
  const candidate = b.election("resigned");
  return {
    take: () => leader.campaign(),
    wait: () => candidate.campaign(),
    release: () => leader.resign(),
  };
};

export interface HandoverTime {
  readonly tookMs: number;
  /** The duration minus the longer of two CPU waits: that of the leader and that of the client process. */
  readonly ownMs: number;
}

/** The clients must run in this process, and the nodes on this machine. */
export class Handovers {
  readonly #waits: readonly ProcessorWait[];

  constructor(leaderPid: number) {
    this.#waits = [new ProcessorWait(leaderPid), new ProcessorWait(process.pid)];
  }

  /** Measures a handover to a client that has waited for `waitedMs`. */
  async measure({ take, wait, release }: ReturnType<Handover>, waitedMs: number): Promise<HandoverTime> {
    const held = await take();
    const next = wait();
    await sleep(waitedMs);
    const before = this.#waits.map((thread) => thread.totalMs());
    const releasedMs = performance.now();
    void release(held);
    const lease = await next;
    const tookMs = performance.now() - releasedMs;
    const waits = this.#waits.map((thread, position) => thread.totalMs() - (before[position] ?? 0));
    await lease.release();
    return { tookMs, ownMs: tookMs - Math.max(...waits) };
  }
}
