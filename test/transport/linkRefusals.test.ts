import { ConnectionRefusedError, type Hello, type Refusal } from "@quorate/base";
import type { NodeId, PeerHello } from "@quorate/raft";
import { createTransport } from "@quorate/transport/internal";
import { describe, expect, it, vi } from "vitest";
import { encodeFrame } from "../../packages/transport/src/codec/frame.ts";
import { peerVersions } from "../../packages/transport/src/codec/hello.ts";
import { writePeerHello } from "../../packages/transport/src/links/handshake.ts";
import { heartbeat, member, nodeSide, seededRandom, settle } from "./harness.ts";
import { clusterId, connectAs, dialOptions, link, node, recorder, warnings, world } from "./linkFixture.ts";

it("dials again if the handler for a peer's hello throws", async () => {
  const at = world();
  const a = await node(at, "a");
  const b = await node(at, "b");
  vi.spyOn(a.refusals, "get").mockImplementationOnce(() => {
    throw new Error("bug");
  });
  link(a, "b", b.hello.address);
  await settle();
  await at.clock.advance(100);
  expect(a.lines.filter(({ level }) => level === "error")).toHaveLength(1);
  expect(a.events.connected).toEqual([b.hello.member]);
  await Promise.all([a.stop(), b.stop()]);
});

describe("a refusal", () => {
  const refusal: Refusal = {
    kind: "refuse",
    code: "OTHER_CLUSTER",
    reason: "This node belongs to another cluster.",
  };

  it("is reported to the dialler, which retries slowly", async () => {
    const at = world();
    const a = await node(at, "a");
    const b = await node(at, "b");
    b.refusals.set(a.hello.member, refusal);
    link(a, "b", b.hello.address);
    await settle();
    expect(a.events.refusedBy).toEqual([{ node: "b", refusal }]);
    expect(b.events).toEqual({ connected: [], received: [], lost: [], refusedBy: [] });
    await at.clock.advance(3_700);
    expect(at.dials).toHaveLength(1);
    await at.clock.advance(60_000);
    expect(at.dials.length).toBeGreaterThanOrEqual(10);
    expect(at.dials.length).toBeLessThanOrEqual(17);
    expect(warnings(a)).toHaveLength(1);
    await Promise.all([a.stop(), b.stop()]);
  });

  it("by the dialler closes a connection that the listener accepted", async () => {
    const at = world();
    const a = await node(at, "a");
    const b = await node(at, "b");
    a.refusals.set(b.hello.member, refusal);
    link(a, "b", b.hello.address);
    await settle();
    expect(a.events.connected).toEqual([]);
    expect(b.events.lost).toEqual([{ peer: a.hello.member, cause: "remote" }]);
    await at.clock.advance(3_700);
    expect(at.dials).toHaveLength(1);
    await Promise.all([a.stop(), b.stop()]);
  });

  it("from a starting node is retried quickly", async () => {
    const at = world();
    const a = await node(at, "a");
    const starting = createTransport({ network: at.network, clock: at.clock, random: seededRandom(1) });
    const listener = await at.network.listen("ws://b:1", (hello) => starting.accept(hello));
    link(a, "b", "ws://b:1");
    await settle();
    expect(a.events.refusedBy.map((each) => each.refusal.code)).toEqual(["STARTING"]);
    const b = nodeSide(
      () => ({
        member: member("b"),
        clusterId,
        runId: "5".repeat(16),
        bootCount: 1,
        sequence: 1,
        address: "ws://b:1",
        priority: 1,
        supportedVersion: 1,
      }),
      () => undefined,
    );
    starting.start(b.handlers);
    await at.clock.advance(20);
    expect(a.events.connected).toEqual([member("b")]);
    await Promise.all([a.stop(), listener.close(), starting.close()]);
  });

  const peer: PeerHello = {
    member: member("z"),
    clusterId,
    runId: "5".repeat(16),
    bootCount: 3,
    sequence: 4,
    address: "ws://z:1",
    priority: 1,
    supportedVersion: 1,
  };
  const wrong: Record<string, [Hello, string, RegExp]> = {
    "an unknown protocol version": [
      { protocol: "98-99" },
      "VERSION",
      /versions 98-99, but this node supports versions 11-11/,
    ],
    "a malformed version": [{ protocol: "one" }, "VERSION", /an invalid version range/],
    "a reversed version range": [{ protocol: "9-1" }, "VERSION", /an invalid version range/],
    "another role": [{ role: "client" }, "HELLO", /field role is "client"/],
    "an invalid node id": [{ node: "../a" }, "HELLO", /field node/],
    "an incarnation of 15 digits": [{ incarnation: "0".repeat(15) }, "HELLO", /field incarnation/],
    "an invalid cluster id": [{ cluster: "mine" }, "HELLO", /field cluster/],
    "an invalid boot count": [{ "boot-count": "1e3" }, "HELLO", /field boot/],
    "a sequence beyond the safe integers": [{ sequence: "9999999999999999" }, "HELLO", /field sequence/],
    "an invalid cluster version": [{ "cluster-version": "0" }, "HELLO", /field cluster-version/],
    "an address with a space": [{ address: "ws: //a" }, "HELLO", /field address/],
    "a hello addressed to another node": [{ to: "q" }, "WRONG_NODE", /Expected node q, but this is node a/],
  };
  for (const [name, [fields, code, message]] of Object.entries(wrong)) {
    it(`is sent for ${name}`, async () => {
      const at = world();
      const a = await node(at, "a");
      const hello = { ...writePeerHello(peer, peerVersions, "a" as NodeId), ...fields };
      const error = await at.network
        .dial(a.hello.address, hello, dialOptions)
        .then(String, (thrown: unknown) => thrown);
      expect(error).toBeInstanceOf(ConnectionRefusedError);
      expect((error as ConnectionRefusedError).refusal.code).toBe(code);
      expect((error as ConnectionRefusedError).message).toMatch(message);
      expect(a.events).toEqual({ connected: [], received: [], lost: [], refusedBy: [] });
      await a.stop();
    });
  }
});

