/** The `outcome` that a call reports after a lost response, a timeout, an abort or a close. */
import { getEventListeners } from "node:events";
import { afterEach, describe, expect, it } from "vitest";
import { settle } from "../transport/harness.ts";
import { advance, errorFrom, FakeCluster, failed, type Reaction } from "./fakeCluster.ts";

const mayTakeEffect = "may still do so";

let nodes: FakeCluster;

afterEach(async () => {
  expect(nodes.clock.timers).toBe(0);
});

describe("a write whose response is lost", () => {
  it("is executed once, even if it is sent to two leaders", async () => {
    nodes = await FakeCluster.start(3);
    await using cluster = nodes.connect();
    await cluster.kv.put("n", 0);
    nodes.node("a").handler = (request, respond) => {
      if (request.body.kind !== "execute") return respond();
      respond();
      nodes.elect("b");
      return "hang up";
    };
    const { revision } = await advance(nodes.clock, 1_000, cluster.kv.put("n", 1));
    expect(nodes.node("b").commands("put")).toBe(1);
    expect(await cluster.kv.get("n")).toMatchObject({ value: 1, version: 2, modRevision: revision });
  });

  it("is not retried without a session, and has outcome unknown", async () => {
    nodes = await FakeCluster.start(3);
    await using cluster = nodes.connect({ session: false });
    nodes.node("a").handler = (request, respond) => {
      if (request.body.kind !== "execute") return respond();
      nodes.elect("b");
      return "hang up";
    };
    const error = await errorFrom(advance(nodes.clock, 1_000, cluster.kv.put("n", 1)));
    expect(error).toMatchObject({ code: "UNAVAILABLE", outcome: "unknown" });
    expect(nodes.node("b").commands()).toBe(0);
  });

  it("times out with outcome unknown and the status of each endpoint", async () => {
    nodes = await FakeCluster.start(1);
    await using cluster = nodes.connect();
    await cluster.kv.put("n", 0);
    nodes.node("a").handler = (request, respond) => (request.body.kind === "execute" ? "silence" : respond());
    const error = await errorFrom(advance(nodes.clock, 600, cluster.kv.put("n", 1, { timeoutMs: 500 })));
    expect(error).toMatchObject({ code: "TIMED_OUT", outcome: "unknown" });
    expect(error.message).toContain("ws://10.0.0.1:7101: leader in term 1");
    nodes.node("a").handler = (_request, respond) => respond();
  });
});

describe("calls whose deadlines are less than a millisecond apart", () => {
  it("each time out at their own deadline, even if the first call has ended", async () => {
    nodes = await FakeCluster.start(1);
    await using cluster = nodes.connect();
    await cluster.kv.get("n");
    nodes.node("a").handler = ({ body }, respond) => (body.kind === "get" ? "silence" : respond());
    const codes: unknown[] = [];
    const get = (timeoutMs: number, signal?: AbortSignal) =>
      void errorFrom(cluster.kv.get("n", { timeoutMs, signal })).then(({ code }) => codes.push(code));
    const first = new AbortController();
    get(100, first.signal);
    get(100);
    get(100.5);
    first.abort();
    await nodes.clock.pass(100.25);
    expect(codes).toEqual(["ABORTED", "TIMED_OUT"]);
    await nodes.clock.pass(0.25);
    expect(codes).toEqual(["ABORTED", "TIMED_OUT", "TIMED_OUT"]);
  });
});

describe("an error with outcome unknown", () => {
  it("advises no read, which could overtake the call", async () => {
    nodes = await FakeCluster.start(1);
    await using cluster = nodes.connect();
    await cluster.kv.put("n", 0);
    nodes.node("a").handler = ({ body }, respond) =>
      body.kind === "transfer" || body.kind === "execute" ? "silence" : respond();
    const messageOf = async (call: Promise<unknown>): Promise<string> =>
      (await errorFrom(advance(nodes.clock, 600, call))).message;
    const options = { timeoutMs: 500 };
    expect(await messageOf(cluster.transferLeadership(options))).toContain(mayTakeEffect);
    expect(await messageOf(cluster.sessions.close(7, options))).toContain(mayTakeEffect);
    expect(await messageOf(cluster.kv.put("n", 1, options))).toContain(mayTakeEffect);
    nodes.node("a").handler = (_request, respond) => respond();
  });
});

