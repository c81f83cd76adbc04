/** Reproduces known bugs of other coordination services and their clients. */

import type { Clock } from "@quorate/base";
import { createMachineHost } from "@quorate/kv";
import { getLease } from "@quorate/kv/machine";
import { encodeProposal, type RequestBody, type SessionLease } from "@quorate/protocol";
import { describe, expect, it } from "vitest";
import { HeldLease, type HeldLeaseParams } from "../../../packages/client/src/lease/lease.ts";
import type { KeepAliveResult } from "../../../packages/kv/src/server/tasks/sessionTracker.ts";
import { virtualClock } from "../../harness/virtualClock.ts";
import { FakeRaftNode } from "../../kv/harness/fakeRaftNode.ts";
import { startLeadership } from "../../kv/harness/sessionFixture.ts";
import { due, expire, TestSession } from "../../kv/machine/harness/leaseFixture.ts";
import { createLog } from "../../kv/machine/harness/log.ts";
import { settle } from "../../transport/harness.ts";
import { advance, errorFrom, FakeCluster, failed } from "../fakeCluster.ts";

const sessionTtlMs = 4_000;
/** The session TTL minus the drift allowance and the safety margin. */
const allowanceMs = 3_720;

function isRenewal({ kind }: RequestBody): boolean {
  return kind === "renew" || kind === "keepAlive";
}

describe("a holder", () => {
  it("kubernetes#23731: loses its lease at its own deadline if renewals keep failing", async () => {
    const nodes = await FakeCluster.start(3);
    await using cluster = nodes.connect({ sessionTtlMs });
    const lease = await advance(nodes.clock, 5_000, cluster.lease.acquire("x"));
    for (const node of nodes.nodes) {
      node.handler = ({ body }, respond) =>
        isRenewal(body) ? failed("OVERLOADED", { retryable: true }) : respond();
    }
    await nodes.clock.pass(allowanceMs);
    expect(lease.signal.aborted).toBe(true);
    expect(lease.status).toBe("lost");
    expect(() => lease.check()).toThrow(/no longer held/);
  });

  it("consul PR 912, etcd#15922: reports jeopardy but keeps its lease after a few failed renewals", async () => {
    const nodes = await FakeCluster.start(3);
    await using cluster = nodes.connect({ sessionTtlMs });
    const lease = await advance(nodes.clock, 5_000, cluster.lease.acquire("x"));
    let jeopardies = 0;
    lease.onJeopardy(() => {
      jeopardies += 1;
    });
    for (const node of nodes.nodes) {
      node.handler = ({ body }, respond) => (isRenewal(body) ? "hang up" : respond());
    }
    await nodes.clock.pass(2_800);
    expect([lease.status, jeopardies]).toEqual(["jeopardy", 1]);
    for (const node of nodes.nodes) node.handler = (_request, respond) => respond();
    await nodes.clock.pass(10_000);
    expect([lease.status, jeopardies]).toEqual(["held", 1]);
    lease.check();
  });

  it("CURATOR-678: retries a failed release until the next waiter gets the lease", async () => {
    const nodes = await FakeCluster.start(3);
    await using a = nodes.connect({ sessionTtlMs });
    await using b = nodes.connect({ sessionTtlMs });
    const lease = await advance(nodes.clock, 5_000, a.lease.acquire("x"));
    const next = b.lease.acquire("x");
    await nodes.clock.pass(500);
    let isFailing = true;
    let failures = 0;
    for (const node of nodes.nodes) {
      node.handler = ({ body }, respond) => {
        if (body.kind !== "execute" || !isFailing) return respond();
        failures += 1;
        return failed("OVERLOADED", { retryable: true });
      };
    }
    const refused = errorFrom(lease.release({ timeoutMs: 1_000 }));
    expect(() => lease.check()).toThrow(/no longer held/);
    await nodes.clock.pass(20_000);
    expect(await refused).toMatchObject({ code: "TIMED_OUT" });
    expect([failures > 10, getLease(nodes.store, "x").term]).toEqual([true, lease.term]);
    isFailing = false;
    const taken = await advance(nodes.clock, 20_000, next);
    expect(taken.term).toBeGreaterThan(lease.term);
  });
});

describe("a waiter", () => {
  it("etcd#11456, #19597: is rejected and skipped if its session ends", async () => {
    const nodes = await FakeCluster.start(3);
    await using a = nodes.connect({ sessionTtlMs });
    await using b = nodes.connect({ sessionTtlMs });
    await using c = nodes.connect({ sessionTtlMs });
    const held = await advance(nodes.clock, 5_000, a.lease.acquire("x"));
    const dead = errorFrom(b.lease.acquire("x"));
    await nodes.clock.pass(500);
    const next = c.lease.acquire("x");
    await nodes.clock.pass(500);
    const [, session] = [...nodes.store.sessions.keys()];
    const command = {
      kind: "expireSessions",
      leaderTerm: nodes.term,
      sessions: [{ session: session!, renewals: 0 }],
    } as const;
    nodes.apply(encodeProposal({ origin: { kind: "anonymous" }, command }));
    void held.release();
    const taken = await advance(nodes.clock, 20_000, next);
    expect(await advance(nodes.clock, 20_000, dead)).toMatchObject({ code: "SESSION_ENDED" });
    expect(getLease(nodes.store, "x")).toMatchObject({ term: taken.term, transitions: 2, waiting: 0 });
  });

  it("client-go#1187: never runs its work after it aborts", async () => {
    const nodes = await FakeCluster.start(3);
    await using a = nodes.connect({ sessionTtlMs });
    await using b = nodes.connect({ sessionTtlMs });
    await using c = nodes.connect({ sessionTtlMs });
    const held = await advance(nodes.clock, 5_000, a.lease.acquire("x"));
    const abort = new AbortController();
    let runs = 0;
    const leading = b.election("x").lead(
      () => {
        runs += 1;
      },
      { signal: abort.signal },
    );
    const acquiring = c.lease.acquire("x", { signal: abort.signal });
    const refused = Promise.all([errorFrom(leading), errorFrom(acquiring)]);
    await nodes.clock.pass(1_000);
    expect(getLease(nodes.store, "x").waiting).toBe(2);
    abort.abort();
    const both = await advance(nodes.clock, 5_000, refused);
    expect(both.map(({ code }) => code)).toEqual(["ABORTED", "ABORTED"]);
    await advance(nodes.clock, 5_000, held.release());
    await nodes.clock.pass(2_000);
    expect(runs).toBe(0);
    expect(getLease(nodes.store, "x")).toMatchObject({ state: "free", transitions: 1 });
  });
});

