import { type Network, QuorateError } from "@quorate/base";
import type { NodeId } from "@quorate/raft";
import { createTransport } from "@quorate/transport/internal";
import { describe, expect, it } from "vitest";
import { peerVersions } from "../../packages/transport/src/codec/hello.ts";
import { writePeerHello } from "../../packages/transport/src/links/handshake.ts";
import { heartbeat, member, nodeSide, seededRandom, settle, virtualClock } from "./harness.ts";
import { clusterId, link, type Node, node, recorder, world } from "./linkFixture.ts";

describe("two members", () => {
  it("connect in both directions, and exchange messages with their sequence numbers", async () => {
    const at = world();
    const a = await node(at, "a");
    const b = await node(at, "b");
    link(a, "b", b.hello.address);
    link(b, "a", a.hello.address);
    await settle();
    expect([a.events.connected, b.events.connected]).toEqual([[b.hello.member], [a.hello.member]]);
    a.hello.sequence = 77;
    a.transport.send(b.hello.member, [heartbeat(1), heartbeat(2)]);
    b.transport.send(a.hello.member, [heartbeat(3)]);
    await settle();
    expect(b.events.received).toEqual([
      { from: a.hello.member, sequence: 77, messages: [heartbeat(1), heartbeat(2)] },
    ]);
    expect(a.events.received).toEqual([{ from: b.hello.member, sequence: 10, messages: [heartbeat(3)] }]);
    await Promise.all([a.stop(), b.stop()]);
  });

  it("see both connections close when the other stops", async () => {
    const at = world();
    const a = await node(at, "a");
    const b = await node(at, "b");
    link(a, "b", b.hello.address);
    link(b, "a", a.hello.address);
    await settle();
    await b.stop();
    await settle();
    expect(a.events.lost).toEqual([
      { peer: b.hello.member, cause: "remote" },
      { peer: b.hello.member, cause: "remote" },
    ]);
    await a.stop();
  });

  it("drop messages while disconnected, and messages for another incarnation", async () => {
    const at = world();
    const a = await node(at, "a");
    const b = await node(at, "b");
    a.transport.send(b.hello.member, [heartbeat(1)]);
    link(a, "b", b.hello.address);
    a.transport.send(b.hello.member, [heartbeat(2)]);
    await settle();
    a.transport.send(member("b", 2), [heartbeat(3)]);
    a.transport.send(b.hello.member, []);
    a.transport.send(b.hello.member, [heartbeat(4)]);
    await settle();
    expect(b.events.received.map(({ messages }) => messages)).toEqual([[heartbeat(4)]]);
    await Promise.all([a.stop(), b.stop()]);
  });

  it("split a large turn into frames well below the size limit", async () => {
    const at = world();
    const a = await node(at, "a");
    const b = await node(at, "b");
    link(a, "b", b.hello.address);
    await settle();
    const data = new Uint8Array(100_000);
    const messages = Array.from({ length: 6 }, (_, i) => ({
      kind: "appendRequest",
      term: 1,
      epoch: 1,
      prevIndex: i,
      prevTerm: 1,
      commitIndex: 0,
      entries: [{ term: 1, index: i + 1, kind: "command", data }],
    }));
    a.transport.send(b.hello.member, messages as never);
    await settle();
    expect(b.events.received.map((frame) => frame.messages.length)).toEqual([2, 2, 2]);
    const entries = b.events.received.flatMap((frame) => frame.messages as never as typeof messages);
    expect(entries.map(({ entries: [entry] }) => [entry?.index, entry?.data.length])).toEqual(
      messages.map((_, i) => [i + 1, data.length]),
    );
    await Promise.all([a.stop(), b.stop()]);
  });
});

