import { getLease, holdsLease, leaseSetOf, listCandidates } from "@quorate/kv/machine";
import { type Command, type EntryResult, encodeBatch, encodeProposal } from "@quorate/protocol";
import { beforeEach, describe, expect, it } from "vitest";
import { acquireCommand, due, expire, TestSession } from "./harness/leaseFixture.ts";
import { createLog, type Log, put } from "./harness/log.ts";

let log: Log;
let a: TestSession;
let b: TestSession;
let c: TestSession;

beforeEach(() => {
  log = createLog();
  [a, b, c] = [new TestSession(log), new TestSession(log), new TestSession(log)];
});

function holderOf(name: string): number {
  return getLease(log.state, name).session;
}

describe("a lease", () => {
  it("uses the store revision of its grant as its term", () => {
    log.run(put("k", "1"));
    expect(a.acquire("x")).toEqual({ kind: "leaseGranted", term: 2 });
    expect(log.state.revision).toBe(2);
    expect(a.release("x", 2)).toEqual({ kind: "leaseDone", term: 2 });
    expect(log.state.revision).toBe(2);
    expect(a.acquire("x")).toEqual({ kind: "leaseGranted", term: 3 });
    expect(getLease(log.state, "x")).toMatchObject({
      state: "held",
      transitions: 2,
      holder: `party ${a.id}`,
    });
  });

  it("passes to the next waiter on release and must then be claimed", () => {
    a.acquire("x");
    expect(b.acquire("x")).toEqual({ kind: "leaseQueued", ahead: 1 });
    expect(c.acquire("x")).toEqual({ kind: "leaseQueued", ahead: 2 });
    a.release("x", 1);
    expect(getLease(log.state, "x")).toMatchObject({ state: "granted", session: b.id, term: 2, waiting: 1 });
    expect(holdsLease(log.state, { name: "x", term: 2 })).toBe(false);
    expect(b.claim("x", 2)).toEqual({ kind: "leaseDone", term: 2 });
    expect(holdsLease(log.state, { name: "x", term: 2 })).toBe(true);
  });

  it("keeps its order and its claims if the commands share a log entry", () => {
    const release = (term: number): Command => ({ kind: "releaseLease", lease: { name: "x", term } });
    const acquire = acquireCommand(["x"], "");
    const sent = [
      [a, acquire],
      [a, acquire],
      [c, acquire],
      [b, acquire],
      [a, release(1)],
      [a, release(2)],
    ] as const;
    const proposals = sent.map(([sender, command]) => {
      const origin = { kind: "session", session: sender.id, sequence: sender.next(), ackedBelow: 1 } as const;
      return encodeProposal({ origin, command });
    });
    expect((log.append(encodeBatch(proposals)) as EntryResult).batched).toEqual([
      { kind: "leaseGranted", term: 1 },
      { kind: "leaseQueued", ahead: 1, follows: 1 },
      { kind: "leaseQueued", ahead: 2 },
      { kind: "leaseQueued", ahead: 3 },
      { kind: "leaseDone", term: 1, next: { sequence: 2, term: 2 } },
      { kind: "leaseDone", term: 2 },
    ]);
    expect(getLease(log.state, "x")).toMatchObject({ state: "granted", session: c.id, term: 3, waiting: 1 });
  });

  it("is passed on by the claim timer only while it is unclaimed", () => {
    a.acquire("x");
    b.acquire("x");
    c.acquire("x");
    a.release("x", 1);
    due(log, "passOn", "x", 1);
    expect(holderOf("x")).toBe(b.id);
    due(log, "passOn", "x", 2);
    expect(getLease(log.state, "x")).toMatchObject({ session: c.id, term: 3 });
    expect(b.claim("x", 2)).toEqual({ kind: "leaseNotHeld", term: 3 });
    c.claim("x", 3);
    due(log, "passOn", "x", 3);
    expect(holderOf("x")).toBe(c.id);
  });

  it("ignores timers from another leader term", () => {
    a.acquire("x");
    b.acquire("x");
    a.release("x", 1);
    log.term = 2;
    due(log, "passOn", "x", 2, 1);
    expect(holderOf("x")).toBe(b.id);
  });

  it("can be released only by its holder with the current term", () => {
    a.acquire("x");
    expect(b.release("x", 1)).toEqual({ kind: "leaseNotHeld", term: 1 });
    expect(a.release("x", 7)).toEqual({ kind: "leaseNotHeld", term: 1 });
    a.release("x", 1);
    a.acquire("x");
    expect(a.release("x", 1)).toEqual({ kind: "leaseNotHeld", term: 2 });
    expect(holderOf("x")).toBe(a.id);
  });

  it("stores and reports the data that its holder proclaims", () => {
    a.acquire("x");
    const data = Uint8Array.of(1, 2);
    const lease = { name: "x", term: 1 };
    expect(a.run({ kind: "updateLease", lease, data, format: "json" })).toEqual({
      kind: "leaseDone",
      term: 1,
    });
    expect(b.run({ kind: "updateLease", lease, data, format: "json" }).kind).toBe("leaseNotHeld");
    expect(getLease(log.state, "x")).toMatchObject({ data, format: "json", term: 1, transitions: 1 });
  });

  it("needs a session", () => {
    const refused = log.run({ kind: "releaseLease", lease: { name: "x", term: 1 } });
    expect(refused).toMatchObject({ kind: "malformed", reason: expect.stringContaining("session") });
  });
});

