/** Node discovery, failover and backoff, in virtual time. */

import { afterEach, describe, expect, it } from "vitest";
import { noticeWith } from "../harness/notices.ts";
import { settle } from "../transport/harness.ts";
import { advance, errorFrom, FakeCluster, failed } from "./fakeCluster.ts";

let nodes: FakeCluster;

afterEach(() => {
  expect(nodes.clock.timers).toBe(0);
});

function requests(): number {
  return nodes.nodes.reduce((sum, node) => sum + node.received.length, 0);
}

describe("a client", () => {
  it("discovers the leader and the other members through a follower", async () => {
    nodes = await FakeCluster.start(3);
    nodes.elect("c");
    await using cluster = nodes.connect({ endpoints: [nodes.node("a").endpoint] });
    await cluster.kv.put("n", 1);
    expect(nodes.node("c").commands("put")).toBe(1);
    await nodes.node("a").stop();
    nodes.elect("b");
    await advance(nodes.clock, 1_000, cluster.kv.put("n", 2));
    expect(nodes.node("b").commands("put")).toBe(1);
  });

  it("finds a leader whose status always arrives between two search rounds", async () => {
    nodes = await FakeCluster.start(1);
    nodes.node("a").handler = (_, respond) =>
      new Promise((resolve) => nodes.clock.after(201, () => resolve(respond())));
    await using cluster = nodes.connect({ session: false });
    await advance(nodes.clock, 6_000, cluster.kv.put("n", 1));
    expect(nodes.node("a").commands("put")).toBe(1);
  });

  it("connects to every member after one second and stays connected", async () => {
    nodes = await FakeCluster.start(3);
    await using cluster = nodes.connect();
    for (let n = 0; n < 10; n += 1) {
      await cluster.kv.put("n", n);
      await cluster.kv.get("n");
    }
    await settle();
    expect(nodes.nodes.some((node) => node.connections === 0)).toBe(true);
    await nodes.clock.pass(1_100);
    expect(nodes.nodes.map((node) => node.connections)).toEqual([1, 1, 1]);
    await nodes.node("c").stop();
    await settle();
    expect(nodes.node("c").connections).toBe(0);
    await nodes.node("c").start();
    await nodes.clock.pass(10_000);
    expect(nodes.nodes.map((node) => node.connections)).toEqual([1, 1, 1]);
  });

  it("reconnects quickly to a restarted member, even if another has been down for a long time", async () => {
    nodes = await FakeCluster.start(3);
    await using cluster = nodes.connect();
    await cluster.kv.put("n", 0);
    await nodes.clock.pass(1_100);
    await nodes.node("b").stop();
    await nodes.clock.pass(600_000);
    expect(nodes.node("b").dials, "reconnects back off").toBeLessThan(100);
    await nodes.node("c").stop();
    await nodes.clock.pass(500);
    await nodes.node("c").start();
    await nodes.clock.pass(300);
    expect(nodes.nodes.map((node) => node.connections)).toEqual([1, 0, 1]);
  });

  it("discovers the other members even if it only reads", async () => {
    nodes = await FakeCluster.start(3);
    await using cluster = nodes.connect({ endpoints: [nodes.node("c").endpoint] });
    await cluster.kv.get("n");
    await nodes.clock.pass(1_100);
    await nodes.node("c").stop();
    expect(await advance(nodes.clock, 6_000, cluster.kv.get("n"))).toBeUndefined();
  });

  it.each(["get", "delete"] as const)(
    "follows the replacement of every member while it is idle after a %s",
    async (method) => {
      nodes = await FakeCluster.start(5);
      nodes.members = nodes.nodes.slice(0, 3);
      const endpoints = nodes.members.map(({ endpoint }) => endpoint);
      await using cluster = nodes.connect({ endpoints, session: false });
      await cluster.kv[method]("n");
      await nodes.clock.pass(5_000);
      nodes.members = nodes.nodes;
      for (const id of ["c", "b", "a"]) {
        if (id === nodes.leader) nodes.elect("d");
        nodes.members = nodes.members.filter((node) => node.id !== id);
        await nodes.node(id).stop();
        await nodes.clock.pass(200);
      }
      await advance<unknown>(nodes.clock, 6_000, cluster.kv[method]("n"));
      const before = requests();
      await nodes.clock.pass(600_000);
      expect(requests(), "an idle client stops asking").toBe(before);
      expect(nodes.nodes.map((node) => node.connections)).toEqual([0, 0, 0, 1, 1]);
    },
  );

  it("stops dialing a member that is removed long after it stopped", async () => {
    nodes = await FakeCluster.start(3);
    nodes.members = [nodes.node("a"), nodes.node("b")];
    await using cluster = nodes.connect({ endpoints: [nodes.node("a").endpoint] });
    await cluster.kv.get("n");
    await nodes.clock.pass(5_000);
    await nodes.node("b").stop();
    await nodes.clock.pass(10_000);
    nodes.members = [nodes.node("a"), nodes.node("c")];
    await nodes.clock.pass(20_000);
    expect(nodes.node("c").connections).toBe(1);
    expect(nodes.clock.timers).toBe(0);
  });

  it("learns the members from a node that it dialed before the node joined", async () => {
    nodes = await FakeCluster.start(2);
    const [a, b] = [nodes.node("a"), nodes.node("b")];
    nodes.members = [a];
    await using cluster = nodes.connect({ endpoints: [a.endpoint] });
    await cluster.kv.get("n");
    await nodes.clock.pass(5_000);
    await a.stop();
    await settle();
    a.clusterId = "";
    await a.start();
    while (a.connections === 0) await nodes.clock.pass(10);
    a.clusterId = b.clusterId;
    nodes.members = [a, b];
    await nodes.clock.pass(5_000);
    expect(b.connections).toBe(1);
  });

  it("reports revoked credentials if it reaches the other members only through a relay", async () => {
    nodes = await FakeCluster.start(3);
    const gateway = nodes.node("a");
    for (const id of ["b", "c"]) await nodes.node(id).stop();
    await using cluster = nodes.connect({ endpoints: [gateway.endpoint] });
    await cluster.kv.get("n");
    await nodes.clock.pass(1_100);
    await gateway.stop();
    gateway.onHello = () => ({ kind: "refuse", code: "UNAUTHENTICATED", reason: "The token is unknown." });
    await gateway.start();
    const error = await errorFrom(advance(nodes.clock, 6_000, cluster.kv.get("n")));
    expect(error).toMatchObject({ code: "UNAUTHENTICATED", retryable: false });
  });

  it("needs no new connection after a leadership transfer", async () => {
    nodes = await FakeCluster.start(3);
    await using cluster = nodes.connect();
    await cluster.kv.put("n", 0);
    await nodes.clock.pass(1_100);
    const dials = nodes.nodes.map((node) => node.dials);
    nodes.elect("b");
    await advance(nodes.clock, 1_000, cluster.kv.put("n", 1));
    expect(nodes.node("b").commands("put")).toBe(1);
    expect(nodes.nodes.map((node) => node.dials)).toEqual(dials);
  });

  it("sends all requests of a turn in one frame", async () => {
    nodes = await FakeCluster.start(1);
    await using cluster = nodes.connect();
    await cluster.kv.put("n", 0);
    const seenAt: number[] = [];
    let turn = 0;
    const count = (): void => {
      turn += 1;
      if (turn < 50) setImmediate(count);
    };
    count();
    nodes.node("a").handler = (_request, respond) => {
      seenAt.push(turn);
      return respond();
    };
    await Promise.all(Array.from({ length: 100 }, (_, n) => cluster.kv.get(`key/${n}`)));
    expect(seenAt).toHaveLength(100);
    expect(new Set(seenAt).size).toBe(1);
  });

  it("shares one leader search among all waiting writes", async () => {
    nodes = await FakeCluster.start(3);
    await using cluster = nodes.connect();
    await cluster.kv.put("n", 0);
    nodes.elect("");
    await nodes.node("a").stop();
    const before = requests();
    const writes = Promise.all(Array.from({ length: 500 }, (_, n) => cluster.kv.put(`key/${n}`, n)));
    await nodes.clock.pass(1_000);
    expect(requests() - before).toBeLessThan(60);
    nodes.elect("b");
    await advance(nodes.clock, 1_000, writes);
    expect(nodes.node("b").commands("put")).toBe(500);
  });

  it.each(["candidate", "preCandidate"] as const)(
    "sends pending writes to a %s before its election is decided",
    async (role) => {
      nodes = await FakeCluster.start(3);
      await using cluster = nodes.connect();
      await cluster.kv.put("n", 0);
      await nodes.clock.pass(1_100);
      nodes.elect("");
      nodes.node("c").role = role;
      nodes.node("c").handler = (request, respond) =>
        request.body.kind === "execute" && nodes.leader === "" ? "silence" : respond();
      await nodes.node("a").stop();
      const write = cluster.kv.put("n", 1);
      await nodes.clock.pass(20);
      expect(nodes.node("c").commands("put")).toBe(1);
      expect(nodes.node("b").commands("put")).toBe(0);
      nodes.node("c").handler = (_request, respond) => respond();
      nodes.elect("c");
      await nodes.node("c").stop(); // The buffered write is lost and must be resent.
      nodes.elect("b");
      await advance(nodes.clock, 1_000, write);
      expect(nodes.node("b").commands("put")).toBe(1);
    },
  );

  it("follows a leader hint without waiting for that node's status", async () => {
    nodes = await FakeCluster.start(3);
    await using cluster = nodes.connect();
    await cluster.kv.put("n", 0);
    await nodes.clock.pass(1_100);
    const { endpoint } = nodes.node("b");
    nodes.node("b").role = "candidate";
    nodes.node("b").handler = (request, respond) => (request.body.kind === "status" ? "silence" : respond());
    nodes.node("a").handler = (request, respond) => {
      if (request.body.kind !== "execute") return respond();
      nodes.elect("b");
      return failed("NOT_LEADER", { retryable: true, leaderEndpoint: endpoint });
    };
    await cluster.kv.put("n", 1);
    expect(nodes.node("b").commands("put")).toBe(1);
    nodes.node("b").handler = (_request, respond) => respond();
    await nodes.clock.pass(5_000);
  });

  it("finds a leader soon after it was elected", async () => {
    nodes = await FakeCluster.start(3);
    await using cluster = nodes.connect();
    await cluster.kv.put("n", 0);
    nodes.elect("");
    await nodes.node("a").stop();
    const write = cluster.kv.put("n", 1);
    await nodes.clock.pass(300);
    nodes.elect("b");
    await advance(nodes.clock, 120, write);
    expect(nodes.node("b").commands("put")).toBe(1);
  });

  // Nodes are queried in random order, so test both roles and several rounds.
  it.each(["bc", "cb"].flatMap((names) => [30, 36, 42].map((afterMs) => [names, afterMs] as const)))(
    "queries connected nodes in parallel (nodes %s, the first hangs after %i ms)",
    async (names, afterMs) => {
      nodes = await FakeCluster.start(3);
      await using cluster = nodes.connect();
      await cluster.kv.put("n", 0);
      nodes.elect("");
      await nodes.node("a").stop();
      const write = cluster.kv.put("n", 1);
      await nodes.clock.pass(afterMs);
      const [silent, leader] = [names.slice(0, 1), names.slice(1)];
      nodes.node(silent).handler = () => "silence";
      nodes.elect(leader);
      await advance(nodes.clock, 20, write);
      expect(nodes.node(leader).commands("put")).toBe(1);
    },
  );

  it("backs off if a node reports that it is leader but returns NOT_LEADER", async () => {
    nodes = await FakeCluster.start(1);
    await using cluster = nodes.connect();
    nodes.node("a").handler = (request, respond) =>
      request.body.kind === "execute" ? failed("NOT_LEADER", { retryable: true }) : respond();
    const error = await errorFrom(advance(nodes.clock, 6_000, cluster.kv.put("n", 1)));
    expect(error).toMatchObject({ code: "TIMED_OUT", outcome: "none" });
    expect(requests()).toBeLessThan(80);
  });

  it("closes an unresponsive connection and tries another node", async () => {
    nodes = await FakeCluster.start(3);
    await using cluster = nodes.connect();
    await cluster.kv.put("n", 0);
    nodes.node("a").handler = () => "silence";
    nodes.elect("b");
    const both = Promise.all([cluster.kv.put("n", 1), cluster.kv.get("n")]);
    await advance(nodes.clock, 2_500, both);
    expect(nodes.node("b").commands("put")).toBe(1);
  });

  it("leaves a paused leader as soon as another is elected, but no earlier", async () => {
    nodes = await FakeCluster.start(3);
    await using cluster = nodes.connect();
    await cluster.kv.put("n", 0);
    nodes.node("a").handler = () => "silence";
    const put = cluster.kv.put("n", 1);
    await nodes.clock.pass(250);
    expect(nodes.node("a").connections).toBe(1);
    nodes.elect("b");
    await advance(nodes.clock, 150, put);
    expect(nodes.node("b").commands("put")).toBe(1);
    expect(nodes.node("a").connections).toBe(0);
  });

  it("stays with a slow leader if no node has a newer term, and backs off its search", async () => {
    nodes = await FakeCluster.start(3);
    await using cluster = nodes.connect();
    await cluster.kv.put("n", 0);
    for (const id of ["b", "c"]) {
      nodes.node(id).handler = (request, respond) => {
        const response = respond();
        if (request.body.kind !== "status" || response.kind !== "status") return response;
        return { kind: "status", status: { ...response.status, role: "leader", term: 1 } };
      };
    }
    nodes.node("a").handler = (request, respond) => (request.body.kind === "execute" ? "silence" : respond());
    const before = nodes.node("b").received.length;
    const put = errorFrom(cluster.kv.put("n", 1));
    await nodes.clock.pass(3_000);
    expect(nodes.node("a").connections).toBe(1);
    expect(nodes.node("b").commands("put")).toBe(0);
    expect(nodes.node("b").received.length - before).toBeLessThan(30);
    await nodes.clock.pass(2_100);
    expect(await put).toMatchObject({ code: "TIMED_OUT" });
    nodes.node("a").handler = (_request, respond) => respond();
  });

  it("stops querying other nodes while the leader is steadily slow", async () => {
    nodes = await FakeCluster.start(3);
    await using cluster = nodes.connect();
    await cluster.kv.put("n", 0);
    const queriesDuring = async (delayMs: number): Promise<number> => {
      nodes.node("a").handler = (_request, respond) =>
        new Promise((resolve) => nodes.clock.after(delayMs, () => resolve(respond())));
      const before = nodes.node("b").received.length;
      await advance(nodes.clock, delayMs + 20, cluster.kv.put("n", 1));
      nodes.node("a").handler = (_request, respond) => respond();
      return Math.sign(nodes.node("b").received.length - before);
    };
    const queried: number[] = [];
    for (const delayMs of [200, 200, 380, 10, 200]) queried.push(await queriesDuring(delayMs));
    expect(queried).toEqual([1, 0, 1, 0, 1]);
  });

  it("waits for a slow response while the node responds to probes", async () => {
    nodes = await FakeCluster.start(1);
    await using cluster = nodes.connect();
    await cluster.kv.put("n", 0);
    nodes.node("a").handler = (request, respond) => (request.body.kind === "execute" ? "silence" : respond());
    const put = errorFrom(cluster.kv.put("n", 1));
    await nodes.clock.pass(4_900);
    expect(nodes.node("a").connections).toBe(1);
    expect(nodes.node("a").commands("put")).toBe(2);
    await nodes.clock.pass(200);
    expect(await put).toMatchObject({ code: "TIMED_OUT", outcome: "unknown" });
    nodes.node("a").handler = (_request, respond) => respond();
  });

  it("reads from another node if the home node fails", async () => {
    nodes = await FakeCluster.start(3);
    await using cluster = nodes.connect();
    await cluster.kv.put("n", 1);
    for (const node of nodes.nodes) {
      node.handler = (request, respond) =>
        request.body.kind === "get" && node.id !== "c"
          ? failed("UNAVAILABLE", { retryable: true })
          : respond();
    }
    expect(await advance(nodes.clock, 1_000, cluster.kv.get("n"))).toMatchObject({ value: 1 });
  });

  it("returns to the preferred node soon after it recovers", async () => {
    nodes = await FakeCluster.start(3);
    const own = nodes.node("b");
    await using cluster = nodes.connect({ preferredEndpoint: own.endpoint });
    const reads = (): number => own.received.filter((body) => body.kind === "get").length;
    await cluster.kv.get("n");
    expect(reads()).toBe(1);
    own.handler = (request, respond) =>
      request.body.kind === "get" ? failed("NOT_LEADER", { retryable: true }) : respond();
    for (let n = 0; n < 5; n += 1) await advance(nodes.clock, 100, cluster.kv.get("n"));
    expect(reads()).toBe(2);
    own.handler = (_request, respond) => respond();
    await nodes.clock.pass(2_000);
    await cluster.kv.get("n");
    expect(reads()).toBe(3);
  });

  it("allows at most 16,384 concurrent calls", async () => {
    nodes = await FakeCluster.start(1);
    const cluster = nodes.connect();
    await cluster.kv.get("n");
    nodes.node("a").handler = () => "silence";
    const reads = Array.from({ length: 16_385 }, () => errorFrom(cluster.kv.get("n")));
    expect(await reads.at(-1)).toMatchObject({ code: "OVERLOADED", outcome: "none", retryable: true });
    await cluster.close();
    expect(await reads[0]).toMatchObject({ code: "CLOSED" });
  });

  it("reports both version ranges if a node is incompatible", async () => {
    nodes = await FakeCluster.start(1);
    nodes.node("a").onHello = () => ({
      kind: "accept",
      hello: { role: "node", node: "a", protocol: "7-9" },
      opened: (channel) => channel.open({ frame: () => {}, closed: () => {} }),
    });
    await using cluster = nodes.connect();
    const error = await errorFrom(advance(nodes.clock, 6_000, cluster.kv.get("n")));
    expect(error.message).toMatch(/7-9/);
    expect(error.message).toMatch(/3-3/);
  });

  it("fails only the call whose response it cannot read", async () => {
    nodes = await FakeCluster.start(2);
    await using cluster = nodes.connect();
    await cluster.kv.put("n", 1);
    let isBroken = true;
    nodes.node("a").handler = (request, respond) => {
      if (request.body.kind === "status" || !isBroken) return respond();
      isBroken = false;
      return { kind: "executed", result: { kind: "put", revision: -1 } };
    };
    const calls = Promise.allSettled([cluster.kv.get("n"), cluster.kv.get("n")]);
    expect(await advance(nodes.clock, 1_000, calls)).toMatchObject([
      { reason: { code: "PROTOCOL_MISMATCH", outcome: "none" } },
      { value: { value: 1 } },
    ]);
    expect(await advance(nodes.clock, 1_000, cluster.kv.get("n"))).toMatchObject({ value: 1 });
  });
});