describe("the addresses of a peer", () => {
  it("are tried in order without a delay, skipping an address with the wrong node", async () => {
    const at = world();
    const a = await node(at, "a");
    const b = await node(at, "b");
    const c = await node(at, "c");
    link(a, "b", "ws://nobody:1", c.hello.address, b.hello.address);
    await settle();
    expect(a.events.connected).toEqual([b.hello.member]);
    expect(at.dials.map(({ address }) => address)).toEqual([
      "ws://nobody:1",
      c.hello.address,
      b.hello.address,
    ]);
    expect(at.dials.every(({ atMs }) => atMs === 1_000)).toBe(true);
    expect(c.events).toEqual({ connected: [], received: [], lost: [], refusedBy: [] });
    expect(a.events.refusedBy).toMatchObject([{ node: "b", refusal: { code: "WRONG_NODE" } }]);
    expect(a.lines.map((line) => line.message).join("\n")).toContain("Expected node b, but this is node c.");
    await Promise.all([a.stop(), b.stop(), c.stop()]);
  });

  it("are rejected if another node accepts the connection", async () => {
    const at = world();
    const a = await node(at, "a");
    const impostor = {
      member: member("c"),
      clusterId,
      runId: "5".repeat(16),
      bootCount: 1,
      sequence: 1,
      address: "ws://x:1",
      priority: 1,
      supportedVersion: 1,
    };
    let ends: string[] = [];
    const listener = await at.network.listen("ws://x:1", () => ({
      kind: "accept",
      hello: writePeerHello(impostor, peerVersions),
      opened: (channel) => {
        ends = recorder(channel).ends;
      },
    }));
    link(a, "b", "ws://x:1");
    await settle();
    expect(a.events.connected).toEqual([]);
    expect(ends).toEqual(["remote: Expected node b, but found node c."]);
    await Promise.all([a.stop(), listener.close()]);
  });

  it("include the address that it advertises when it connects", async () => {
    const at = world();
    const a = await node(at, "a");
    const b = await node(at, "b", 9);
    link(a, "b", "ws://b:1");
    link(b, "a", a.hello.address);
    await settle();
    expect(a.events.connected).toEqual([b.hello.member]);
    await Promise.all([a.stop(), b.stop()]);
  });

  it("are dialled immediately if they are new", async () => {
    const at = world();
    const a = await node(at, "a");
    const b = await node(at, "b");
    link(a, "b", "ws://nobody:1");
    await at.clock.advance(10_000);
    const beforeMs = at.clock.nowMs();
    link(a, "b", "ws://nobody:1", b.hello.address);
    await settle();
    expect(a.events.connected).toEqual([b.hello.member]);
    expect(at.dials.at(-1)?.atMs).toBe(beforeMs);
    await Promise.all([a.stop(), b.stop()]);
  });
});

describe("setPeers", () => {
  it("closes only the link to a removed node", async () => {
    const at = world();
    const a = await node(at, "a");
    const b = await node(at, "b");
    const c = await node(at, "c");
    const target = (of: Node) => ({ nodeId: of.name as NodeId, addresses: [of.hello.address] });
    a.transport.setPeers([target(a), target(b), target(c)]);
    await settle();
    expect([...a.events.connected].sort()).toEqual([b.hello.member, c.hello.member]);
    a.transport.setPeers([target(a), target(c)]);
    await settle();
    expect(a.events.lost).toEqual([{ peer: b.hello.member, cause: "local" }]);
    expect(b.events.lost).toEqual([{ peer: a.hello.member, cause: "remote" }]);
    await at.clock.advance(30_000);
    expect(at.dials).toHaveLength(2);
    await Promise.all([a.stop(), b.stop(), c.stop()]);
  });
});

describe("closing", () => {
  it("stops all links, timers and dials, and emits no more events", async () => {
    const at = world();
    const a = await node(at, "a");
    const b = await node(at, "b");
    const c = await node(at, "c");
    const targets = [b, c, { name: "d", hello: { address: "ws://d:1" } }].map((each) => ({
      nodeId: each.name as NodeId,
      addresses: [each.hello.address],
    }));
    a.transport.setPeers(targets);
    link(b, "a", a.hello.address);
    await settle();
    const before = structuredClone(a.events);
    const first = a.transport.close();
    await Promise.all([first, a.transport.close()]);
    await settle();
    expect(a.events).toEqual(before);
    expect(b.events.lost.map(({ cause }) => cause)).toEqual(["remote", "remote"]);
    const dials = at.dials.length;
    await Promise.all([b.stop(), c.stop()]);
    await at.clock.advance(30_000);
    expect(at.dials.length).toBe(dials);
    expect(at.clock.timers).toBe(0);
    a.transport.send(b.hello.member, [heartbeat(1)]);
    a.transport.setPeers(targets);
    await settle();
    expect(at.dials.length).toBe(dials);
    expect(a.transport.accept(writePeerHello(b.hello, peerVersions, "a" as NodeId))).toMatchObject({
      code: "CLOSING",
    });
    await a.listener.close();
  });

  it("aborts a dial in flight", async () => {
    const clock = virtualClock();
    let given: AbortSignal | undefined;
    const network: Network = {
      dial: (_address, _hello, { signal }) =>
        new Promise((_, reject) => {
          given = signal;
          signal.addEventListener("abort", () => reject(new QuorateError("ABORTED", "Given up.")));
        }),
      listen: () => Promise.reject(new Error("not here")),
    };
    const side = nodeSide(
      () => ({
        member: member("a"),
        clusterId,
        runId: "5".repeat(16),
        bootCount: 1,
        sequence: 1,
        address: "ws://a:1",
        priority: 1,
        supportedVersion: 1,
      }),
      () => undefined,
    );
    const transport = createTransport({ network, clock, random: seededRandom(1) });
    transport.start(side.handlers);
    transport.setPeers([{ nodeId: "b" as NodeId, addresses: ["ws://b:1"] }]);
    await settle();
    await transport.close();
    expect(given?.aborted).toBe(true);
    await settle();
    expect(clock.timers).toBe(0);
  });
});