describe("a write that definitely had no effect", () => {
  it("is retried, even without a session", async () => {
    nodes = await FakeCluster.start(3);
    await using cluster = nodes.connect({ session: false });
    await cluster.kv.put("n", 0);
    nodes.elect("c");
    await advance(nodes.clock, 1_000, cluster.kv.put("n", 1));
    let refusals = 2;
    nodes.node("c").handler = (request, respond) => {
      if (request.body.kind !== "execute" || refusals === 0) return respond();
      refusals -= 1;
      return failed("OVERLOADED", { retryable: true });
    };
    await advance(nodes.clock, 1_000, cluster.kv.put("n", 2));
    expect(nodes.node("c").commands("put")).toBe(4);
  });

  it("has outcome none if no leader is found in time", async () => {
    nodes = await FakeCluster.start(3);
    await using cluster = nodes.connect();
    nodes.elect("");
    const error = await errorFrom(advance(nodes.clock, 6_000, cluster.kv.put("n", 1)));
    expect(error).toMatchObject({ code: "TIMED_OUT", outcome: "none" });
    expect(error.message).toContain("ws://10.0.0.3:7101: no known leader in term 2");
  });

  it("reports the last rejection and the timeout", async () => {
    nodes = await FakeCluster.start(1);
    await using cluster = nodes.connect();
    await cluster.kv.put("n", 0);
    nodes.onMembers = () => failed("MEMBERSHIP_CHANGE_REJECTED", { retryable: true });
    const error = await errorFrom(advance(nodes.clock, 6_000, cluster.members.remove("a")));
    expect(error).toMatchObject({ code: "MEMBERSHIP_CHANGE_REJECTED", outcome: "none", retryable: true });
    expect(error.message).toContain("The request was retried for 5000 ms");
  });

  it("reports the last rejection even if the final attempt gets no response", async () => {
    nodes = await FakeCluster.start(1);
    await using cluster = nodes.connect();
    await cluster.kv.put("n", 0);
    let tries = 0;
    nodes.node("a").handler = (request, respond) => {
      if (request.body.kind !== "changeMembers") return respond();
      tries += 1;
      return tries < 3 ? failed("MEMBERSHIP_CHANGE_REJECTED", { retryable: true }) : "silence";
    };
    const removal = cluster.members.remove("a", { timeoutMs: 900 });
    const error = await errorFrom(advance(nodes.clock, 1_000, removal));
    expect(error).toMatchObject({ code: "TIMED_OUT", outcome: "unknown" });
    expect(error.message).toMatch(/Last error: /);
    expect(error.cause).toMatchObject({ code: "MEMBERSHIP_CHANGE_REJECTED" });
  });

  it("has outcome none if no node is listening", async () => {
    nodes = new FakeCluster(2);
    await using cluster = nodes.connect();
    const error = await errorFrom(advance(nodes.clock, 6_000, cluster.kv.put("n", 1)));
    expect(error).toMatchObject({ code: "TIMED_OUT", outcome: "none", retryable: true });
    expect(error.message).toContain("No listener at ws://10.0.0.2:7101");
  });

  it.each([
    ["SECRET", "UNAUTHENTICATED"],
    ["VERSION", "PROTOCOL_MISMATCH"],
  ] as const)("fails immediately if every node refuses the client with %s", async (refusal, code) => {
    nodes = await FakeCluster.start(2);
    for (const node of nodes.nodes) {
      node.onHello = () => ({ kind: "refuse", code: refusal, reason: "You do not know the secret." });
    }
    await using cluster = nodes.connect();
    const error = await errorFrom(advance(nodes.clock, 300, cluster.kv.put("n", 1)));
    expect(error).toMatchObject({ code, retryable: false, outcome: "none" });
    expect(error.message).toContain("You do not know the secret.");
  });

  it("is not retried after a non-retryable error", async () => {
    nodes = await FakeCluster.start(1);
    await using cluster = nodes.connect({ session: false });
    nodes.node("a").handler = (request, respond) =>
      request.body.kind === "execute" ? failed("INVALID_ARGUMENT") : respond();
    expect(await errorFrom(cluster.kv.put("n", 1))).toMatchObject({
      code: "INVALID_ARGUMENT",
      outcome: "none",
    });
    expect(nodes.node("a").commands()).toBe(1);
  });
});

