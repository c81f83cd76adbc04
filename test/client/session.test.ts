/** Exactly-once writes: sequence numbers, the window, renewals and session expiry. */
import { decodeProposal, type RequestBody } from "@quorate/protocol";
import { afterEach, describe, expect, it } from "vitest";
import { settle } from "../transport/harness.ts";
import { advance, errorFrom, FakeCluster, failed, proposalsOf } from "./fakeCluster.ts";

let nodes: FakeCluster;

afterEach(() => {
  expect(nodes.clock.timers).toBe(0);
});

/** Returns the session origin of a command, if it has one. */
function originOf(body: RequestBody): { session: number; sequence: number; ackedBelow: number } | undefined {
  if (body.kind !== "execute") return undefined;
  const decoded = decodeProposal(body.proposal);
  if (decoded.kind === "malformed" || decoded.proposal.origin.kind === "anonymous") return undefined;
  return decoded.proposal.origin;
}

function endAllSessions(): void {
  nodes.store.sessions.clear();
}

describe("a session", () => {
  it("is opened once by the first writes, and not by reads", async () => {
    nodes = await FakeCluster.start(1);
    await using cluster = nodes.connect();
    await cluster.kv.get("n");
    expect(nodes.store.sessions.size).toBe(0);
    await Promise.all([1, 2, 3].map((n) => cluster.kv.put(`key/${n}`, n)));
    expect(nodes.node("a").commands("openSession")).toBe(1);
    expect(nodes.store.sessions.size).toBe(1);
  });

  it("is renewed through the leader four times per TTL", async () => {
    nodes = await FakeCluster.start(3);
    await using cluster = nodes.connect({ sessionTtlMs: 8_000 });
    await cluster.kv.put("n", 1);
    await nodes.clock.pass(8_100);
    expect(nodes.node("a").received.filter((body) => body.kind === "keepAlive")).toHaveLength(4);
    nodes.elect("b");
    await nodes.clock.pass(8_000);
    expect(
      nodes.node("b").received.filter((body) => body.kind === "keepAlive").length,
    ).toBeGreaterThanOrEqual(4);
  });

  it("acknowledges responses so that the server can discard them", async () => {
    nodes = await FakeCluster.start(1);
    await using cluster = nodes.connect();
    for (let n = 0; n < 50; n += 1) await cluster.kv.put("n", n);
    const [session] = nodes.store.sessions.values();
    expect(session?.responses.size).toBeLessThanOrEqual(1);
    expect(session?.ackedBelow).toBe(50);
  });

  it("acknowledges a large response with one extra command when it becomes idle", async () => {
    nodes = await FakeCluster.start(1);
    await using cluster = nodes.connect();
    await cluster.kv.put("large", new Uint8Array(100_000));
    await cluster.kv.txn({ then: [{ get: "large" }] });
    expect(nodes.store.responseBytes).toBeGreaterThan(100_000);
    await nodes.clock.pass(15_000);
    expect(nodes.store.responseBytes).toBe(64);
    expect(nodes.node("a").commands("transaction")).toBe(2);
  });

  it("retries with the same sequence number while the server has no space for the response", async () => {
    nodes = await FakeCluster.start(1);
    await using cluster = nodes.connect();
    let refusals = 0;
    nodes.node("a").handler = ({ body }, respond) => {
      if (originOf(body) === undefined || refusals === 3) return respond();
      refusals += 1;
      return { kind: "executed", result: { kind: "responsesFull" } };
    };
    const { revision } = await advance(nodes.clock, 5_000, cluster.kv.put("n", 1));
    expect([revision, refusals]).toEqual([1, 3]);
    expect(new Set(nodes.node("a").received.map((body) => originOf(body)?.sequence))).toEqual(
      new Set([undefined, 1]),
    );
    refusals = -1_000;
    const error = await errorFrom(advance(nodes.clock, 9_000, cluster.kv.put("n", 2, { timeoutMs: 3_000 })));
    expect(error).toMatchObject({ code: "TIMED_OUT", outcome: "none" });
    expect(error.message).toContain("no space to store the response");
    refusals = 3;
  });

  it("reports outcome unknown if an attempt before a full response buffer got no response", async () => {
    nodes = await FakeCluster.start(1);
    await using cluster = nodes.connect();
    let attempts = 0;
    nodes.node("a").handler = ({ body }, respond) => {
      if (originOf(body) === undefined) return respond();
      attempts += 1;
      if (attempts === 1) return "hang up";
      if (attempts === 2) return { kind: "executed", result: { kind: "responsesFull" } };
      return attempts === 3 ? failed("PROTOCOL_MISMATCH") : respond();
    };
    const error = await errorFrom(advance(nodes.clock, 3_000, cluster.kv.put("n", 1)));
    expect(error).toMatchObject({ code: "PROTOCOL_MISMATCH", outcome: "unknown" });
  });

  it("keeps at most 1,024 writes in flight and queues the rest", async () => {
    nodes = await FakeCluster.start(1);
    await using cluster = nodes.connect();
    await cluster.kv.put("n", 0);
    const held: Uint8Array[] = [];
    nodes.node("a").handler = (request, respond) => {
      if (request.body.kind !== "execute") return respond();
      held.push(...proposalsOf(request.body));
      return "silence";
    };
    const first = Array.from({ length: 1_024 }, (_, n) =>
      errorFrom(cluster.kv.put(`key/${n}`, n, { timeoutMs: 500 })),
    );
    const behind = Promise.all(Array.from({ length: 500 }, (_, n) => cluster.kv.put(`behind/${n}`, n)));
    await settle();
    expect(held).toHaveLength(1_024);
    nodes.node("a").handler = (_request, respond) => respond();
    await advance(nodes.clock, 600, behind);
    for (const error of await Promise.all(first)) {
      expect(error).toMatchObject({ code: "TIMED_OUT", outcome: "unknown" });
    }
  });

  it("sends queued writes as responses arrive", async () => {
    nodes = await FakeCluster.start(1);
    await using cluster = nodes.connect();
    await Promise.all(Array.from({ length: 3_000 }, (_, n) => cluster.kv.put(`key/${n}`, n)));
    expect((await cluster.kv.list({ prefix: "key/" }, { limit: 10_000 })).entries).toHaveLength(3_000);
  });

  it("rejects writes if the queue is full", async () => {
    nodes = await FakeCluster.start(1);
    const cluster = nodes.connect();
    await cluster.kv.put("n", 0);
    nodes.node("a").handler = () => "silence";
    const writes = Array.from({ length: 1_024 + 8_192 + 3 }, (_, n) =>
      errorFrom(cluster.kv.put(`key/${n}`, n)),
    );
    await settle();
    const refused = await Promise.all(writes.slice(-3));
    for (const error of refused) expect(error).toMatchObject({ code: "OVERLOADED", outcome: "none" });
    await advance(nodes.clock, 2_000, cluster.close());
    await Promise.all(writes);
  });
});

