/** Runs the lease timers in virtual time on a fake Raft node. */

import { QuorateError, silentLogger } from "@quorate/base";
import { createMachineHost, type MachineHost } from "@quorate/kv";
import { beginGrace, getLease, hashState } from "@quorate/kv/machine";
import { type Command, encodeProposal, type LeaseReport, type Origin } from "@quorate/protocol";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { LeaseTimers } from "../../../packages/kv/src/server/tasks/leaseTimers.ts";
import { TermScope } from "../../../packages/kv/src/server/tasks/termScope.ts";
import { type VirtualClock, virtualClock } from "../../harness/virtualClock.ts";
import { settle } from "../../transport/harness.ts";
import { FakeRaftNode } from "../harness/fakeRaftNode.ts";
import { acquireCommand } from "../machine/harness/leaseFixture.ts";

const ttlMs = 4_000;
const claimWindowMs = 1_000;

let clock: VirtualClock;
let host: MachineHost;
let node: FakeRaftNode;
let leaseTimers: LeaseTimers;
let scope: TermScope | undefined;
let lastSeenMs: number;
let sequence: number;

beforeEach(() => {
  clock = virtualClock();
  host = createMachineHost();
  node = new FakeRaftNode(host.machine);
  lastSeenMs = clock.bootMs();
  sequence = 0;
  host.observe({ applied: ({ leases }) => leaseTimers.applied(leases) });
  lead(1);
});

afterEach(() => {
  scope?.abort();
  expect(clock.timers).toBe(0);
});

function lead(term: number): void {
  scope?.abort();
  scope = new TermScope(term);
  leaseTimers = new LeaseTimers(
    { node, clock, logger: silentLogger, store: host.store, lastSeenMs: () => lastSeenMs },
    { claimWindowMs, retryMs: 200 },
    scope,
  );
}

function commit(command: Command, session?: number): void {
  sequence += 1;
  const origin: Origin =
    session === undefined ? { kind: "anonymous" } : { kind: "session", session, sequence, ackedBelow: 1 };
  node.commit(encodeProposal({ origin, command }));
}

/** Opens sessions 1 to 3. The first holds `x` with term 1, and the others wait. */
function threeOnX(lockDelayMs: number = 0, names: readonly string[] = ["x"]): void {
  for (let n = 0; n < 3; n += 1) commit({ kind: "openSession", ttlMs });
  for (const session of [1, 2, 3]) {
    commit(acquireCommand(names, "", { lockDelayMs }), session);
  }
}

function x(): LeaseReport {
  return getLease(host.store, "x");
}

describe("a grant to a waiter", () => {
  it("passes to the next waiter unless it is claimed in time", async () => {
    threeOnX();
    commit({ kind: "releaseLease", lease: { name: "x", term: 1 } }, 1);
    expect(x()).toMatchObject({ session: 2, state: "granted" });
    await clock.pass(claimWindowMs - 10);
    expect(x().session).toBe(2);
    await clock.pass(20);
    expect(x()).toMatchObject({ session: 3, term: 3, state: "granted" });
    commit({ kind: "claimLease", lease: { name: "x", term: 3 } }, 3);
    await clock.pass(3 * claimWindowMs);
    expect(x()).toMatchObject({ session: 3, term: 3, state: "held" });
    expect(leaseTimers.timers).toBe(0);
  });

  it("gets a full claim window under a new leader", async () => {
    threeOnX();
    commit({ kind: "releaseLease", lease: { name: "x", term: 1 } }, 1);
    await clock.pass(claimWindowMs - 100);
    node.startTerm(2, true);
    lead(2);
    await clock.pass(claimWindowMs - 10);
    expect(x().session).toBe(2);
    await clock.pass(20);
    expect(x().session).toBe(3);
  });

  it("uses one timer for several names", async () => {
    threeOnX(0, ["x", "y"]);
    commit({ kind: "releaseLease", lease: { name: "y", term: 1 } }, 1);
    expect(leaseTimers.timers).toBe(1);
    await clock.pass(claimWindowMs + 10);
    expect([x().session, getLease(host.store, "y").session]).toEqual([3, 3]);
    expect(node.proposed).toHaveLength(1);
  });
});

