/** Campaigns and acquires survive transient rejections and expired sessions. */
import { decodeProposal, encodeProposal, type RequestBody } from "@quorate/protocol";
import { afterEach, describe, expect, it } from "vitest";
import { advance, errorFrom, FakeCluster } from "../client/fakeCluster.ts";
import { resigning } from "../harness/simulated/leases.ts";
import { expectWarnings } from "../harness/warnings.ts";

let nodes: FakeCluster;

afterEach(() => {
  expect(nodes.clock.timers).toBe(0);
});

function commandOf(body: RequestBody): string | undefined {
  if (body.kind !== "execute") return undefined;
  const decoded = decodeProposal(body.proposal);
  return decoded.kind === "malformed" ? undefined : decoded.proposal.command.kind;
}

/** Expires a session as the leader would after its TTL. */
function expire(session: number): void {
  const command = { kind: "expireSession", session, term: nodes.term } as const;
  nodes.apply(encodeProposal({ origin: { kind: "anonymous" }, command }));
}

function newestSession(): number {
  return Math.max(...nodes.store.sessions.keys());
}

describe("a candidate", () => {
  it("campaigns again if its session ends while its claim is in flight", async () => {
    nodes = await FakeCluster.start(2);
    await using a = nodes.connect();
    await using b = nodes.connect();
    const held = await a.lease.acquire("x");
    let claims = 0;
    nodes.node("a").handler = ({ body }, respond) => {
      if (commandOf(body) !== "claimLease") return respond();
      claims += 1;
      respond();
      expire(newestSession());
      nodes.elect("b");
      return "hang up";
    };
    const terms: number[] = [];
    const led = b.election("x").lead(
      resigning((lease) => {
        terms.push(lease.term);
        return "done";
      }),
    );
    await advance(nodes.clock, 100, Promise.resolve());
    await held.release();
    expect(await advance(nodes.clock, 15_000, led)).toBe("done");
    expect(claims).toBe(1);
    expect(terms[0]).toBeGreaterThan(held.term + 1);
  });

  it("retries transient rejections with backoff", async () => {
    // The fake cluster also rejects the request with which a waiting recipe checks for a quorum.
    expectWarnings(/"x" cannot work: 10,000 wait for the lease/, /"x" cannot work: Failed with MEMBERSHIP/);
    nodes = await FakeCluster.start(1);
    await using cluster = nodes.connect();
    let refusals = 0;
    nodes.node("a").handler = ({ body }, respond) => {
      if (commandOf(body) !== "acquireLease" || refusals >= 1_000) return respond();
      refusals += 1;
      return {
        kind: "executed",
        result: { kind: "refused", reason: "10,000 wait for the lease, its limit." },
      };
    };
    const led = cluster.election("x").lead(resigning(() => "done"));
    await advance(nodes.clock, 10_000, Promise.resolve());
    expect(refusals).toBeGreaterThan(5);
    expect(refusals).toBeLessThan(50);
    refusals = 1_000;
    expect(await advance(nodes.clock, 2_000, led)).toBe("done");
  });

  it("aborts immediately, even during backoff", async () => {
    expectWarnings(/"x" cannot work: 10,000 wait for the lease/);
    nodes = await FakeCluster.start(1);
    await using cluster = nodes.connect();
    nodes.node("a").handler = ({ body }, respond) =>
      commandOf(body) === "acquireLease"
        ? { kind: "executed", result: { kind: "refused", reason: "10,000 wait for the lease, its limit." } }
        : respond();
    const stop = new AbortController();
    const led = cluster.election("x").lead(() => "done", { signal: stop.signal });
    const refused = expect(led).rejects.toMatchObject({ code: "ABORTED" });
    await advance(nodes.clock, 5_000, Promise.resolve());
    stop.abort();
    await refused;
  });
});

describe("a leader", () => {
  it("gets the reason expired from proclaim() if its session has ended", async () => {
    nodes = await FakeCluster.start(1);
    await using cluster = nodes.connect();
    const lease = await cluster.election("x").campaign();
    nodes.node("a").handler = ({ body }, respond) => {
      if (commandOf(body) === "updateLease") expire(newestSession());
      return respond();
    };
    const proclaimed = lease.proclaim("late");
    await expect(advance(nodes.clock, 100, proclaimed)).rejects.toMatchObject({
      code: "LEASE_LOST",
      reason: "expired",
    });
  });
});

describe("an acquire that times out", () => {
  it("is cancelled in the background", async () => {
    nodes = await FakeCluster.start(1);
    await using cluster = nodes.connect();
    await cluster.kv.put("n", 1);
    nodes.node("a").handler = ({ body }, respond) => {
      const response = respond();
      return commandOf(body) === "acquireLease" ? "silence" : response;
    };
    const received = errorFrom(advance(nodes.clock, 500, cluster.lease.acquire("x", { timeoutMs: 100 })));
    expect(await received).toMatchObject({
      code: "TIMED_OUT",
      outcome: "unknown",
    });
    await nodes.clock.pass(100);
    expect(await cluster.lease.get("x")).toBeUndefined();
    expect(await cluster.lease.history("x")).toHaveLength(1);
  });
});

describe("an acquire with an infinite TTL", () => {
  it("retries if the shared session ends while it opens the dedicated session", async () => {
    nodes = await FakeCluster.start(2);
    await using cluster = nodes.connect();
    await cluster.kv.put("n", 1);
    const writes = newestSession();
    nodes.node("a").handler = ({ body }, respond) => {
      if (commandOf(body) !== "openSession") return respond();
      respond();
      expire(writes);
      nodes.elect("b");
      return "hang up";
    };
    const acquired = cluster.lease.acquire("x", { ttlMs: Infinity });
    const lease = await advance(nodes.clock, 2_000, acquired);
    expect(lease.check().remainingMs).toBe(Infinity);
    await lease.release();
  });
});