describe("the queue", () => {
  it("is ordered by priority, then by arrival", () => {
    a.acquire("x");
    b.acquire("x", { priority: 1 });
    c.acquire("x", { priority: 2 });
    const d = new TestSession(log);
    d.acquire("x", { priority: 1 });
    const order: number[] = [];
    for (let term = 1; term <= 4; term += 1) {
      order.push(holderOf("x"));
      const holder = [a, b, c, d].find(({ id }) => id === holderOf("x"));
      holder?.release("x", term);
    }
    expect(order).toEqual([a.id, c.id, b.id, d.id]);
  });

  it("skips waiters whose session has ended (etcd#11456, #19597)", () => {
    a.acquire("x");
    b.acquire("x");
    c.acquire("x");
    expire(log, b);
    a.release("x", 1);
    expect(holderOf("x")).toBe(c.id);
  });

  it("lets a waiter request a handover from a lower priority, and outside an election from an equal one", () => {
    a.acquire("x", { priority: 1 });
    b.acquire("x", { priority: 0, requestHandover: true });
    b.acquire("x", { priority: 1, requestHandover: true, isElection: true });
    c.acquire("x", { priority: 2 });
    expect(getLease(log.state, "x").handover).toBe(false);
    c.acquire("x", { priority: 1, requestHandover: true });
    expect(getLease(log.state, "x").handover).toBe(true);
    expect(leaseSetOf(log.state, a.id)?.leases[0]).toMatchObject({ handover: true, ending: "none" });
  });

  it("cannot be bypassed by tryAcquire, even if the lease has no holder", () => {
    a.acquire("x");
    b.acquire(["x", "y"]);
    expect(c.acquire("y", { wait: false })).toEqual({ kind: "leaseUnavailable", at: 0, term: 0, holder: "" });
    expect(c.acquire(["z", "x"], { wait: false })).toEqual({
      kind: "leaseUnavailable",
      at: 1,
      term: 1,
      holder: `party ${a.id}`,
    });
    expect(getLease(log.state, "z").state).toBe("free");
  });
});