describe("a revocation", () => {
  it("completes one TTL after the holder's last keep-alive before the break", async () => {
    threeOnX();
    await clock.pass(3_000);
    lastSeenMs = clock.bootMs() - 1_000;
    commit({ kind: "breakLease", name: "x", afterMs: 0, force: false });
    // Responses to later keep-alives report the break, so they do not extend the lease.
    lastSeenMs = clock.bootMs() + 500;
    await clock.pass(2_990);
    expect(x()).toMatchObject({ session: 1, state: "ending" });
    await clock.pass(20);
    expect(x().session).toBe(2);
  });

  it("counts from the start of a new leader's term", async () => {
    threeOnX();
    commit({ kind: "breakLease", name: "x", afterMs: 0, force: false });
    await clock.pass(3_000);
    node.startTerm(2, true);
    lastSeenMs = clock.bootMs();
    lead(2);
    await clock.pass(ttlMs - 10);
    expect(x().session).toBe(1);
    await clock.pass(20);
    expect(x().session).toBe(2);
  });

  it("starts when the break delay ends", async () => {
    threeOnX();
    commit({ kind: "breakLease", name: "x", afterMs: 2_000, force: false });
    await clock.pass(1_990);
    expect(x()).toMatchObject({ state: "held", handover: true });
    await clock.pass(20);
    expect(x()).toMatchObject({ state: "ending", session: 1 });
    await clock.pass(2_010);
    expect(x().session).toBe(2);
  });
});

describe("a delayed break", () => {
  it("can be shortened by another break, but not extended", async () => {
    threeOnX();
    commit({ kind: "breakLease", name: "x", afterMs: 60_000, force: false });
    await clock.pass(1_000);
    commit({ kind: "breakLease", name: "x", afterMs: 500, force: false });
    await clock.pass(400);
    commit({ kind: "breakLease", name: "x", afterMs: 60_000, force: false });
    expect(x().state).toBe("held");
    await clock.pass(110);
    expect(x().state).toBe("ending");
  });
});

describe("a lock delay", () => {
  it("ends after its duration", async () => {
    threeOnX(500);
    commit({ kind: "expireSessions", leaderTerm: 1, sessions: [{ session: 1, renewals: 0 }] });
    await clock.pass(490);
    expect(x()).toMatchObject({ state: "delayed", session: 0 });
    await clock.pass(20);
    expect(x().session).toBe(2);
  });
});

describe("the grace period after a restore", () => {
  beforeEach(() => {
    scope?.abort();
    beginGrace(host.store, 20_000);
    lead(1);
  });

  it("ends after its duration, and the first waiter gets the lease", async () => {
    threeOnX();
    await clock.pass(19_990);
    expect(x()).toMatchObject({ state: "delayed", session: 0, waiting: 3 });
    await clock.pass(20);
    expect(x()).toMatchObject({ state: "granted", session: 1, term: 1 });
    const entries = node.proposed.length;
    expect(entries).toBeLessThan(30);
    await clock.pass(900);
    expect(node.proposed).toHaveLength(entries);
  });

  it("still ends if the first proposal fails", async () => {
    threeOnX();
    node.onPropose = () => Promise.reject(new QuorateError("OVERLOADED", "Too much.", { retryable: true }));
    await clock.pass(20_010);
    expect(x().state).toBe("delayed");
    node.onPropose = () => undefined;
    await clock.pass(210);
    expect(x().state).toBe("granted");
  });
});

