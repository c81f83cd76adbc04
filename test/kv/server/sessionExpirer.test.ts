/** Runs the session expirer in virtual time on a fake Raft node. */

import { QuorateError } from "@quorate/base";
import type { MachineHost } from "@quorate/kv";
import { isAlive } from "@quorate/kv/machine";
import { asTerm, type ReadPoint } from "@quorate/raft";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import type { Leadership } from "../../../packages/kv/src/server/tasks/leadership.ts";
import type { KeepAliveResult } from "../../../packages/kv/src/server/tasks/sessionTracker.ts";
import type { VirtualClock } from "../../harness/virtualClock.ts";
import { settle } from "../../transport/harness.ts";
import { type FakeRaftNode, Gate } from "../harness/fakeRaftNode.ts";
import { heartbeatMs, SessionFixture, ttlMs } from "../harness/sessionFixture.ts";

let fixture: SessionFixture;
let clock: VirtualClock;
let host: MachineHost;
let node: FakeRaftNode;
let leadership: Leadership;

beforeEach(async () => {
  fixture = new SessionFixture();
  ({ clock, host, node } = fixture);
  leadership = fixture.start();
  await settle();
});

afterEach(() => {
  leadership.stop();
  expect(clock.timers).toBe(0);
  expect(node.listeners).toBe(0);
});

/** Registers a keep-alive and returns a function that completes its quorum check. */
function arrival(session: number): (point: ReadPoint | undefined) => Promise<KeepAliveResult> {
  let answer: (result: KeepAliveResult) => void = () => {};
  const decide = leadership.current!.sessionExpirer.keepAlive(session, (result) => answer(result));
  return (point) =>
    new Promise((resolve) => {
      answer = resolve;
      decide(point);
    });
}

async function keepAlive(session: number): Promise<KeepAliveResult> {
  const decide = arrival(session);
  return decide(await node.readIndex());
}

function idleMsOf(session: number): number {
  return host.store.sessions.get(session)?.idleMs ?? 0;
}

describe("an idle session", () => {
  it("expires one TTL after it was opened, and not before", async () => {
    const session = fixture.open();
    await clock.pass(ttlMs - 1);
    expect(isAlive(host.store, session)).toBe(true);
    await clock.pass(2 * heartbeatMs);
    expect(isAlive(host.store, session)).toBe(false);
    expect(fixture.expiries()).toEqual([session]);
  });

  it("expires one TTL after its last confirmed keep-alive arrived", async () => {
    const session = fixture.open();
    await clock.pass(3_000);
    expect(await keepAlive(session)).toBe("alive");
    await clock.pass(ttlMs - 1);
    expect(isAlive(host.store, session)).toBe(true);
    await clock.pass(2 * heartbeatMs);
    expect(isAlive(host.store, session)).toBe(false);
    expect(await keepAlive(session)).toBe("ended");
  });

  it("does not expire while a keep-alive waits for its quorum check", async () => {
    const session = fixture.open();
    await clock.pass(ttlMs - 10);
    const decide = arrival(session);
    await clock.pass(500);
    expect(isAlive(host.store, session)).toBe(true);
    expect(await decide(await node.readIndex())).toBe("alive");
    await clock.pass(ttlMs - 600);
    expect(isAlive(host.store, session)).toBe(true);
    await clock.pass(500);
    expect(isAlive(host.store, session)).toBe(false);
  });

  it("is not renewed by a keep-alive whose quorum check fails", async () => {
    const session = fixture.open();
    await clock.pass(ttlMs - 10);
    expect(await arrival(session)(undefined)).toBe("notNow");
    await clock.pass(200);
    expect(isAlive(host.store, session)).toBe(false);
  });
});

describe("once an expiry is proposed", () => {
  it("keep-alives are confirmed only for other sessions", async () => {
    const idle = fixture.open();
    const other = fixture.open();
    await clock.pass(3_000);
    await keepAlive(other);
    const gate = new Gate();
    fixture.onExpiry(() => gate.promise);
    await clock.pass(1_200);
    expect(fixture.expiries()).toEqual([idle]);
    expect(isAlive(host.store, idle)).toBe(true);
    expect(await keepAlive(idle)).toBe("notNow");
    expect(await keepAlive(other)).toBe("alive");
    gate.open();
    await settle();
    expect(await keepAlive(idle)).toBe("ended");
  });

  it("a keep-alive with a successful quorum check is still not confirmed", async () => {
    const session = fixture.open();
    const gate = new Gate();
    fixture.onExpiry(() => gate.promise);
    await clock.pass(ttlMs + 100);
    const decide = arrival(session);
    expect(await decide(await node.readIndex())).toBe("notNow");
    gate.open();
  });
});

