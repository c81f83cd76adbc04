import type { Channel, Hello, Network } from "@quorate/base";
import type { NodeId } from "@quorate/raft";
import { createTransport } from "@quorate/transport/internal";
import { describe, expect, it } from "vitest";
import { peerVersions } from "../../packages/transport/src/codec/hello.ts";
import { writePeerHello } from "../../packages/transport/src/links/handshake.ts";
import {
  heartbeat,
  member,
  nodeSide,
  recordingLogger,
  seededRandom,
  settle,
  virtualClock,
} from "./harness.ts";
import { clusterId, connectAs, link, node, recorder, world } from "./linkFixture.ts";

describe("reconnecting", () => {
  it("backs off from 10-20 ms to 500-1,000 ms", async () => {
    const at = world();
    const a = await node(at, "a");
    link(a, "b", "ws://b:1");
    await at.clock.advance(60_000);
    const gaps = at.dials.slice(1).map(({ atMs }, i) => atMs - (at.dials[i]?.atMs ?? 0));
    expect(gaps[0]).toBeGreaterThanOrEqual(10);
    expect(gaps[0]).toBeLessThanOrEqual(20);
    const late = gaps.slice(8);
    expect(Math.min(...late)).toBeGreaterThanOrEqual(500);
    expect(Math.max(...late)).toBeLessThanOrEqual(1_000);
    expect(new Set(late).size).toBeGreaterThan(late.length / 2); // jittered
    expect(a.lines.filter(({ level }) => level !== "debug")).toHaveLength(1); // logged once
    await a.stop();
  });

  it("is immediate if the peer connects first", async () => {
    const at = world();
    const a = await node(at, "a");
    link(a, "b", "ws://b:1");
    await at.clock.advance(20_000);
    const b = await node(at, "b");
    link(b, "a", a.hello.address);
    await settle(); // No virtual time passes.
    expect(a.events.connected).toEqual([b.hello.member]);
    await Promise.all([a.stop(), b.stop()]);
  });

  it("resets the back-off only after a stable connection", async () => {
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
    const channels: Channel[] = [];
    const listener = await at.network.listen("ws://b:1", () => ({
      kind: "accept",
      hello: writePeerHello(peer, peerVersions),
      opened: (channel) => {
        channels.push(channel);
        recorder(channel);
      },
    }));
    link(a, "b", "ws://b:1");
    await settle();
    const redial = async (uptimeMs: number): Promise<number> => {
      await at.clock.advance(uptimeMs);
      const endedMs = at.clock.nowMs();
      const dialled = at.dials.length;
      channels.at(-1)?.close("UNUSED", "go");
      await settle();
      while (at.dials.length === dialled) await at.clock.advance(1);
      return at.clock.nowMs() - endedMs;
    };
    expect(await redial(5_000)).toBeLessThanOrEqual(21);
    for (let i = 0; i < 6; i += 1) await redial(0);
    expect(await redial(0)).toBeGreaterThan(500);
    expect(await redial(5_000)).toBeLessThanOrEqual(21);
    await Promise.all([a.stop(), listener.close()]);
  });

  it("replaces a stale connection as soon as the restarted peer connects", async () => {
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
    const hellos: Hello[] = [];
    const listener = await at.network.listen("ws://b:1", (hello) => {
      hellos.push(hello);
      return {
        kind: "accept",
        hello: writePeerHello(peer, peerVersions),
        opened: (channel) => void recorder(channel),
      };
    });
    link(a, "b", "ws://b:1");
    await settle();
    peer.bootCount = 2; // After a power failure, the old connection still appears open.
    recorder(await connectAs(at, peer, a));
    await settle();
    expect(hellos).toHaveLength(2);
    expect(a.events.connected).toEqual([peer.member, peer.member]);
    // A second connection with the same boot count changes nothing.
    recorder(await connectAs(at, peer, a));
    await settle();
    expect(hellos).toHaveLength(2);
    await Promise.all([a.stop(), listener.close()]);
  });
});

describe("a link with a full send buffer", () => {
  const mark = 8 * 1024 * 1024;

  async function congestedLink() {
    const clock = virtualClock();
    const channel = { bufferedBytes: 0, sent: 0, closedWith: "" };
    let closed: () => void = () => {};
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
    const network: Network = {
      dial: async () => ({
        hello: writePeerHello(peer, peerVersions),
        channel: {
          open: (handlers) => {
            closed = () => handlers.closed("local", "closed", "CLOSING");
          },
          send: () => {
            channel.sent += 1;
          },
          get bufferedBytes() {
            return channel.bufferedBytes;
          },
          close: (_code, reason) => {
            channel.closedWith = reason;
            closed();
          },
        },
      }),
      listen: () => Promise.reject(new Error("not here")),
    };
    const side = nodeSide(
      () => ({ ...peer, member: member("a") }),
      () => undefined,
    );
    const { logger, lines } = recordingLogger();
    const transport = createTransport({ network, clock, random: seededRandom(1), logger });
    transport.start(side.handlers);
    transport.setPeers([{ nodeId: "b" as NodeId, addresses: ["ws://b:1"] }]);
    await settle();
    const send = (): void => transport.send(peer.member, [heartbeat(1)]);
    return { clock, channel, send, side, transport, lines };
  }

  it("drops messages, and closes after five seconds", async () => {
    const { clock, channel, send, side, transport, lines } = await congestedLink();
    send();
    channel.bufferedBytes = mark + 1;
    send();
    expect(channel.sent).toBe(1);
    await clock.advance(4_999);
    send();
    expect(channel.closedWith).toBe("");
    await clock.advance(1);
    expect(channel.closedWith).toBe("send buffer full");
    expect(side.events.lost).toEqual([{ peer: member("b"), cause: "local" }]);
    expect(lines.filter(({ level }) => level === "warn")).toHaveLength(1);
    await transport.close();
  });

  it("stays open and resets its timer if the buffer drains in time", async () => {
    const { clock, channel, send, transport } = await congestedLink();
    channel.bufferedBytes = mark + 1;
    send();
    await clock.advance(4_000);
    channel.bufferedBytes = mark;
    send();
    expect(channel.sent).toBe(1);
    channel.bufferedBytes = mark + 1;
    send();
    await clock.advance(4_000);
    expect(channel.closedWith).toBe("");
    channel.bufferedBytes = 0; // Drains without another send.
    await clock.advance(10_000);
    expect(channel.closedWith).toBe("");
    await transport.close();
    expect(clock.timers).toBe(0);
  });
});
