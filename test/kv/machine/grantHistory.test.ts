import { getLease, grantHistoryOf } from "@quorate/kv/machine";
import { type CommandResult, maxIdleLeases, maxPastGrants, maxPastGrantsPerName } from "@quorate/protocol";
import { beforeEach, describe, expect, it } from "vitest";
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

describe("the grant history", () => {
  function lose(client: TestSession, name: string, term: number): CommandResult {
    return client.run({ kind: "loseLease", lease: { name, term } });
  }

  function past(name: string): readonly unknown[] {
    return grantHistoryOf(log.state, name).map(({ session, term, toRevision, end }) => [
      session,
      term,
      toRevision,
      end,
    ]);
  }

  it("records the holder, term, final revision and end reason", () => {
    a.acquire("x");
    log.run(put("k", "1"));
    b.acquire("x");
    a.release("x", 1);
    b.claim("x", 3);
    log.run({ kind: "breakLease", name: "x", afterMs: 0, force: false });
    due(log, "finish", "x", 3);
    c.acquire("x");
    a.acquire("x");
    b.acquire("x");
    expire(log, c);
    due(log, "passOn", "x", 5);
    expect(past("x")).toEqual([
      [a.id, 1, 2, "released"],
      [b.id, 3, 3, "revoked"],
      [c.id, 4, 4, "expired"],
      [a.id, 5, 5, "unclaimed"],
    ]);
    expect(grantHistoryOf(log.state, "x")[0]?.holder).toBe(`party ${a.id}`);
    expect(past("never")).toEqual([]);
  });

  it("records a reported loss as lost, or as revoked after a break", () => {
    a.acquire("x", { lockDelayMs: 1_000 });
    expect(lose(b, "x", 1)).toEqual({ kind: "leaseNotHeld", term: 1 });
    expect(lose(a, "x", 1)).toEqual({ kind: "leaseDone", term: 1 });
    expect(getLease(log.state, "x").state).toBe("delayed");
    due(log, "endDelay", "x", 1);
    b.acquire("x");
    log.run({ kind: "breakLease", name: "x", afterMs: 0, force: false });
    due(log, "revoke", "x", 2);
    lose(b, "x", 2);
    expect(past("x")).toEqual([
      [a.id, 1, 1, "lost"],
      [b.id, 2, 2, "revoked"],
    ]);
  });

  it("keeps the most recent grants and is evicted with its lease", () => {
    for (let n = 0; n < maxPastGrantsPerName + 3; n += 1) a.release("x", grantedTerm(a.acquire("x")));
    expect(past("x")).toHaveLength(maxPastGrantsPerName);
    expect(past("x")[0]).toEqual([a.id, 4, 4, "released"]);
    expect(log.state.pastGrants).toBe(maxPastGrantsPerName);
    let current = b;
    for (let n = 0; n < maxIdleLeases; n += 1) {
      // Switch sessions before the sequence window fills up.
      if (n % 500 === 0) current = new TestSession(log);
      current.release(`y${n}`, grantedTerm(current.acquire(`y${n}`)));
    }
    expect(past("x")).toEqual([]);
    expect(log.state.pastGrants).toBe(maxIdleLeases);
  });

  it("keeps only the last grant once the store-wide limit is reached", () => {
    for (let n = 0; n < 3; n += 1) a.release("x", grantedTerm(a.acquire("x")));
    log.state.pastGrants = maxPastGrants;
    a.release("x", grantedTerm(a.acquire("x")));
    expect(past("x")).toEqual([[a.id, 4, 4, "released"]]);
    expect(log.state.pastGrants).toBe(maxPastGrants - 2);
  });
});