describe("a signal", () => {
  it("prevents any request if it is already aborted", async () => {
    nodes = await FakeCluster.start(1);
    await using cluster = nodes.connect();
    const call = cluster.kv.put("n", 1, { signal: AbortSignal.abort(new Error("no")) });
    expect(await errorFrom(call)).toMatchObject({ code: "ABORTED", outcome: "none" });
    expect(nodes.node("a").received).toEqual([]);
  });

  it("aborts a sent write with outcome unknown, and a read with outcome none", async () => {
    nodes = await FakeCluster.start(1);
    await using cluster = nodes.connect();
    await cluster.kv.put("n", 0);
    nodes.node("a").handler = () => "silence";
    const controller = new AbortController();
    const { signal } = controller;
    const put = errorFrom(cluster.kv.put("n", 1, { signal }));
    const get = errorFrom(cluster.kv.get("n", { signal }));
    await settle();
    controller.abort(new Error("enough"));
    expect(await put).toMatchObject({ code: "ABORTED", outcome: "unknown", cause: signal.reason });
    expect(await get).toMatchObject({ code: "ABORTED", outcome: "none" });
    nodes.node("a").handler = (_request, respond) => respond();
  });

  it("has no listeners left after the call", async () => {
    nodes = await FakeCluster.start(1);
    await using cluster = nodes.connect();
    const { signal } = new AbortController();
    for (let n = 0; n < 20; n += 1) await cluster.kv.put("n", n, { signal });
    await cluster.status({ signal });
    expect(getEventListeners(signal, "abort")).toEqual([]);
  });
});

describe("close", () => {
  it("rejects sent writes with outcome unknown, and unsent writes with outcome none", async () => {
    nodes = await FakeCluster.start(1);
    const cluster = nodes.connect();
    await cluster.kv.put("n", 0);
    nodes.node("a").handler = (request, respond) => (request.body.kind === "execute" ? "silence" : respond());
    const sent = errorFrom(cluster.kv.put("n", 1));
    await settle();
    nodes.node("a").handler = (_request, respond) => respond();
    const unsent = errorFrom(cluster.kv.put("n", 2));
    const closed = cluster.close();
    expect(await sent).toMatchObject({ code: "CLOSED", outcome: "unknown" });
    expect(await unsent).toMatchObject({ code: "CLOSED", outcome: "none" });
    await cluster.close();
    await closed;
    expect(await errorFrom(cluster.kv.get("n"))).toMatchObject({ code: "CLOSED", outcome: "none" });
    expect(nodes.store.sessions.size).toBe(0);
    await settle();
    expect(nodes.node("a").connections).toBe(0);
  });

  it("gives up quickly on an unresponsive cluster", async () => {
    nodes = await FakeCluster.start(1);
    const cluster = nodes.connect();
    await cluster.kv.put("n", 0);
    nodes.node("a").handler = () => "silence";
    await advance(nodes.clock, 1_000, cluster.close());
    await settle();
    expect(nodes.node("a").connections).toBe(0);
  });
});

describe("an aborted leadership transfer", () => {
  it("is requested again, and keeps its unknown outcome", async () => {
    nodes = await FakeCluster.start(1);
    await using cluster = nodes.connect();
    const responses = [
      failed("TRANSFER_FAILED", { retryable: true, outcome: "unknown" }),
      failed("PROTOCOL_MISMATCH"),
    ];
    nodes.node("a").handler = ({ body }, respond) =>
      (body.kind === "transfer" ? responses.shift() : undefined) ?? respond();
    const error = await errorFrom(advance(nodes.clock, 4_000, cluster.transferLeadership()));
    expect(error).toMatchObject({ code: "PROTOCOL_MISMATCH", outcome: "unknown" });
  });
});

describe("a command that is refused after a lost response", () => {
  it.each(["break", "requestHandover"] as const)("has outcome unknown in lease.%s()", async (call) => {
    nodes = await FakeCluster.start(1);
    await using cluster = nodes.connect();
    await cluster.kv.put("n", 0);
    const reactions: Reaction[] = [
      "hang up",
      { kind: "executed", result: { kind: "refused", reason: "Busy." } },
    ];
    nodes.node("a").handler = ({ body }, respond) =>
      (body.kind === "execute" ? reactions.shift() : undefined) ?? respond();
    const error = await errorFrom(advance(nodes.clock, 1_000, cluster.lease[call]("x")));
    expect(error).toMatchObject({ code: "OVERLOADED", outcome: "unknown" });
  });
});

describe("a response of the wrong kind", () => {
  it("fails the call, with outcome unknown only if the request has an effect", async () => {
    nodes = await FakeCluster.start(1);
    await using cluster = nodes.connect();
    nodes.node("a").handler = ({ body }, respond) =>
      body.kind === "status" ? respond() : { kind: "keptAlive", alive: true };
    expect(await errorFrom(cluster.kv.get("n"))).toMatchObject({
      code: "PROTOCOL_MISMATCH",
      outcome: "none",
      message: 'Unexpected response "keptAlive" to the request "get".',
    });
    expect(await errorFrom(cluster.upgrade())).toMatchObject({
      code: "PROTOCOL_MISMATCH",
      outcome: "unknown",
    });
  });
});