describe("many waiters at the end of the grace period", () => {
  const crowd = 10_000;

  function granted(): number {
    return [...host.store.leases.values()].filter(({ grants }) => grants.length > 0).length;
  }

  beforeEach(() => {
    scope?.abort();
    beginGrace(host.store, 20_000);
    lead(1);
    commit({ kind: "openSession", ttlMs: Infinity });
    for (let n = 0; n < crowd; n += 1) {
      if (n % 1_000 === 0) commit({ kind: "openSession", ttlMs: Infinity });
      const names = [`name ${n}`, ...(n % 2 === 0 ? [`other ${n}`] : [])];
      const session = host.store.sessions.maxKey();
      const origin: Origin = {
        kind: "session",
        session: session as number,
        sequence: (n % 1_000) + 1,
        ackedBelow: 1,
      };
      node.commit(encodeProposal({ origin, command: acquireCommand(names, "") }));
    }
  });

  it("get their leases one batch at a time", async () => {
    let mostAtOnce = 0;
    let inFlight = 0;
    let before = 0;
    node.onPropose = async () => {
      inFlight += 1;
      mostAtOnce = Math.max(mostAtOnce, granted() - before);
      before = granted();
      expect(inFlight).toBe(1);
      await new Promise<void>((resolve) => clock.after(5, resolve));
      inFlight -= 1;
    };
    await clock.pass(20_010 + claimWindowMs / 2);
    expect(granted()).toBe(1.5 * crowd);
    expect(mostAtOnce).toBeLessThanOrEqual(2 * 1_024);
    node.onPropose = () => undefined;
    scope?.abort();
  });

  it("all get their leases if the leader changes between batches", async () => {
    node.onPropose = () => new Promise((resolve) => clock.after(5, resolve));
    while (granted() === 0) await clock.pass(20);
    scope?.abort();
    node.startTerm(2, true);
    expect(granted()).toBeLessThan(crowd);
    lead(2);
    await clock.pass(claimWindowMs / 2);
    expect(granted()).toBe(1.5 * crowd);
    scope?.abort();
  });
});

describe("a proposal that failed", () => {
  it("is retried, but only while the node is the leader", async () => {
    threeOnX(500);
    commit({ kind: "expireSessions", leaderTerm: 1, sessions: [{ session: 1, renewals: 0 }] });
    let failures = 2;
    node.onPropose = () => {
      failures -= 1;
      if (failures < 0) return undefined;
      return Promise.reject(new QuorateError("OVERLOADED", "Too much.", { retryable: true }));
    };
    await clock.pass(1_200);
    await settle();
    expect(node.proposed).toHaveLength(3);
    expect(x().session).toBe(2);
    scope?.abort();
    await clock.pass(10 * claimWindowMs);
    expect(node.proposed).toHaveLength(3);
  });
});

describe("with a new leader every 500 ms", () => {
  function breakAfter(afterMs: number): void {
    commit({ kind: "breakLease", name: "x", afterMs, force: false });
  }

  /** The new leader knows only what a snapshot contains. */
  function changeLeader(term: number): void {
    const before = hashState(host.store);
    const restoration = host.machine.restore();
    for (const chunk of host.machine.view().chunks()) restoration.add(chunk);
    restoration.finish();
    expect(hashState(host.store)).toBe(before);
    node.startTerm(term, true);
    lastSeenMs = clock.bootMs();
    lead(term);
  }

  const release = (): void => commit({ kind: "releaseLease", lease: { name: "x", term: 1 } }, 1);
  const expire = (): void =>
    commit({ kind: "expireSessions", leaderTerm: 1, sessions: [{ session: 1, renewals: 0 }] });

  it.each<[string, number, () => void]>([
    ["a claim window", claimWindowMs, release],
    ["a lock delay", 3_000, expire],
    ["a break period", 2_000, () => breakAfter(2_000)],
    [
      "the shorter of two break periods",
      2_000,
      () => {
        breakAfter(2_000);
        breakAfter(60_000);
      },
    ],
    ["a revocation", ttlMs, () => breakAfter(0)],
    [
      "a grace period",
      5_000,
      () => {
        beginGrace(host.store, 5_000);
        release();
      },
    ],
  ])("%s ends, and not early", async (_name, durationMs, start) => {
    threeOnX(3_000);
    start();
    const { state, session } = x();
    const limitMs = 1.25 * durationMs + 600;
    let elapsedMs = 0;
    while (x().state === state && x().session === session && elapsedMs < limitMs) {
      await clock.pass(50);
      elapsedMs += 50;
      if (elapsedMs % 500 === 0) changeLeader(1 + elapsedMs / 500);
    }
    expect(elapsedMs).toBeGreaterThanOrEqual(durationMs);
    expect(elapsedMs).toBeLessThan(limitMs);
  });

  it("the progress of one timer does not shorten the next", async () => {
    threeOnX();
    release();
    changeLeader(2);
    await clock.pass(2 * claimWindowMs - 10);
    expect(x()).toMatchObject({ session: 3, state: "granted" });
  });
});