describe("when the session has ended", () => {
  it("a write that may have run has outcome unknown and is not resent in another session", async () => {
    nodes = await FakeCluster.start(2);
    await using cluster = nodes.connect();
    await cluster.kv.put("n", 0);
    nodes.node("a").handler = (request, respond) => {
      if (request.body.kind !== "execute") return respond();
      respond();
      endAllSessions();
      nodes.elect("b");
      return "hang up";
    };
    const error = await errorFrom(advance(nodes.clock, 1_000, cluster.kv.put("n", 1)));
    expect(error).toMatchObject({ code: "SESSION_ENDED", outcome: "unknown" });
    expect(nodes.node("b").commands("put")).toBe(1);
    expect(nodes.node("b").commands("openSession")).toBe(0);
    nodes.node("a").handler = (_request, respond) => respond();
    await cluster.kv.put("n", 2);
    expect(nodes.node("b").commands("openSession")).toBe(1);
  });

  it("a write that definitely did not run is retried in a new session", async () => {
    nodes = await FakeCluster.start(1);
    await using cluster = nodes.connect();
    await cluster.kv.put("n", 0);
    endAllSessions();
    await Promise.all([1, 2, 3].map((n) => cluster.kv.put(`key/${n}`, n)));
    expect(nodes.node("a").commands("openSession")).toBe(2);
    expect((await cluster.kv.list({ prefix: "key/" })).entries.map((entry) => entry.version)).toEqual([
      1, 1, 1,
    ]);
  });

  it("a renewal detects it, and the next write opens a new session", async () => {
    nodes = await FakeCluster.start(1);
    await using cluster = nodes.connect({ sessionTtlMs: 4_000 });
    await cluster.kv.put("n", 0);
    endAllSessions();
    await nodes.clock.pass(1_100);
    await cluster.kv.put("n", 1);
    const origins = nodes
      .node("a")
      .received.map(originOf)
      .filter((origin) => origin !== undefined);
    expect(origins.map((origin) => origin.sequence)).toEqual([1, 1]);
    expect(new Set(origins.map((origin) => origin.session)).size).toBe(2);
  });
});

it("reports a denied release at once, and keeps trying", async () => {
  nodes = await FakeCluster.start(1);
  await using cluster = nodes.connect();
  const lease = await advance(nodes.clock, 100, cluster.lease.acquire("x"));
  nodes.node("a").handler = ({ body }, respond) =>
    body.kind === "execute" ? failed("PERMISSION_DENIED") : respond();
  const error = await advance(nodes.clock, 11_000, errorFrom(lease.release({ timeoutMs: 10_000 })));
  nodes.node("a").handler = (_request, respond) => respond();
  await nodes.clock.pass(2_000);
  expect([error.code, nodes.store.leases.get("x")?.grants]).toEqual(["PERMISSION_DENIED", []]);
});

describe("close", () => {
  it("ends the session on the server", async () => {
    nodes = await FakeCluster.start(1);
    const cluster = nodes.connect();
    await cluster.kv.put("n", 0);
    await cluster.close();
    expect(nodes.store.sessions.size).toBe(0);
  });

  it("cancels a session that is still opening", async () => {
    nodes = await FakeCluster.start(1);
    const cluster = nodes.connect();
    nodes.node("a").handler = (request, respond) => (request.body.kind === "execute" ? "silence" : respond());
    const put = errorFrom(cluster.kv.put("n", 0));
    await settle();
    await cluster.close();
    expect(await put).toMatchObject({ code: "CLOSED", outcome: "none" });
  });
});
