import { getLease, getPair, hashState, isAlive, leaseSetOf } from "@quorate/kv/machine";
import { type Command, maxKeysPerSession } from "@quorate/protocol";
import { beforeEach, describe, expect, it, vi } from "vitest";
import { due, expire, grantedTerm, TestSession } from "./harness/leaseFixture.ts";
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

describe("the end of a session", () => {
  it("removes its keys and leases and grants to the next waiter in one revision", () => {
    a.run({ ...put("here/a", "1"), attached: true } as Command);
    a.run({ ...put("here/b", "1"), attached: true } as Command);
    log.run(put("other", "1"));
    a.acquire("x");
    a.acquire("y");
    b.acquire("x");
    const before = log.state.revision;
    expire(log, a);
    expect(log.state.revision).toBe(before + 1);
    expect([getPair(log.state, "here/a"), getPair(log.state, "here/b")]).toEqual([undefined, undefined]);
    expect(getPair(log.state, "other")?.modRevision).toBe(3);
    expect(getLease(log.state, "x")).toMatchObject({ session: b.id, term: before + 1 });
    expect(getLease(log.state, "y").state).toBe("free");
  });

  it("grants nothing to another session that ends in the same entry", () => {
    a.acquire("x");
    b.acquire("x");
    c.acquire("x");
    expire(log, a, b);
    expect(getLease(log.state, "x")).toMatchObject({ session: c.id, term: 2, transitions: 2 });
  });

  it("is not caused by an expiry that predates its last logged renewal", () => {
    log.run({ kind: "renewSessions", sessions: [a.id] });
    expire(log, a);
    expect(isAlive(log.state, a.id)).toBe(true);
    log.run({ kind: "expireSessions", leaderTerm: log.term, sessions: [{ session: a.id, renewals: 1 }] });
    expect(isAlive(log.state, a.id)).toBe(false);
  });

  it("can be requested only by its owner while it holds a lease", () => {
    a.acquire("x");
    expect(log.run({ kind: "closeSession", session: a.id })).toMatchObject({ kind: "refused" });
    expect(b.run({ kind: "closeSession", session: a.id })).toMatchObject({ kind: "refused" });
    expect(a.run({ kind: "closeSession", session: a.id })).toEqual({ kind: "sessionClosed", existed: true });
    expect(log.run({ kind: "closeSession", session: b.id })).toEqual({
      kind: "sessionClosed",
      existed: true,
    });
  });

  it("keeps a key that another client has overwritten", () => {
    a.run({ ...put("k", "1"), attached: true } as Command);
    b.run(put("k", "2"));
    expire(log, a);
    expect(getPair(log.state, "k")?.version).toBe(2);
  });
});

describe("attached keys", () => {
  function attach(key: string): Command {
    return { ...put(key, "1"), attached: true } as Command;
  }

  /** Attaches the maximum number of keys. */
  function fill(): void {
    for (let n = 1; n <= maxKeysPerSession; n += 1) {
      a.sequence = n;
      log.runIn({ session: a.id, sequence: n, ackedBelow: n }, attach(`here/${n}`));
    }
  }

  it("are limited per session", () => {
    fill();
    const transaction = { kind: "transaction", compares: [], onFailure: [] } as const;
    const op = { kind: "put", key: "one more", value: new Uint8Array(1), format: "bytes" } as const;
    expect(a.run(attach("one more")).kind).toBe("refused");
    const refused = a.run({ ...transaction, onSuccess: [{ ...op, attached: true }] });
    expect(refused).toMatchObject({
      kind: "refused",
      reason: expect.stringContaining(`${maxKeysPerSession + 1}`),
    });
    expect(log.state.pairs.has("one more")).toBe(false);
    // The limit does not affect existing keys, unattached keys or other sessions.
    expect(a.run(attach("here/1")).kind).toBe("put");
    expect(a.run({ ...transaction, onSuccess: [op] }).kind).toBe("transacted");
    expect(b.run(attach("here/2")).kind).toBe("put");
    expect(a.run(attach("one more")).kind).toBe("put");
  });
});

describe("idle time", () => {
  it("grows with progress records and is reset by a logged renewal", () => {
    const mark = (renewals: number, idleMs = 2_000, leaderTerm = log.term) =>
      log.run({ kind: "recordIdleTimes", leaderTerm, sessions: [{ session: a.id, renewals, idleMs }] });
    const idleMs = () => log.state.sessions.get(a.id)?.idleMs;
    mark(0);
    expect(idleMs()).toBe(2_000);
    mark(0, 4_000);
    mark(0, 3_000);
    expect(idleMs()).toBe(4_000);
    mark(0, 6_000);
    expect(idleMs()).toBe(5_000);
    log.run({ kind: "renewSessions", sessions: [a.id] });
    expect(idleMs()).toBe(0);
    mark(0);
    mark(1, 2_000, log.term + 1);
    expect(idleMs()).toBe(0);
    mark(1);
    expect(idleMs()).toBe(2_000);
  });
});