describe("a candidate", () => {
  it("is ranked by priority", () => {
    a.acquire("x");
    b.acquire("x", { priority: -9 });
    c.acquire("x", { priority: -1 });
    const d = new TestSession(log);
    d.acquire("x");
    const { candidates } = listCandidates(log.state, "x", 10);
    expect(candidates.map(({ session, state }) => [session, state])).toEqual([
      [a.id, "held"],
      [d.id, "waiting"],
      [c.id, "waiting"],
      [b.id, "waiting"],
    ]);
    expect(candidates[2]).toEqual({
      term: 0,
      fromMs: 0,
      session: c.id,
      holder: `party ${c.id}`,
      priority: -1,
      state: "waiting",
    });
    expect(listCandidates(log.state, "x", 2)).toEqual({ candidates: candidates.slice(0, 2), more: true });
    a.release("x", 1);
    expect(holderOf("x")).toBe(d.id);
  });

  it("can preempt a lower-ranked holder, and gets the lease when the leader's timer fires", () => {
    a.acquire("x", { priority: 1 });
    b.acquire("x", { priority: 1, preempt: true });
    expect(getLease(log.state, "x").state).toBe("held");
    expect(c.acquire("x", { priority: 2, preempt: true })).toEqual({ kind: "leaseQueued", ahead: 1 });
    expect(getLease(log.state, "x")).toMatchObject({
      state: "ending",
      session: a.id,
      term: 1,
      handover: true,
    });
    expect(leaseSetOf(log.state, a.id)?.leases[0]).toMatchObject({ term: 1, ending: "preempted" });
    expect(holdsLease(log.state, { name: "x", term: 1 })).toBe(true);
    due(log, "finish", "x", 1);
    expect(getLease(log.state, "x")).toMatchObject({ state: "granted", session: c.id, term: 2 });
  });

  it("preempts an unclaimed grant immediately", () => {
    a.acquire("x");
    b.acquire("x");
    a.release("x", 1);
    expect(getLease(log.state, "x")).toMatchObject({ state: "granted", session: b.id, term: 2 });
    expect(c.acquire("x", { priority: 1, preempt: true })).toEqual({ kind: "leaseGranted", term: 3 });
    expect(b.claim("x", 2)).toEqual({ kind: "leaseNotHeld", term: 3 });
  });

  it("preempts none of its names if one has a higher-ranked holder", () => {
    a.acquire("x");
    b.acquire("y", { priority: 5 });
    c.acquire(["x", "y"], { priority: 1, preempt: true });
    expect([getLease(log.state, "x").state, getLease(log.state, "y").state]).toEqual(["held", "held"]);
    const d = new TestSession(log);
    d.acquire(["x", "y"], { priority: 6, preempt: true });
    expect([getLease(log.state, "x").state, getLease(log.state, "y").state]).toEqual(["ending", "ending"]);
  });
});

describe("several names", () => {
  it("are granted all together or not at all, under one term", () => {
    a.acquire("x");
    b.acquire(["x", "y"]);
    expect(holderOf("y")).toBe(0);
    c.acquire("y");
    a.release("x", 1);
    expect([getLease(log.state, "x"), getLease(log.state, "y")]).toMatchObject([
      { session: b.id, term: 2 },
      { session: b.id, term: 2 },
    ]);
    b.claim("y", 2);
    expect(getLease(log.state, "x").state).toBe("held");
    b.release("x", 2);
    expect([holderOf("x"), holderOf("y")]).toEqual([0, c.id]);
  });

  it("do not deadlock if they are requested in different orders", () => {
    a.acquire("x");
    b.acquire("y");
    c.acquire(["x", "y"]);
    const d = new TestSession(log);
    d.acquire(["y", "x"]);
    b.release("y", 2);
    a.release("x", 1);
    expect([holderOf("x"), holderOf("y")]).toEqual([c.id, c.id]);
    c.release("x", 3);
    expect([holderOf("x"), holderOf("y")]).toEqual([d.id, d.id]);
  });
});

describe("a cancel", () => {
  it("removes a waiter or a grant", () => {
    a.acquire("x");
    b.acquire("x", {}, 5);
    b.run({ kind: "cancelAcquire", sequence: 5 }, 6);
    expect(getLease(log.state, "x").waiting).toBe(0);
    b.acquire("x", {}, 7);
    a.release("x", 1);
    expect(holderOf("x")).toBe(b.id);
    expect(b.run({ kind: "cancelAcquire", sequence: 7 }, 8)).toEqual({ kind: "acquireCancelled" });
    expect(getLease(log.state, "x").state).toBe("free");
  });

  it("prevents an acquire that arrives later", () => {
    b.run({ kind: "cancelAcquire", sequence: 5 }, 6);
    expect(b.acquire("x", {}, 5)).toEqual({ kind: "alreadyAcknowledged" });
    expect(getLease(log.state, "x").state).toBe("free");
  });

  it("does not change the stored response of a completed acquire", () => {
    const granted = b.acquire("x", {}, 5);
    b.run({ kind: "cancelAcquire", sequence: 5 }, 6);
    expect(b.acquire("x", {}, 5)).toEqual(granted);
    expect(getLease(log.state, "x").state).toBe("free");
  });
});
