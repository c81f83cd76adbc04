import {
  beginGrace,
  getLease,
  graceWarning,
  hashState,
  requiredGraceMs,
  restoreContent,
  type StoreState,
  viewOf,
  writeContent,
} from "@quorate/kv/machine";
import { warningOf } from "@quorate/protocol";
import { beforeEach, describe, expect, it } from "vitest";
import { due, expire, TestSession } from "./harness/leaseFixture.ts";
import { createLog, type Log, put } from "./harness/log.ts";

const graceMs = 20_000;

let log: Log;
let a: TestSession;
let b: TestSession;

beforeEach(() => {
  log = createLog();
  beginGrace(log.state, graceMs);
  [a, b] = [new TestSession(log), new TestSession(log)];
});

function endGrace(leaderTerm: number = log.term): void {
  log.run({ kind: "endGrace", leaderTerm });
  log.run({
    kind: "leasesDue",
    leaderTerm,
    due: ["x", "y"].map((name) => ({ what: "grant", name, term: 1 })),
  });
}

function restoredFrom(state: StoreState): StoreState {
  const restoration = restoreContent();
  for (const piece of writeContent(viewOf(state), 20)) restoration.add(piece);
  return restoration.finish();
}

describe("in the grace period", () => {
  it("acquires are queued, and the later grants must be claimed", () => {
    expect(a.acquire("x")).toEqual({ kind: "leaseQueued", ahead: 0 });
    expect(b.acquire("x")).toEqual({ kind: "leaseQueued", ahead: 1 });
    expect(b.acquire(["y", "z"])).toEqual({ kind: "leaseQueued", ahead: 0 });
    expect(getLease(log.state, "x")).toMatchObject({ state: "delayed", session: 0, term: 0, waiting: 2 });
    const before = log.state.revision;
    endGrace();
    expect(getLease(log.state, "x")).toMatchObject({ state: "granted", session: a.id, waiting: 1 });
    expect(getLease(log.state, "y")).toMatchObject({ state: "granted", session: b.id });
    expect(log.state.revision).toBe(before + 1);
    expect(a.claim("x", before + 1)).toEqual({ kind: "leaseDone", term: before + 1 });
  });

  it("an acquire that does not wait returns the remaining time, even for a new name", () => {
    expect(a.acquire("x", { wait: false })).toEqual({ kind: "gracePeriod", forMs: graceMs });
    expect(getLease(log.state, "x")).toMatchObject({ state: "delayed", waiting: 0 });
    endGrace();
    expect(getLease(log.state, "x").state).toBe("free");
    expect(a.acquire("x", { wait: false }).kind).toBe("leaseGranted");
  });

  it("no cancel, expiry, lock delay timer or break causes a grant", () => {
    a.acquire("x");
    b.acquire("x");
    const c = new TestSession(log);
    c.acquire("x", { priority: 1, preempt: true });
    expire(log, c);
    expect(log.run({ kind: "breakLease", name: "x", afterMs: 0, force: true }).kind).toBe("leaseNotHeld");
    due(log, "endDelay", "x", 1);
    a.run({ kind: "cancelAcquire", sequence: 1 });
    expect(getLease(log.state, "x")).toMatchObject({ state: "delayed", session: 0, waiting: 1 });
    endGrace();
    expect(getLease(log.state, "x")).toMatchObject({ state: "granted", session: b.id });
  });

  it("keys can be written", () => {
    expect(log.run(put("k", "v")).kind).toBe("put");
  });

  it("endGrace applies only in its leader's term and is idempotent", () => {
    a.acquire("x");
    log.term = 2;
    endGrace(1);
    expect(getLease(log.state, "x").state).toBe("delayed");
    endGrace();
    expect(getLease(log.state, "x").state).toBe("granted");
    const digest = hashState(log.state);
    log.run({ kind: "endGrace", leaderTerm: log.term });
    expect(hashState(log.state)).toBe(digest);
  });

  it("a lock delay still applies after the period ends", () => {
    endGrace();
    a.acquire("x", { lockDelayMs: 500 });
    expire(log, a);
    beginGrace(log.state, graceMs);
    b.acquire("x");
    endGrace();
    expect(getLease(log.state, "x")).toMatchObject({ state: "delayed", waiting: 1 });
    due(log, "endDelay", "x", getLease(log.state, "x").term);
    expect(getLease(log.state, "x")).toMatchObject({ state: "granted", session: b.id });
  });

  it("the remaining time appears in snapshots, the hash and the status", () => {
    a.acquire("x");
    const restored = restoredFrom(log.state);
    expect(restored.graceMs).toBe(graceMs);
    expect(hashState(restored)).toBe(hashState(log.state));
    expect(graceWarning(restored)).toEqual(warningOf({ code: "GRACE_PERIOD", graceMs: 20_000 }));
    const digest = hashState(restored);
    beginGrace(restored, graceMs + 1);
    expect(hashState(restored)).not.toBe(digest);
  });

  it("the snapshot section is omitted once the period ends", () => {
    endGrace();
    const tags = [...writeContent(viewOf(log.state))].slice(1).map((frame) => frame[0]);
    expect(tags).not.toContain(13);
    expect(restoredFrom(log.state).graceMs).toBe(0);
    expect(graceWarning(log.state)).toBeUndefined();
  });
});

describe("after the grace period", () => {
  it("the leader's timers grant the leases in queue order", () => {
    a.acquire("x");
    b.acquire(["x", "y"]);
    due(log, "grant", "x", 1);
    expect(getLease(log.state, "x").state).toBe("delayed");
    a.acquire("z");
    const before = log.state.revision;
    log.run({ kind: "endGrace", leaderTerm: log.term });
    expect(getLease(log.state, "x")).toMatchObject({ state: "free", session: 0, waiting: 2 });
    expect(log.state.revision).toBe(before);
    expect(b.acquire("x", { wait: false }).kind).toBe("leaseUnavailable");
    due(log, "grant", "y", 1);
    expect(getLease(log.state, "y")).toMatchObject({ session: 0, waiting: 1 });
    due(log, "grant", "x", 1);
    expect(getLease(log.state, "x")).toMatchObject({ state: "granted", session: a.id, term: before + 1 });
    // A new acquire queues behind the existing waiters and triggers the grant.
    expect(b.acquire("z")).toEqual({ kind: "leaseQueued", ahead: 1 });
    expect(getLease(log.state, "z")).toMatchObject({ state: "granted", session: a.id });
    const restored = restoredFrom(log.state);
    expect(hashState(restored)).toBe(hashState(log.state));
  });

  it("the timers also grant leases if an administrator skipped the period", () => {
    a.acquire("x");
    expect(log.run({ kind: "skipGracePeriod" })).toEqual({ kind: "gracePeriod", forMs: graceMs });
    due(log, "grant", "x", 1);
    expect(getLease(log.state, "x")).toMatchObject({ state: "granted", session: a.id });
  });
});

describe("the length of the grace period", () => {
  it("is the longest finite session TTL, and at least the default TTL", () => {
    const old = createLog();
    expect(requiredGraceMs(old.state)).toBe(15_000);
    new TestSession(old, 2_000);
    expect(requiredGraceMs(old.state)).toBe(15_000);
    new TestSession(old, 60_000);
    new TestSession(old, Infinity);
    expect(requiredGraceMs(old.state)).toBe(60_000);
  });

  it("covers an unfinished grace period in the saved store", () => {
    const old = createLog();
    beginGrace(old.state, 60_000);
    expect(requiredGraceMs(old.state)).toBe(60_000);
  });
});
