/** Node discovery, failover and backoff, in virtual time. */

import type { Cluster } from "@quorate/client";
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

  it("soon connects to every member and stays connected", async () => {
    nodes = await FakeCluster.start(3);
    await using cluster = nodes.connect({ endpoints: [nodes.node("a").endpoint] });
    for (let n = 0; n < 10; n += 1) {
      await cluster.kv.put("n", n);
      await cluster.kv.get("n");
    }
    await settle();
    expect(nodes.nodes.some((node) => node.connections === 0)).toBe(true);
    await nodes.clock.pass(150);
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
    const a = nodes.node("a");
    const b = nodes.node("b");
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
    expect(requests() - before).toBeLessThanOrEqual(22);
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

  it("finds a leader as soon as it is announced", async () => {
    nodes = await FakeCluster.start(3);
    await using cluster = nodes.connect();
    await cluster.kv.put("n", 0);
    nodes.elect("");
    await nodes.node("a").stop();
    const write = cluster.kv.put("n", 1);
    await nodes.clock.pass(3_000);
    nodes.elect("b");
    nodes.node("c").announce();
    await settle();
    expect(nodes.node("b").commands("put")).toBe(1);
    await write;
  });

  it.each(["put", "get"] as const)(
    "finds the first leader for a %s as soon as it is announced",
    async (method) => {
      nodes = await FakeCluster.start(1);
      const node = nodes.node("a");
      const { clusterId } = node;
      node.clusterId = "";
      nodes.elect("");
      await using cluster = nodes.connect({ session: false });
      const call = method === "put" ? cluster.kv.put("n", 1) : cluster.kv.get("n");
      await nodes.clock.pass(3_000);
      node.clusterId = clusterId;
      nodes.elect("a");
      node.announce();
      await settle();
      expect(node.received.at(-1)?.kind).toBe(method === "put" ? "execute" : "get");
      await call;
    },
  );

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
      const silent = names.slice(0, 1);
      const leader = names.slice(1);
      nodes.node(silent).handler = () => "silence";
      nodes.elect(leader);
      await advance(nodes.clock, 49, write);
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

  it("waits for a slow response without a request of its own, as long as the node announces itself", async () => {
    nodes = await FakeCluster.start(3);
    await using cluster = nodes.connect({ sessionTtlMs: 60_000 });
    await cluster.kv.put("n", 0);
    await nodes.clock.pass(150);
    nodes.node("a").handler = () => "silence";
    const before = requests();
    const put = errorFrom(cluster.kv.put("n", 1));
    for (let count = 0; count < 6; count += 1) {
      await nodes.clock.pass(900);
      nodes.node("a").announce();
    }
    expect([requests() - before, nodes.node("a").dials]).toEqual([1, 1]);
    expect(await put).toMatchObject({ code: "TIMED_OUT", outcome: "unknown" });
    nodes.node("a").handler = (_request, respond) => respond();
  });

  it("waits longer for a node that was slow, also after reconnecting, until the node is fast again", async () => {
    nodes = await FakeCluster.start(1);
    await using cluster = nodes.connect({ requestTimeoutMs: 10_000 });
    const node = nodes.node("a");
    const dials: number[] = [];
    for (const delayMs of [0, 600, 2_000, 0, 0, 0, 2_000]) {
      node.handler = (_request, respond) =>
        new Promise((resolve) => nodes.clock.after(delayMs, () => resolve(respond())));
      await advance(nodes.clock, 4_000, cluster.kv.get("n"));
      dials.push(node.dials);
    }
    expect(dials).toEqual([1, 1, 1, 1, 1, 1, 2]);
  });

  it("keeps its connection if the application blocks right after a call", async () => {
    nodes = await FakeCluster.start(1);
    await using cluster = nodes.connect();
    await cluster.kv.get("n");
    nodes.node("a").handler = (_request, respond) =>
      new Promise((resolve) => nodes.clock.after(400, () => resolve(respond())));
    const get = cluster.kv.get("n");
    nodes.clock.stall(3_000);
    await advance(nodes.clock, 450, get);
    expect(nodes.node("a").dials).toBe(1);
  });

  it("does not take its own stall for a slow node", async () => {
    nodes = await FakeCluster.start(1);
    await using cluster = nodes.connect();
    await cluster.kv.get("n");
    nodes.node("a").handler = (_request, respond) => {
      nodes.clock.stall(1_200);
      return respond();
    };
    await cluster.kv.get("n");
    nodes.node("a").handler = () => "silence";
    await errorFrom(advance(nodes.clock, 1_200, cluster.kv.get("n", { timeoutMs: 1_100 })));
    expect(nodes.node("a").dials).toBe(2);
  });

  it("gives up a silent connection even if each call times out sooner", async () => {
    nodes = await FakeCluster.start(1);
    await using cluster = nodes.connect({ requestTimeoutMs: 300 });
    await cluster.kv.get("n");
    await nodes.clock.pass(150);
    nodes.node("a").handler = () => "silence";
    for (let count = 0; count < 4; count += 1) {
      await errorFrom(advance(nodes.clock, 300, cluster.kv.get("n")));
    }
    expect(nodes.node("a").dials).toBe(2);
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
      hello: { role: "node", node: "a", protocol: "8-9" },
      opened: (channel) => channel.open({ frame: () => {}, closed: () => {} }),
    });
    await using cluster = nodes.connect();
    const error = await errorFrom(advance(nodes.clock, 6_000, cluster.kv.get("n")));
    expect(error.message).toMatch(/8-9/);
    expect(error.message).toMatch(/7-7/);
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

describe("after the leader falls silent, a client", () => {
  async function connected(): Promise<Cluster> {
    nodes = await FakeCluster.start(3);
    const cluster = nodes.connect({ sessionTtlMs: 60_000 });
    await cluster.kv.put("n", 0);
    await cluster.kv.get("n");
    await nodes.clock.pass(150);
    nodes.node("a").handler = () => "silence";
    return cluster;
  }

  it.each(["b", "c"])("leaves it as soon as %s announces a successor, but no earlier", async (id) => {
    await using cluster = await connected();
    const before = requests();
    const put = cluster.kv.put("n", 1);
    await nodes.clock.pass(900);
    nodes.node(id).announce();
    await settle();
    expect([requests() - before, nodes.node("a").connections]).toEqual([1, 1]);
    nodes.elect("b");
    nodes.node(id).announce();
    await settle();
    expect([nodes.node("b").commands("put"), nodes.node("a").connections]).toEqual([1, 0]);
    await put;
  });

  it("learns of the successor from the hello of a node that it reconnects to", async () => {
    await using cluster = await connected();
    const put = cluster.kv.put("n", 1);
    await nodes.node("b").stop();
    nodes.elect("b");
    await nodes.node("b").start();
    await nodes.clock.pass(200);
    expect(nodes.node("b").commands("put")).toBe(1);
    await put;
  });

  it("sends nothing to the successor until it has a call, and then finds it at once", async () => {
    await using cluster = await connected();
    const before = requests();
    nodes.elect("b");
    nodes.node("b").announce();
    await nodes.clock.pass(2_000);
    expect(requests()).toBe(before);
    await cluster.kv.put("n", 1);
    expect(requests() - before).toBe(1);
  });

  it("moves its reads and watches too", async () => {
    await using cluster = await connected();
    nodes.node("b").handler = nodes.node("c").handler = (request, respond) =>
      request.body.kind === "watch" ? { kind: "watching", revision: 1 } : respond();
    await using watch = cluster.kv.watch({ key: "n" });
    await nodes.clock.pass(500);
    nodes.elect("b");
    nodes.node("b").announce();
    await nodes.clock.pass(110);
    expect(nodes.node("b").received.at(-1)?.kind).toBe("watch");
    await watch.started();
    expect(await cluster.kv.get("n")).toMatchObject({ value: 0 });
  });

  it("keeps the connection if that leader announces the new term too", async () => {
    await using cluster = await connected();
    const get = cluster.kv.get("n");
    await nodes.clock.pass(500);
    nodes.elect("b");
    nodes.node("b").announce();
    nodes.node("a").announce();
    await nodes.clock.pass(900);
    expect([nodes.node("a").connections, nodes.node("a").dials]).toEqual([1, 1]);
    await advance(nodes.clock, 3_000, get);
  });

  it("ignores the announcement of a node from another cluster", async () => {
    await using cluster = await connected();
    const put = cluster.kv.put("n", 1);
    await nodes.node("c").stop();
    nodes.node("c").clusterId = "f".repeat(32);
    nodes.elect("b");
    await nodes.node("c").start();
    nodes.node("b").handler = () => "silence";
    await nodes.clock.pass(900);
    expect([nodes.node("c").connections, nodes.node("b").commands("put")]).toEqual([1, 0]);
    nodes.node("b").handler = (_request, respond) => respond();
    await advance(nodes.clock, 3_000, put);
  });
});

describe("status", () => {
  it("queries all discovered nodes and reports the unreachable ones", async () => {
    nodes = await FakeCluster.start(3);
    await using cluster = nodes.connect({ endpoints: [nodes.node("b").endpoint] });
    await cluster.kv.put("n", 1);
    await nodes.node("c").stop();
    const status = await advance(nodes.clock, 1_200, cluster.status());
    expect(status).toMatchObject({ leader: "a", raftTerm: 1, revision: 1 });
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
    expect(status).toMatchObject({ clusterId: null, leader: null, raftTerm: 0, revision: 0 });
    expect(status.nodes.map((node) => node.role)).toEqual(["unreachable", "unreachable"]);
  });
});
