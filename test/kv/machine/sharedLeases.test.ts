import {
  applyEntry,
  getLease,
  grantHistoryOf,
  hashState,
  holdsLease,
  restoreContent,
  viewOf,
  writeContent,
} from "@quorate/kv/machine";
import { encodeProposal } from "@quorate/protocol";
import { describe, expect, it } from "vitest";
import { acquireCommand, due, expire, grantedTerm, TestSession } from "./harness/leaseFixture.ts";
import { createLog } from "./harness/log.ts";

const two = { capacity: 2 };

function setup() {
  const log = createLog();
  const open = () => new TestSession(log);
  const holders = () => log.state.leases.get("x")?.grants.map(({ session }) => session);
  return { log, a: open(), b: open(), c: open(), holders };
}

describe("a shared lease", () => {
  it("fences with each current term, and frees the permit and quota of an expired holder", () => {
    const { log, a, b, c, holders } = setup();
    const terms = [a, b].map((one) => grantedTerm(one.acquire("x", { ...two, wait: false })));
    const fences = () => terms.map((term) => holdsLease(log.state, { name: "x", term }));
    expect(c.acquire("x", { ...two, wait: false }).kind).toBe("leaseUnavailable");
    expect(c.acquire("x", two)).toEqual({ kind: "leaseQueued", ahead: 2 });
    expect(a.release("x", terms[1]!).kind).toBe("leaseNotHeld");
    expect(fences()).toEqual([true, true]);
    expire(log, b);
    expect(fences()).toEqual([true, false]);
    expect(holders()).toEqual([a.id, c.id]);
    expire(log, a, c);
    expect(log.state.leaseBytes).toBe(0);
  });

  it("grants a request in order, and only if there are fewer holders than its own capacity", () => {
    const { log, a, b, c, holders } = setup();
    const acquire = (client: typeof a, capacity: number) => client.acquire("x", { capacity }).kind;
    expect([acquire(a, 1), acquire(b, 2)]).toEqual(["leaseGranted", "leaseGranted"]);
    expect(getLease(log.state, "x")).toMatchObject({ holders: 2, capacity: 2 });
    expect([acquire(c, 1), acquire(b, 5)]).toEqual(["leaseQueued", "leaseQueued"]);
    expire(log, a);
    expect(holders()).toHaveLength(1);
    expire(log, b);
    expect(getLease(log.state, "x")).toMatchObject({ holders: 1, capacity: 1, waiting: 0 });
  });

  it("queues a reader behind a writer, and skips a writer that has expired", () => {
    const { log, a, b, c, holders } = setup();
    a.acquire("x", two);
    b.acquire("x");
    expect(c.acquire("x", two).kind).toBe("leaseQueued");
    new TestSession(log).acquire("x");
    expire(log, b);
    expect(holders()).toEqual([a.id, c.id]);
  });

  it("makes no grant in the grace period, and then one per entry", () => {
    const { log, a, b, c, holders } = setup();
    log.state.graceMs = 1_000;
    for (const one of [a, b]) one.acquire("x", two);
    log.run({ kind: "skipGracePeriod" });
    expect(holders()).toEqual([]);
    c.acquire("x", two);
    expect(holders()).toEqual([a.id]);
    due(log, "grant", "x", 1);
    expect(holders()).toEqual([a.id, b.id]);
  });

  it("can be downgraded to only by the exclusive holder, and not after a break", () => {
    const { log, a, b } = setup();
    const downgrade = { ...two, downgrades: grantedTerm(a.acquire("x")) };
    expect(b.acquire("x", downgrade).kind).toBe("leaseNotHeld");
    log.run({ kind: "breakLease", name: "x", afterMs: 100, force: false });
    expect(a.acquire("x", downgrade).kind).toBe("leaseNotHeld");
  });

  it("keeps its grants, timers and the leader's times in snapshots and in the hash", () => {
    const build = (timeMs: number) => {
      const { log, a, b, c } = setup();
      const terms = [a, b].map((one) => grantedTerm(one.acquire("x", { capacity: 4 })));
      const timers = terms.map((term) => ({ what: "revoke" as const, name: "x", term, remainingMs: term }));
      log.run({ kind: "recordTimers", leaderTerm: log.term, timers });
      const acquire = acquireCommand(["x"], "c", { capacity: 4 });
      for (const [at, command] of [
        acquire,
        acquire,
        { kind: "cancelAcquire", sequence: 1 } as const,
      ].entries()) {
        const origin = { kind: "session", session: c.id, sequence: at + 1, ackedBelow: 1 } as const;
        const data = encodeProposal({ origin, command, timeMs: timeMs + at });
        applyEntry(log.state, { index: 100 + at, term: log.term, kind: "command", data });
      }
      return log.state;
    };
    const state = build(2e12);
    expect(grantHistoryOf(state, "x")).toMatchObject([{ shared: true, fromMs: 2e12, toMs: 2e12 + 2 }]);
    const { add, finish } = restoreContent();
    for (const chunk of writeContent(viewOf(state))) add(chunk);
    const restored = finish();
    expect(restored.leases.get("x")?.timers).toHaveLength(2);
    expect(restored.leases.get("x")).toEqual(state.leases.get("x"));
    expect(hashState(restored)).toBe(hashState(state));
    expect(hashState(build(3e12))).not.toBe(hashState(state));
  });
});