describe("status", () => {
  it("queries all discovered nodes and reports the unreachable ones", async () => {
    nodes = await FakeCluster.start(3);
    await using cluster = nodes.connect({ endpoints: [nodes.node("b").endpoint] });
    await cluster.kv.put("n", 1);
    await nodes.node("c").stop();
    const status = await advance(nodes.clock, 1_200, cluster.status());
    expect(status).toMatchObject({ leader: "a", term: 1, revision: 1 });
    expect(status.nodes.map(({ id, role }) => [id, role])).toEqual([
      ["a", "leader"],
      ["b", "follower"],
      ["c", "unreachable"],
    ]);
    expect(status.nodes[2]).toMatchObject({ pid: null, endpoint: nodes.node("c").endpoint });
    expect(status.nodes[2]?.warnings).toEqual([noticeWith("NODE_UNREACHABLE", "No listener")]);
  });

  it("resolves within its timeout if no node responds", async () => {
    nodes = await FakeCluster.start(2);
    for (const node of nodes.nodes) node.handler = () => "silence";
    await using cluster = nodes.connect();
    const status = await advance(nodes.clock, 1_100, cluster.status());
    expect(status).toMatchObject({ clusterId: null, leader: null, term: 0, revision: 0 });
    expect(status.nodes.map((node) => node.role)).toEqual(["unreachable", "unreachable"]);
  });
});