describe("a failed expiry", () => {
  it("is proposed again", async () => {
    const session = fixture.open();
    let failures = 2;
    fixture.onExpiry(() => {
      if (failures === 0) return undefined;
      failures -= 1;
      return Promise.reject(new QuorateError("OVERLOADED", "Too much.", { retryable: true }));
    });
    await clock.pass(ttlMs + 1_000);
    expect(fixture.expiries()).toEqual([session, session, session]);
    expect(isAlive(host.store, session)).toBe(false);
  });
});

describe("an expiry that comes after a renewal in the log", () => {
  it("has no effect, and the session gets a full TTL", async () => {
    const session = fixture.open();
    fixture.onExpiry(() => {
      if (fixture.expiries().length === 1) fixture.commit({ kind: "renewSessions", sessions: [session] });
      return undefined;
    });
    await clock.pass(ttlMs + 500);
    expect(fixture.expiries()).toEqual([session]);
    expect(isAlive(host.store, session)).toBe(true);
    await clock.pass(ttlMs - 1_000);
    expect(isAlive(host.store, session)).toBe(true);
    await clock.pass(1_000);
    expect(isAlive(host.store, session)).toBe(false);
  });
});

describe("a leader change", () => {
  it("gives every session a full TTL from the start of the new term", async () => {
    const session = fixture.open();
    await clock.pass(1_000);
    node.startTerm(2, false);
    await clock.pass(300);
    node.startTerm(3, true);
    await clock.pass(ttlMs - 10);
    expect(isAlive(host.store, session)).toBe(true);
    await clock.pass(200);
    expect(isAlive(host.store, session)).toBe(false);
  });

  it("clears the old leader's state and stops its expiries and confirmations", async () => {
    const session = fixture.open();
    const decide = arrival(session);
    const point = await node.readIndex();
    node.startTerm(2, false);
    expect(leadership.current).toBeUndefined();
    expect(clock.timers).toBe(0);
    expect(await decide(point)).toBe("notLeader");
    await clock.pass(3 * ttlMs);
    expect(fixture.expiries()).toEqual([]);
  });

  it("invalidates a keep-alive that arrived in the previous term", async () => {
    const session = fixture.open();
    const decide = arrival(session);
    const point = await node.readIndex();
    node.startTerm(2, true);
    await settle();
    expect(await decide(point)).toBe("notLeader");
    expect(await decide(await node.readIndex())).toBe("notLeader");
  });

  it("is also detected from the read point", async () => {
    const decide = arrival(fixture.open());
    const point = await node.readIndex();
    expect(await decide({ ...point, term: asTerm(point.term + 1) })).toBe("notLeader");
    const follower = arrival(fixture.open());
    expect(await follower({ ...point, asLeader: false })).toBe("notLeader");
  });

  it("voids an expiry that is appended in the next term", async () => {
    const session = fixture.open();
    const gate = new Gate();
    fixture.onExpiry(() => gate.promise);
    await clock.pass(ttlMs + 100);
    expect(fixture.expiries()).toEqual([session]);
    node.startTerm(2, true);
    node.commit(node.proposed.at(-1) as Uint8Array);
    expect(isAlive(host.store, session)).toBe(true);
    gate.fail(new QuorateError("UNAVAILABLE", "Lost.", { outcome: "unknown" }));
    await settle();
    expect(await keepAlive(session)).toBe("alive");
  });
});

describe("a leader that was paused", () => {
  it("confirms leadership and reads pending keep-alives before it expires sessions", async () => {
    const session = fixture.open();
    await clock.pass(100);
    const readsBefore = node.reads;
    clock.stall(60_000);
    // The keep-alives that waited in the sockets are read in the next poll phase.
    const decide = arrival(session);
    expect(await decide(await node.readIndex())).toBe("alive");
    await clock.pass(1_000);
    expect(isAlive(host.store, session)).toBe(true);
    expect(node.reads).toBeGreaterThan(readsBefore);
  });

  it("expires no session if it was deposed", async () => {
    const session = fixture.open();
    await clock.pass(100);
    node.onRead = () => Promise.reject(new QuorateError("NOT_LEADER", "Deposed.", { retryable: true }));
    clock.stall(60_000);
    await clock.pass(500);
    expect(fixture.expiries()).toEqual([]);
    node.startTerm(2, false);
    await clock.pass(1_000);
    expect(isAlive(host.store, session)).toBe(true);
  });

  it("repeats the confirmation if it pauses again before the sweep", async () => {
    const session = fixture.open();
    await clock.pass(ttlMs + 10);
    clock.stall(1_000);
    await settle();
    expect(fixture.expiries()).toEqual([]);
    await clock.pass(100);
    expect(fixture.expiries()).toEqual([session]);
  });
});

