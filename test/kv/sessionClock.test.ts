/** Runs the session expirer in virtual time on a fake Raft node. */
import type { MachineHost, SessionClock, Verdict } from "@quorate/kv/internal";
import { isAlive } from "@quorate/kv/machine";
import { asTerm, QuorateError, type ReadPoint } from "@quorate/raft";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import type { ManyTimers } from "../client/manyTimers.ts";
import { settle } from "../transport/world.ts";
import { type FakeRaftNode, Gate } from "./fakeRaftNode.ts";
import { heartbeatMs, SessionScene, ttlMs } from "./sessionScene.ts";

let scene: SessionScene;
let clock: ManyTimers;
let host: MachineHost;
let node: FakeRaftNode;
let sessionClock: SessionClock;

beforeEach(async () => {
  scene = new SessionScene();
  ({ clock, host, node } = scene);
  sessionClock = scene.start();
  await settle();
});

afterEach(() => {
  sessionClock.stop();
  expect(clock.timers).toBe(0);
  expect(node.listeners).toBe(0);
});

/** Registers a keep-alive and returns a function that completes its quorum check. */
function arrival(session: number): (point: ReadPoint | undefined) => Promise<Verdict> {
  let answer: (verdict: Verdict) => void = () => {};
  const judge = sessionClock.keepAlive(session, (verdict) => answer(verdict));
  return (point) =>
    new Promise((resolve) => {
      answer = resolve;
      judge(point);
    });
}

async function keepAlive(session: number): Promise<Verdict> {
  const judge = arrival(session);
  return judge(await node.readIndex());
}

function silence(session: number): number {
  return host.store.sessions.get(session)?.silentMs ?? 0;
}

describe("an idle session", () => {
  it("expires one TTL after it was opened, and not before", async () => {
    const session = scene.open();
    await clock.pass(ttlMs - 1);
    expect(isAlive(host.store, session)).toBe(true);
    await clock.pass(2 * heartbeatMs);
    expect(isAlive(host.store, session)).toBe(false);
    expect(scene.expiries()).toEqual([session]);
  });

  it("expires one TTL after its last confirmed keep-alive arrived", async () => {
    const session = scene.open();
    await clock.pass(3_000);
    expect(await keepAlive(session)).toBe("alive");
    await clock.pass(ttlMs - 1);
    expect(isAlive(host.store, session)).toBe(true);
    await clock.pass(2 * heartbeatMs);
    expect(isAlive(host.store, session)).toBe(false);
    expect(await keepAlive(session)).toBe("ended");
  });

  it("does not expire while a keep-alive waits for its quorum check", async () => {
    const session = scene.open();
    await clock.pass(ttlMs - 10);
    const judge = arrival(session);
    await clock.pass(500);
    expect(isAlive(host.store, session)).toBe(true);
    expect(await judge(await node.readIndex())).toBe("alive");
    await clock.pass(ttlMs - 600);
    expect(isAlive(host.store, session)).toBe(true);
    await clock.pass(500);
    expect(isAlive(host.store, session)).toBe(false);
  });

  it("is not renewed by a keep-alive whose quorum check fails", async () => {
    const session = scene.open();
    await clock.pass(ttlMs - 10);
    expect(await arrival(session)(undefined)).toBe("notNow");
    await clock.pass(200);
    expect(isAlive(host.store, session)).toBe(false);
  });
});

describe("once an expiry is proposed", () => {
  it("keep-alives are confirmed only for other sessions", async () => {
    const [silent, other] = [scene.open(), scene.open()];
    await clock.pass(3_000);
    await keepAlive(other);
    const gate = new Gate();
    scene.onExpiry(() => gate.promise);
    await clock.pass(1_200);
    expect(scene.expiries()).toEqual([silent]);
    expect(isAlive(host.store, silent)).toBe(true);
    expect(await keepAlive(silent)).toBe("notNow");
    expect(await keepAlive(other)).toBe("alive");
    gate.open();
    await settle();
    expect(await keepAlive(silent)).toBe("ended");
  });

  it("a keep-alive with a successful quorum check is still not confirmed", async () => {
    const session = scene.open();
    const gate = new Gate();
    scene.onExpiry(() => gate.promise);
    await clock.pass(ttlMs + 100);
    const judge = arrival(session);
    expect(await judge(await node.readIndex())).toBe("notNow");
    gate.open();
  });
});