describe("a peer connection", () => {
  it("is closed after a malformed frame, without affecting other peers", async () => {
    const at = world();
    const a = await node(at, "a");
    const b = await node(at, "b");
    const c = await node(at, "c");
    link(c, "a", a.hello.address);
    await settle();
    const bad = await connectAs(at, b.hello, a);
    const { ends } = recorder(bad);
    bad.send(encodeFrame(1, [heartbeat(1)]));
    bad.send(Uint8Array.of(0xc1, 2, 3));
    bad.send(encodeFrame(1, [heartbeat(2)]));
    await settle();
    expect(ends).toEqual(["remote: malformed frame"]);
    expect(a.events.received.map(({ messages }) => messages)).toEqual([[heartbeat(1)]]);
    expect(a.events.lost).toEqual([{ peer: b.hello.member, cause: "local" }]);
    expect(warnings(a)).toEqual([
      `Closing the connection from ${b.hello.member}: it sent a malformed frame.`,
    ]);
    c.transport.send(a.hello.member, [heartbeat(3)]);
    await settle();
    expect(a.events.received.at(-1)?.messages).toEqual([heartbeat(3)]);
    expect(c.events.lost).toEqual([]);
    await Promise.all([a.stop(), b.stop(), c.stop()]);
  });

  it("is replaced by a newer connection from the same member", async () => {
    const at = world();
    const a = await node(at, "a");
    const b = await node(at, "b");
    const older = await connectAs(at, b.hello, a);
    const { ends } = recorder(older);
    const newer = await connectAs(at, b.hello, a);
    recorder(newer);
    older.send(encodeFrame(1, [heartbeat(1)]));
    newer.send(encodeFrame(1, [heartbeat(2)]));
    await settle();
    expect(ends).toEqual(["remote: replaced by a newer connection"]);
    expect(a.events.received.at(-1)?.messages).toEqual([heartbeat(2)]);
    expect(a.events.lost).toEqual([{ peer: b.hello.member, cause: "local" }]);
    await Promise.all([a.stop(), b.stop()]);
  });

  it("is closed if the accepting side sends a frame", async () => {
    const at = world();
    const a = await node(at, "a");
    const peer = {
      member: member("b"),
      clusterId,
      runId: "5".repeat(16),
      bootCount: 1,
      sequence: 1,
      address: "ws://b:1",
      priority: 1,
      supportedVersion: 1,
    };
    const listener = await at.network.listen("ws://b:1", () => ({
      kind: "accept",
      hello: writePeerHello(peer, peerVersions),
      opened: (channel) => {
        recorder(channel);
        channel.send(encodeFrame(1, [heartbeat(1)]));
      },
    }));
    link(a, "b", "ws://b:1");
    await settle();
    expect(a.events.received).toEqual([]);
    expect(a.events.lost).toEqual([{ peer: peer.member, cause: "local" }]);
    await Promise.all([a.stop(), listener.close()]);
  });
});