describe("an idle time record", () => {
  it("is written after each 0.4 TTL of idle time", async () => {
    const session = fixture.open();
    await clock.pass(1_500);
    expect(idleMsOf(session)).toBe(0);
    await clock.pass(200);
    expect(idleMsOf(session)).toBe(1_600 + heartbeatMs);
    await clock.pass(1_800);
    expect(idleMsOf(session)).toBe(3_200 + 2 * heartbeatMs);
    await clock.pass(700);
    expect(isAlive(host.store, session)).toBe(false);
  });

  it("is not written for a session that renews on time", async () => {
    const session = fixture.open();
    for (let n = 0; n < 20; n += 1) {
      await clock.pass(ttlMs / 4);
      expect(await keepAlive(session)).toBe("alive");
    }
    expect(node.proposed).toEqual([]);
  });

  it("is cleared by a logged renewal, which is confirmed only when applied", async () => {
    const session = fixture.open();
    await clock.pass(2_000);
    const gate = new Gate();
    node.onPropose = () => gate.promise;
    const answered: KeepAliveResult[] = [];
    void keepAlive(session).then((result) => answered.push(result));
    await settle();
    expect(answered).toEqual([]);
    gate.open();
    await settle();
    expect(answered).toEqual(["alive"]);
    expect(idleMsOf(session)).toBe(0);
    node.onPropose = () => undefined;
    await clock.pass(1_000);
    const proposed = node.proposed.length;
    expect(await keepAlive(session)).toBe("alive");
    expect(node.proposed).toHaveLength(proposed);
  });

  it("forces renewals through the log as soon as it is proposed", async () => {
    const session = fixture.open();
    const gate = new Gate();
    node.onPropose = () => gate.promise;
    await clock.pass(2_000);
    expect(idleMsOf(session)).toBe(0);
    const answered: KeepAliveResult[] = [];
    void keepAlive(session).then((result) => answered.push(result));
    await settle();
    expect(answered).toEqual([]);
    gate.fail(new QuorateError("OVERLOADED", "Too much.", { retryable: true }));
    await settle();
    expect(answered).toEqual(["notNow"]);
  });

  it("accumulates across leaders", async () => {
    const session = fixture.open();
    await clock.pass(2_000);
    node.startTerm(2, true);
    await settle();
    await clock.pass(1_900);
    expect(isAlive(host.store, session)).toBe(true);
    const remainingMs = ttlMs - idleMsOf(session);
    expect(remainingMs).toBeGreaterThanOrEqual(100);
    expect(remainingMs).toBeLessThan(900);
    node.startTerm(3, true);
    await clock.pass(remainingMs - 1);
    expect(isAlive(host.store, session)).toBe(true);
    await clock.pass(200);
    expect(isAlive(host.store, session)).toBe(false);
  });

  it("does not affect the next leader after a logged renewal", async () => {
    const session = fixture.open();
    await clock.pass(2_000);
    expect(await keepAlive(session)).toBe("alive");
    node.startTerm(2, true);
    await clock.pass(ttlMs - 10);
    expect(isAlive(host.store, session)).toBe(true);
  });
});

describe("idle time after a leader change", () => {
  it("is not logged early if the previous term was long", async () => {
    await clock.pass(ttlMs);
    fixture.open();
    node.startTerm(2, true);
    await clock.pass(ttlMs / 4);
    expect(node.proposed).toEqual([]);
  });

  it("is logged early after a short term and an outage, until the session is renewed", async () => {
    const session = fixture.open();
    node.startTerm(2, false);
    await clock.pass(3 * ttlMs);
    node.startTerm(3, true);
    await clock.pass(500);
    expect(idleMsOf(session)).toBeGreaterThan(350);
    expect(idleMsOf(session)).toBeLessThanOrEqual(500);
    expect(await keepAlive(session)).toBe("alive");
    await clock.pass(ttlMs / 4);
    expect(idleMsOf(session)).toBe(0);
  });
});

describe("closed sessions", () => {
  it("are removed from the tracker", async () => {
    for (let n = 0; n < 5_000; n += 1) {
      const session = fixture.open();
      fixture.commit({ kind: "closeSession", session });
      expect(leadership.current!.sessionExpirer.tracked).toBeLessThan(100);
    }
    await clock.pass(ttlMs + 100);
    expect(leadership.current!.sessionExpirer.tracked).toBe(0);
  });
});
