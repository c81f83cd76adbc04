/** Clients behind a real round-robin TCP proxy, and the memory bounds of relayed connections. */

import { connect as connectTcp } from "node:net";
import { type Channel, type ChannelHandlers, type Hello, type Network, Scheduler } from "@quorate/base";
import { type Cluster, connect } from "@quorate/client";
import { defaultServerLimits } from "@quorate/kv";
import { createStore } from "@quorate/kv/machine";
import { join, type NodeCluster } from "@quorate/node";
import { type WebSocketNetworkOptions, websocketNetwork } from "@quorate/transport";
import { clientHello } from "@quorate/transport/links";
import { freePortBlock } from "quorate/internal/freePorts";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { Accounts } from "../../../packages/kv/src/server/access/accounts.ts";
import { Relays } from "../../../packages/kv/src/server/connections/relays.ts";
import { withPorts } from "../../harness/internals.ts";
import { until } from "../../harness/real/waiting.ts";
import { virtualClock } from "../../harness/virtualClock.ts";
import { closeAll, dialOptions, secret, server } from "../../transport/tcp.ts";

describe("a client behind a load balancer", () => {
  const requestTimeoutMs = 60_000;
  let nodes: NodeCluster[];
  let balancer: string;
  const leads = ({ node }: NodeCluster): boolean => node.status().role === "leader";

  beforeAll(async () => {
    const base = await freePortBlock(3);
    const peers = Object.fromEntries(["a", "b", "c"].map((id, at) => [id, `ws://127.0.0.1:${base + at}`]));
    const options = { peers, secret, memory: true, isolation: "inline", requestTimeoutMs } as const;
    nodes = await Promise.all(Object.keys(peers).map((id) => join({ id, ...options })));
    let turn = 0;
    const port = await server((near) => {
      // The leader is out of rotation, so that no client can succeed by luck.
      const backends = nodes.flatMap((node, at) => (leads(node) ? [] : [base + at]));
      const far = connectTcp(backends[turn++ % backends.length] as number, "127.0.0.1");
      far.on("error", () => near.destroy());
      near
        .on("close", () => far.destroy())
        .pipe(far)
        .pipe(near);
    });
    balancer = `ws://127.0.0.1:${port}`;
    await until("there is a leader", () => nodes.some(leads));
  });

  afterAll(async () => {
    await Promise.all(nodes.map((node) => node.close()));
    await closeAll();
  });

  function outside(credentials: WebSocketNetworkOptions, forged: Hello = {}): Cluster {
    const real = websocketNetwork(credentials);
    const network: Network = {
      listen: real.listen,
      dial: (to, hello, options) =>
        to === balancer
          ? real.dial(to, { ...hello, ...forged }, options)
          : Promise.reject(new Error("No route.")),
    };
    return connect({ endpoints: [balancer], ...withPorts({ network }), requestTimeoutMs });
  }

  it("keeps the permissions of its user", async () => {
    await using admin = outside({ secret });
    await admin.roles.add("app", { write: ["app/"] });
    const token = await admin.users.add("ann", { roles: ["app"] });
    await admin.users.add("root", { roles: ["admin"] });
    await using ann = outside({ token }, { "on-behalf-of": "certificate:root" });
    await ann.kv.put("app/k", 1);
    await expect(ann.kv.put("other", 1)).rejects.toMatchObject({ code: "PERMISSION_DENIED" });
    await expect(ann.transferLeadership()).rejects.toMatchObject({ code: "PERMISSION_DENIED" });
    await admin.users.revokeToken("ann", "all");
    await expect(ann.kv.put("app/k", 2, { timeoutMs: 300 })).rejects.toThrow();
    expect((await admin.kv.get("app/k"))?.value).toBe(1);
  });

  it("learns the cluster version, without which a message would lose its retention", async () => {
    await using client = outside({ secret });
    await client.queue("q", { deadLetterRetentionMs: 1 }).send(1);
    await (await client.queue("q").receive()).fail("Planned.");
    await until("the dead letter has expired", async () => (await client.queue("q").stats()).dead === 0);
  });

  it("cannot reach anything but members", async () => {
    const dialing = websocketNetwork({ secret }).dial(
      balancer,
      { ...clientHello(), relay: balancer },
      dialOptions,
    );
    await expect(dialing).rejects.toMatchObject({ refusal: { code: "RELAY" } });
  });

  it("sees every node, and keeps its lease and writes exactly once while the leader stops", async () => {
    await using client = outside({ secret });
    const lease = await client.lease.acquire("l", { ttlMs: 60_000 });
    await client.kv.put("large", new Uint8Array(1_000_000));
    await until("all nodes report", async () =>
      (await client.status()).nodes.every(({ pid }) => pid !== null),
    );
    const write = async (): Promise<void> => {
      for (let n = 0; n < 10; n += 1) await client.kv.put("k", n, { fence: lease });
    };
    const leader = await until("there is a leader", () => nodes.find(leads));
    await Promise.all([write(), write(), leader.close().then(write)]);
    expect((await client.kv.get("k"))?.version).toBe(30);
  });
});