describe("a failed expiry", () => {
  it("is proposed again", async () => {
    const session = scene.open();
    let failures = 2;
    scene.onExpiry(() => {
      if (failures === 0) return undefined;
      failures -= 1;
      return Promise.reject(new QuorateError("OVERLOADED", "Too much.", { retryable: true }));
    });
    await clock.pass(ttlMs + 1_000);
    expect(scene.expiries()).toEqual([session, session, session]);
    expect(isAlive(host.store, session)).toBe(false);
  });
});

describe("an expiry that comes after a renewal in the log", () => {
  it("has no effect, and the session gets a full TTL", async () => {
    const session = scene.open();
    scene.onExpiry(() => {
      if (scene.expiries().length === 1) scene.commit({ kind: "renewSessions", sessions: [session] });
      return undefined;
    });
    await clock.pass(ttlMs + 500);
    expect(scene.expiries()).toEqual([session]);
    expect(isAlive(host.store, session)).toBe(true);
    await clock.pass(ttlMs - 1_000);
    expect(isAlive(host.store, session)).toBe(true);
    await clock.pass(1_000);
    expect(isAlive(host.store, session)).toBe(false);
  });
});

describe("a leader change", () => {
  it("gives every session a full TTL from the start of the new term", async () => {
    const session = scene.open();
    await clock.pass(1_000);
    node.turnTo(2, false);
    await clock.pass(300);
    node.turnTo(3, true);
    await clock.pass(ttlMs - 10);
    expect(isAlive(host.store, session)).toBe(true);
    await clock.pass(200);
    expect(isAlive(host.store, session)).toBe(false);
  });

  it("clears the old leader's state and stops its expiries and confirmations", async () => {
    const session = scene.open();
    node.turnTo(2, false);
    expect(sessionClock.isInOffice).toBe(false);
    expect(sessionClock.tracked).toBe(0);
    expect(clock.timers).toBe(0);
    expect(await keepAlive(session)).toBe("notLeader");
    await clock.pass(3 * ttlMs);
    expect(scene.expiries()).toEqual([]);
  });

  it("invalidates a keep-alive that arrived in the previous term", async () => {
    const session = scene.open();
    const judge = arrival(session);
    const point = await node.readIndex();
    node.turnTo(2, true);
    await settle();
    expect(await judge(point)).toBe("notLeader");
    expect(await judge(await node.readIndex())).toBe("notLeader");
  });

  it("is also detected from the read point", async () => {
    const judge = arrival(scene.open());
    const point = await node.readIndex();
    expect(await judge({ ...point, term: asTerm(point.term + 1) })).toBe("notLeader");
    const follower = arrival(scene.open());
    expect(await follower({ ...point, asLeader: false })).toBe("notLeader");
  });

  it("voids an expiry that is appended in the next term", async () => {
    const session = scene.open();
    const gate = new Gate();
    scene.onExpiry(() => gate.promise);
    await clock.pass(ttlMs + 100);
    expect(scene.expiries()).toEqual([session]);
    node.turnTo(2, true);
    node.commit(node.proposed.at(-1) as Uint8Array);
    expect(isAlive(host.store, session)).toBe(true);
    gate.fail(new QuorateError("PROPOSAL_LOST", "Lost.", { outcome: "unknown" }));
    await settle();
    expect(await keepAlive(session)).toBe("alive");
  });
});

describe("a leader that was paused", () => {
  it("confirms leadership and reads pending keep-alives before it expires sessions", async () => {
    const session = scene.open();
    await clock.pass(100);
    const readsBefore = node.reads;
    clock.stall(60_000);
    // The keep-alives that waited in the sockets are read in the next poll phase.
    const judge = arrival(session);
    expect(await judge(await node.readIndex())).toBe("alive");
    await clock.pass(1_000);
    expect(isAlive(host.store, session)).toBe(true);
    expect(node.reads).toBeGreaterThan(readsBefore);
  });

  it("expires no session if it was deposed", async () => {
    const session = scene.open();
    await clock.pass(100);
    node.onRead = () => Promise.reject(new QuorateError("NOT_LEADER", "Deposed.", { retryable: true }));
    clock.stall(60_000);
    await clock.pass(500);
    expect(scene.expiries()).toEqual([]);
    node.turnTo(2, false);
    await clock.pass(1_000);
    expect(isAlive(host.store, session)).toBe(true);
  });

  it("repeats the confirmation if it pauses again before the sweep", async () => {
    const session = scene.open();
    await clock.pass(ttlMs + 10);
    clock.stall(1_000);
    await settle();
    expect(scene.expiries()).toEqual([]);
    await clock.pass(100);
    expect(scene.expiries()).toEqual([session]);
  });
});