describe("a break", () => {
  it("marks the lease as ending until the leader's timer finishes it", () => {
    a.acquire("x");
    b.acquire("x");
    log.run({ kind: "breakLease", name: "x", afterMs: 0, force: false });
    expect(getLease(log.state, "x")).toMatchObject({ state: "ending", session: a.id, term: 1 });
    expect(leaseSetOf(log.state, a.id)?.leases[0]).toMatchObject({ term: 1, ending: "revoked" });
    due(log, "finish", "x", 9);
    expect(holderOf("x")).toBe(a.id);
    due(log, "finish", "x", 1);
    expect(holderOf("x")).toBe(b.id);
  });

  it("with a delay requests a handover and revokes when the leader's timer fires", () => {
    a.acquire("x");
    log.run({ kind: "breakLease", name: "x", afterMs: 500, force: false });
    expect(getLease(log.state, "x")).toMatchObject({ state: "held", handover: true });
    due(log, "finish", "x", 1);
    due(log, "revoke", "x", 1);
    expect(getLease(log.state, "x")).toMatchObject({ state: "ending", session: a.id });
    a.release("x", 1);
    expect(getLease(log.state, "x").state).toBe("free");
  });

  it("with force grants at once", () => {
    a.acquire("x", { lockDelayMs: 1_000 });
    b.acquire("x");
    expect(log.run({ kind: "breakLease", name: "x", afterMs: 0, force: true })).toEqual({
      kind: "leaseDone",
      term: 1,
    });
    expect(getLease(log.state, "x")).toMatchObject({ session: b.id, term: 2 });
    expect(log.run({ kind: "breakLease", name: "free", afterMs: 0, force: true }).kind).toBe("leaseNotHeld");
  });

  it("ends an unclaimed grant immediately", () => {
    a.acquire("x");
    b.acquire("x");
    c.acquire("x");
    a.release("x", 1);
    log.run({ kind: "breakLease", name: "x", afterMs: 0, force: false });
    expect(holderOf("x")).toBe(c.id);
  });
});

describe("a session with an infinite TTL", () => {
  it("ignores expiries and progress records, and ends when its last lease is broken by force", () => {
    const endless = new TestSession(log, Infinity);
    endless.acquire("x");
    endless.acquire("y");
    endless.run({ ...put("here", "1"), attached: true } as Command);
    b.acquire("x");
    expire(log, endless);
    log.run({
      kind: "recordIdleTimes",
      leaderTerm: log.term,
      sessions: [{ session: endless.id, renewals: 0, idleMs: 1 }],
    });
    expect(log.state.sessions.get(endless.id)).toMatchObject({ idleMs: 0 });
    log.run({ kind: "breakLease", name: "x", afterMs: 0, force: false });
    expect(getLease(log.state, "x")).toMatchObject({ state: "ending", session: endless.id });
    log.run({ kind: "breakLease", name: "x", afterMs: 0, force: true });
    expect(holderOf("x")).toBe(b.id);
    expect(isAlive(log.state, endless.id)).toBe(true);
    log.run({ kind: "breakLease", name: "y", afterMs: 0, force: true });
    expect(isAlive(log.state, endless.id)).toBe(false);
    expect(getPair(log.state, "here")).toBeUndefined();
  });
});

describe("a lock delay", () => {
  it("blocks grants after an unclean end until the leader's timer fires", () => {
    a.acquire("x", { lockDelayMs: 1_000 });
    b.acquire("x");
    expire(log, a);
    expect(getLease(log.state, "x")).toMatchObject({ state: "delayed", session: 0, term: 1, waiting: 1 });
    expect(c.acquire("x", { wait: false }).kind).toBe("leaseUnavailable");
    due(log, "endDelay", "x", 9);
    expect(holderOf("x")).toBe(0);
    due(log, "endDelay", "x", 1);
    expect(holderOf("x")).toBe(b.id);
  });

  it("does not follow a release or cancel, and is ended by a break", () => {
    for (const end of [
      () => a.release("x", log.state.revision),
      () => a.run({ kind: "cancelAcquire", sequence: a.sequence }),
    ]) {
      a.acquire("x", { lockDelayMs: 1_000 });
      end();
      expect(getLease(log.state, "x").state).toBe("free");
    }
    b.acquire("x", { lockDelayMs: 1_000 });
    expire(log, b);
    expect(getLease(log.state, "x").state).toBe("delayed");
    log.run({ kind: "breakLease", name: "x", afterMs: 0, force: false });
    expect(getLease(log.state, "x").state).toBe("free");
  });
});