/** A channel whose other side never reads. */
class StalledChannel implements Channel {
  handlers: ChannelHandlers | undefined;
  bufferedBytes = 0;
  isClosed = false;
  open(handlers: ChannelHandlers): void {
    this.handlers = handlers;
  }
  send(frame: Uint8Array): void {
    this.bufferedBytes += frame.length;
  }
  close(): void {
    this.isClosed = true;
  }
}

it("pauses a relay whose client does not read, and closes the largest at the limit", async () => {
  const clock = virtualClock();
  const slow = new StalledChannel();
  const slowMember = new StalledChannel();
  const other = new StalledChannel();
  const otherMember = new StalledChannel();
  const network: Network = {
    listen: () => Promise.reject(),
    dial: async (to) => ({ channel: to === "slow" ? slowMember : otherMember, hello: {} }),
  };
  const relays = new Relays(
    { clock, scheduler: new Scheduler(clock, (error) => expect.unreachable(String(error))) },
    { maxRelayedBytes: 500_000 },
  );
  const { node } = new Accounts(createStore(), defaultServerLimits);
  await Promise.all([
    relays.open(slow, network, "slow", {}, node),
    relays.open(other, network, "other", {}, node),
  ]);
  const receive = async ({ handlers }: StalledChannel, bytes: number): Promise<void> => {
    handlers?.readable?.(() => handlers.frame(new Uint8Array(bytes)) ?? 0);
    await clock.pass(50);
  };
  await receive(slowMember, 300_000);
  await receive(slowMember, 400_000);
  expect(slow.bufferedBytes).toBe(300_000);
  slow.bufferedBytes = 0;
  await clock.pass(50);
  expect(slow.bufferedBytes).toBe(400_000);
  await receive(otherMember, 200_000);
  expect([slow.isClosed, slowMember.isClosed, other.isClosed]).toEqual([true, true, false]);
});

it.each(["reachable", "unreachable"])(
  "counts a relay to a %s member until its sockets have closed",
  async (to) => {
    const clock = virtualClock();
    const client = new StalledChannel();
    const member = new StalledChannel();
    const network: Network = {
      listen: () => Promise.reject(),
      dial: () => (to === "reachable" ? Promise.resolve({ channel: member, hello: {} }) : Promise.reject()),
    };
    const relays = new Relays({ clock, scheduler: new Scheduler(clock, () => {}) }, defaultServerLimits);
    const { node } = new Accounts(createStore(), defaultServerLimits);
    await relays.open(client, network, to, {}, node);
    relays.close("closing");
    expect([client.isClosed, node.held.connections]).toEqual([true, 2]);
    for (const { handlers } of [client, member]) handlers?.closed("local", "closing", "CLOSING");
    expect(node.held.connections).toBe(0);
  },
);