const named: SessionLease = { sequence: 1, term: 1, claimed: true, ending: "none", handover: false };

/** Returns the clock of a blocked process: time advances, but timers never fire. */
function busy(clock: Clock): Clock {
  return { ...clock, after: () => () => {} };
}

function heldOn(clock: Clock): HeldLease {
  const session = {
    options: { clusterId: "c" },
    leave: () => {},
    takeFollowers: () => [],
  } as unknown as HeldLeaseParams["session"];
  return new HeldLease(clock, {
    giveUp: () => {},
    names: ["x"],
    term: 1,
    sequence: 1,
    session,
    allowanceMs,
    progressMs: undefined,
    isManual: false,
    mode: "exclusive",
    downgrade: () => Promise.reject(new Error("This lease is never downgraded.")),
  });
}

describe("the deadline of a holder", () => {
  it("redlock#296: counts from the send time, so a late response does not confirm the lease", () => {
    const clock = virtualClock();
    const lease = heldOn(clock);
    const sentMs = clock.bootMs();
    clock.stall(allowanceMs);
    lease.renewed(sentMs, named);
    expect(lease.isConfirmed).toBe(false);
    clock.stall(1_000);
    const nextMs = clock.bootMs();
    clock.stall(500);
    lease.renewed(nextMs, named);
    expect(lease.check().remainingMs).toBe(allowanceMs - 500);
  });

  it("awslabs PR 116, kubernetes#131867: is not extended by a response after expiry or release", () => {
    const clock = virtualClock();
    const late = heldOn(busy(clock));
    const released = heldOn(busy(clock));
    const sentMs = clock.bootMs();
    for (const lease of [late, released]) lease.renewed(sentMs, named);
    clock.stall(1_000);
    released.markReleased();
    released.renewed(sentMs + 1_000, named);
    expect(() => released.check()).toThrow(/released/);
    clock.stall(allowanceMs);
    late.renewed(sentMs + 2_000, named);
    expect(() => late.check()).toThrow(/no longer held/);
    expect(late.status).toBe("lost");
  });

  it("redlock#253: aborts the signal before it passes", async () => {
    const clock = virtualClock();
    const lease = heldOn(clock);
    const deadlineMs = clock.bootMs() + allowanceMs;
    lease.renewed(clock.bootMs(), named);
    let abortedMs = Infinity;
    lease.signal.addEventListener("abort", () => {
      abortedMs = clock.bootMs();
    });
    await clock.pass(2 * allowanceMs);
    expect(abortedMs).toBeLessThan(deadlineMs);
    expect(abortedMs).toBeGreaterThan(deadlineMs - 100);
  });

  it("nodejs/node#47724: passes during a suspend, with the reason suspended", () => {
    const clock = virtualClock();
    const monotonicMs = clock.nowMs();
    const lease = heldOn(busy({ ...clock, nowMs: () => monotonicMs }));
    lease.renewed(clock.bootMs(), named);
    clock.stall(allowanceMs);
    expect(() => lease.check()).toThrow(expect.objectContaining({ reason: "suspended" }));
  });
});

describe("the state machine", () => {
  it("CURATOR-604, #620, #696: keeps a restarted client's new session separate from its old one", () => {
    const log = createLog();
    const old = new TestSession(log);
    const other = new TestSession(log);
    old.acquire("x");
    other.acquire("y");
    expire(log, old);
    const back = new TestSession(log);
    expect(back.acquire("x")).toEqual({ kind: "leaseGranted", term: 3 });
    expect(old.acquire("y")).toEqual({ kind: "sessionEnded" });
    expect(old.release("x", 3)).toEqual({ kind: "sessionEnded" });
    expect(back.release("x", 1)).toEqual({ kind: "leaseNotHeld", term: 3 });
    due(log, "passOn", "x", 1);
    expect(getLease(log.state, "x")).toMatchObject({ session: back.id, term: 3, state: "held" });
  });
});

describe("a keep-alive", () => {
  it("etcd PR 13932: succeeds if it arrives before its session's opening entry is applied", async () => {
    const clock = virtualClock();
    const host = createMachineHost();
    const node = new FakeRaftNode(host.machine);
    const leadership = startLeadership({ clock, host, node });
    await settle();
    const verdicts: KeepAliveResult[] = [];
    const confirm = leadership.current!.sessionExpirer.keepAlive(1, (verdict) => verdicts.push(verdict));
    const command = { kind: "openSession", ttlMs: sessionTtlMs } as const;
    node.commit(encodeProposal({ origin: { kind: "anonymous" }, command }));
    confirm(await node.readIndex());
    expect(verdicts).toEqual(["alive"]);
    leadership.stop();
  });
});