describe("an idle time checkpoint", () => {
  it("is written after each 0.4 TTL of idle time", async () => {
    const session = scene.open();
    await clock.pass(1_500);
    expect(silence(session)).toBe(0);
    await clock.pass(200);
    expect(silence(session)).toBe(1_600 + heartbeatMs);
    await clock.pass(1_800);
    expect(silence(session)).toBe(3_200 + 2 * heartbeatMs);
    await clock.pass(700);
    expect(isAlive(host.store, session)).toBe(false);
  });

  it("is not written for a session that renews on time", async () => {
    const session = scene.open();
    for (let n = 0; n < 20; n += 1) {
      await clock.pass(ttlMs / 4);
      expect(await keepAlive(session)).toBe("alive");
    }
    expect(node.proposed).toEqual([]);
  });

  it("is cleared by a logged renewal, which is confirmed only when applied", async () => {
    const session = scene.open();
    await clock.pass(2_000);
    const gate = new Gate();
    node.onPropose = () => gate.promise;
    const answered: Verdict[] = [];
    void keepAlive(session).then((verdict) => answered.push(verdict));
    await settle();
    expect(answered).toEqual([]);
    gate.open();
    await settle();
    expect(answered).toEqual(["alive"]);
    expect(silence(session)).toBe(0);
    node.onPropose = () => undefined;
    await clock.pass(1_000);
    const proposed = node.proposed.length;
    expect(await keepAlive(session)).toBe("alive");
    expect(node.proposed).toHaveLength(proposed);
  });

  it("forces renewals through the log as soon as it is proposed", async () => {
    const session = scene.open();
    const gate = new Gate();
    node.onPropose = () => gate.promise;
    await clock.pass(2_000);
    expect(silence(session)).toBe(0);
    const answered: Verdict[] = [];
    void keepAlive(session).then((verdict) => answered.push(verdict));
    await settle();
    expect(answered).toEqual([]);
    gate.fail(new QuorateError("OVERLOADED", "Too much.", { retryable: true }));
    await settle();
    expect(answered).toEqual(["notNow"]);
  });

  it("accumulates across leaders", async () => {
    const session = scene.open();
    await clock.pass(2_000);
    node.turnTo(2, true);
    await settle();
    await clock.pass(1_900);
    expect(isAlive(host.store, session)).toBe(true);
    const remainingMs = ttlMs - silence(session);
    expect(remainingMs).toBeGreaterThanOrEqual(100);
    expect(remainingMs).toBeLessThan(900);
    node.turnTo(3, true);
    await clock.pass(remainingMs - 1);
    expect(isAlive(host.store, session)).toBe(true);
    await clock.pass(200);
    expect(isAlive(host.store, session)).toBe(false);
  });

  it("does not affect the next leader after a logged renewal", async () => {
    const session = scene.open();
    await clock.pass(2_000);
    expect(await keepAlive(session)).toBe("alive");
    node.turnTo(2, true);
    await clock.pass(ttlMs - 10);
    expect(isAlive(host.store, session)).toBe(true);
  });
});

describe("idle time after a leader change", () => {
  it("is not logged early if the previous term was long", async () => {
    await clock.pass(ttlMs);
    scene.open();
    node.turnTo(2, true);
    await clock.pass(ttlMs / 4);
    expect(node.proposed).toEqual([]);
  });

  it("is logged early after a short term and an outage, until the session is renewed", async () => {
    const session = scene.open();
    node.turnTo(2, false);
    await clock.pass(3 * ttlMs);
    node.turnTo(3, true);
    await clock.pass(500);
    expect(silence(session)).toBeGreaterThan(350);
    expect(silence(session)).toBeLessThanOrEqual(500);
    expect(await keepAlive(session)).toBe("alive");
    await clock.pass(ttlMs / 4);
    expect(silence(session)).toBe(0);
  });
});

describe("closed sessions", () => {
  it("are removed from the tracker", async () => {
    for (let n = 0; n < 5_000; n += 1) {
      const session = scene.open();
      scene.commit({ kind: "closeSession", session });
      expect(sessionClock.tracked).toBeLessThan(100);
    }
    await clock.pass(ttlMs + 100);
    expect(sessionClock.tracked).toBe(0);
  });
});