describe("a fenced write", () => {
  const fenced = (term: number): Command => ({ ...put("k", "1"), fence: { name: "x", term } }) as Command;

  it("is rejected if the term is old, or the lease is free or unclaimed", () => {
    a.acquire("x");
    b.acquire("x");
    expect(log.run(fenced(1))).toEqual({ kind: "put", revision: 2 });
    a.release("x", 1);
    expect(log.run(fenced(1))).toEqual({ kind: "staleFence", term: 3 });
    expect(log.run(fenced(3))).toEqual({ kind: "staleFence", term: 3 });
    b.claim("x", 3);
    expect(log.run(fenced(3)).kind).toBe("put");
    const remove: Command = {
      kind: "delete",
      key: "k",
      condition: { kind: "none" },
      fence: { name: "x", term: 1 },
    };
    expect(log.run(remove)).toEqual({ kind: "staleFence", term: 3 });
    b.release("x", 3);
    expect(log.run(fenced(3))).toEqual({ kind: "staleFence", term: 0 });
  });

  it("is accepted while the lease is ending", () => {
    a.acquire("x");
    log.run({ kind: "breakLease", name: "x", afterMs: 0, force: false });
    expect(log.run(fenced(1)).kind).toBe("put");
  });
});

describe("idle leases", () => {
  it("are evicted oldest first above the limit, and their terms keep rising", () => {
    const count = 10_050;
    for (let n = 0; n < count; n += 1) {
      a.acquire(`n${n}`);
      a.release(`n${n}`, n + 1);
      a.sequence = 0;
      log.state.sessions.get(a.id)?.responses.clear();
      Object.assign(log.state.sessions.get(a.id) ?? {}, { lastSequence: 0 });
    }
    expect(log.state.leases.size).toBe(10_000);
    expect(getLease(log.state, "n49")).toMatchObject({ transitions: 0, term: 0 });
    expect(getLease(log.state, "n50")).toMatchObject({ transitions: 1, term: 51 });
    expect(a.acquire("n1")).toEqual({ kind: "leaseGranted", term: count + 1 });
  });

  it("cannot be evicted once they have a holder, waiter or lock delay", () => {
    const idleNames = (): readonly string[] => log.state.idleLeases.valuesArray();
    const term = grantedTerm(a.acquire("x"));
    expect(idleNames()).toEqual([]);
    a.release("x", term);
    expect(idleNames()).toEqual(["x"]);
    expect(a.acquire("y")).toMatchObject({ kind: "leaseGranted" });
    b.acquire(["x", "y"]);
    expect(idleNames()).toEqual([]);
    b.run({ kind: "cancelAcquire", sequence: b.sequence });
    expect(idleNames()).toEqual(["x"]);
    b.acquire("x", { lockDelayMs: 5_000 });
    expect(idleNames()).toEqual([]);
    expire(log, b);
    expect(idleNames()).toEqual([]);
    due(log, "endDelay", "x", getLease(log.state, "x").term);
    expect(idleNames()).toEqual(["x"]);
    expire(log, a);
    expect(idleNames()).toEqual(["x", "y"]);
  });

  it("are deleted immediately if they were never granted", () => {
    const before = hashState(log.state);
    a.acquire("x");
    expect(b.acquire("x", { wait: false }).kind).toBe("leaseUnavailable");
    expect(hashState(log.state)).not.toBe(before);
    b.acquire(["x", "y"]);
    b.run({ kind: "cancelAcquire", sequence: b.sequence });
    expect(log.state.leases.get("y")).toBeUndefined();
  });
});

describe("thousands of waiters for one lease", () => {
  it("expire with one queue update per entry", () => {
    const clients = Array.from({ length: 5_000 }, () => new TestSession(log));
    for (const client of clients) client.acquire("x");
    // Each update copies the queue, so one update per waiter would be quadratic.
    const updates = vi.spyOn(log.state.leases, "set");
    expire(log, ...clients.slice(1, 1_001));
    for (let from = 1_001; from < clients.length; from += 1_000) {
      expire(log, ...clients.slice(from, from + 1_000));
    }
    expect(updates).toHaveBeenCalledTimes(5);
    expect(getLease(log.state, "x")).toMatchObject({ session: clients[0]?.id, waiting: 0, transitions: 1 });
  });
});
