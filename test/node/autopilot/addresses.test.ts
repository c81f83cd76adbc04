/** Nodes whose advertised addresses lead nowhere, or to the wrong node. They run in virtual time. */

import { type Network, sleep } from "@quorate/base";
import { defineMachine } from "@quorate/client";
import { type JoinOptions, join, type NodeCluster } from "@quorate/node";
import { raftStatusOf } from "@quorate/node/internal";
import { memoryNetwork } from "@quorate/transport/links";
import { describe, expect, it, vi } from "vitest";
import { toMessage } from "../../harness/notices.ts";
import { virtualClock } from "../../harness/virtualClock.ts";

const addressOf = (host: string): string => `ws://${host}:7101`;
const peersOf = (ids: string): Record<string, string> =>
  Object.fromEntries([...ids].map((id) => [id, addressOf(id)]));

class Hosts {
  readonly clock = virtualClock();
  /** Maps a name to the host that it currently leads to. Any other name leads to the host with that name. */
  readonly names = new Map<string, string>();
  /** How long a handshake takes, by the ids of the dialling node and the host. */
  dialMs = (_from: string, _to: string): number => 0;
  readonly #network = memoryNetwork();
  #seed = 1;

  start(id: string, options: Partial<JoinOptions>): Promise<NodeCluster> {
    const network: Network = {
      listen: (at, accept) => this.#network.listen(at, accept),
      dial: async (to, ...more) => {
        const delayMs = this.dialMs(id, this.#resolve(to));
        if (delayMs > 0) await sleep(this.clock, delayMs);
        return this.#network.dial(addressOf(this.#resolve(to)), ...more);
      },
    };
    const uint32 = (): number => {
      this.#seed = (this.#seed * 48_271) % 0x7fff_ffff;
      return (this.#seed * 2 ** 7) % 0xffff_fffb;
    };
    const autopilot = {
      bootstrapDelayMs: 1_200,
      deadAfterMs: 2_000,
      replaceAfterMs: 600,
      stableAfterMs: 600,
    };
    const ports = { network, clock: this.clock, random: { uint32 } };
    return this.result(join({ id, memory: true, insecure: true, autopilot, ...ports, ...options }));
  }

  #resolve(address: string): string {
    const { hostname } = new URL(address);
    return this.names.get(hostname) ?? hostname;
  }

  async cluster(ids: string, peers = peersOf(ids)): Promise<NodeCluster[]> {
    const nodes: NodeCluster[] = [];
    for (const id of ids) nodes.push(await this.start(id, { peers }));
    await this.until(() => nodes.every(isReady));
    return nodes;
  }

  async until(isDone: () => boolean): Promise<void> {
    for (let waitedMs = 0; !isDone(); waitedMs += 100) {
      expect(waitedMs).toBeLessThan(40_000);
      await this.clock.pass(100);
    }
  }

  async result<T>(promise: Promise<T>): Promise<T> {
    const settled = vi.fn();
    promise.then(settled, settled);
    // join() loads the node on demand, which takes real time.
    await vi.dynamicImportSettled();
    await this.until(() => settled.mock.calls.length > 0);
    return promise;
  }
}

const isReady = ({ node }: NodeCluster): boolean => node.status().notReadyReason === undefined;
const clusterOf = ({ node }: NodeCluster): string | undefined => node.status().clusterId;
const warningsOf = ({ node }: NodeCluster): string => node.status().warnings.map(toMessage).join("\n");

describe("the bootstrap delay", () => {
  it("starts when the node is reachable, so that its cluster can contact it first", async () => {
    const hosts = new Hosts();
    const [a, b] = await hosts.cluster("abc");
    await hosts.result(a!.close());
    const replacement = await hosts.start("a", { peers: peersOf("a"), listen: addressOf("new") });
    await hosts.clock.pass(5_000);
    expect(replacement.node.status().notReadyReason).toMatch(/until it can reach itself/);
    hosts.names.set("a", "new");
    await hosts.until(() => isReady(replacement));
    expect(clusterOf(replacement)).toBe(clusterOf(b!));
  });

  it("ends for a single node behind a proxy", async () => {
    const hosts = new Hosts();
    hosts.names.set("a", "private");
    const a = await hosts.start("a", { peers: peersOf("a"), listen: addressOf("private") });
    await hosts.until(() => isReady(a));
  });
});

describe("a node with an empty directory", () => {
  it("joins although a member with another id has taken over the address of a peer", async () => {
    const hosts = new Hosts();
    const [a, b, c] = await hosts.cluster("abc");
    await hosts.result(c!.close());
    const d = await hosts.start("d", { peers: { ...peersOf("ab"), d: addressOf("c") } });
    await hosts.until(() => d.node.status().standing === "voter" && raftStatusOf(a!.node).peers.length === 2);
    await hosts.result(b!.close());
    const again = await hosts.start("b", { peers: peersOf("abc") });
    await hosts.until(() => isReady(again));
    expect(clusterOf(again)).toBe(clusterOf(a!));
  });

  it.each(["x", "c"])(
    "joins its own cluster although node %s of another one has a peer's address",
    async (id) => {
      const hosts = new Hosts();
      const [a, b] = await hosts.cluster("abc");
      await hosts.result(a!.close());
      const other = await hosts.start(id, { listen: addressOf("a") });
      await hosts.until(() => isReady(other));
      const d = await hosts.start("d", { peers: peersOf("abc"), listen: addressOf("d") });
      await hosts.until(() => isReady(d));
      expect(clusterOf(d)).toBe(clusterOf(b!));
      expect(raftStatusOf(other.node).peers).toEqual([]);
    },
  );

  it("says which address leads to the wrong node if no peer is right", async () => {
    const hosts = new Hosts();
    const other = await hosts.start("x", { listen: addressOf("a") });
    await hosts.until(() => isReady(other));
    const b = await hosts.start("b", { peers: peersOf("abc") });
    await hosts.clock.pass(3_000);
    expect([clusterOf(b), warningsOf(b)]).toEqual([
      undefined,
      expect.stringMatching(/node a, but this is node x/),
    ]);
  });
});

describe("a node with seeds", () => {
  const optionsOf = (id: string) => ({ seeds: [addressOf("a")], listen: addressOf(id) });

  it("names the seeds that do not respond, can be aborted, and frees its address", async () => {
    const hosts = new Hosts();
    await expect(hosts.start("d", optionsOf("d"))).rejects.toMatchObject({
      code: "TIMED_OUT",
      outcome: "none",
      message: expect.stringContaining(addressOf("a")),
    });
    const abort = new AbortController();
    hosts.clock.after(5_000, () => abort.abort());
    await expect(hosts.start("d", { ...optionsOf("d"), signal: abort.signal })).rejects.toMatchObject({
      code: "ABORTED",
    });
    await hosts.cluster("abc");
    const d = await hosts.start("d", optionsOf("d"));
    await hosts.until(() => isReady(d));
  });

  it("is refused if it is its only seed", async () => {
    await expect(new Hosts().start("a", optionsOf("a"))).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
  });

  it("gets an answer although each handshake takes longer than a request may", async () => {
    const hosts = new Hosts();
    await hosts.cluster("abc");
    hosts.dialMs = (from) => (from === "d" ? 3_500 : 0);
    expect((await hosts.start("d", optionsOf("d"))).node.status().standing).not.toBe("joining");
  });

  it("does not bootstrap if the cluster does not need it, even without autopilot", async () => {
    const hosts = new Hosts();
    await hosts.cluster("abc");
    for (const id of "de") await hosts.start(id, optionsOf(id));
    const { node } = await hosts.start("f", { ...optionsOf("f"), autopilot: false });
    await hosts.clock.pass(35_000);
    expect(node.status()).toMatchObject({ clusterId: undefined, standing: "client" });
  });
});

it("a new plain client that cannot reach the leader is ready, and blames no other member", async () => {
  const hosts = new Hosts();
  const nodes = await hosts.cluster("abc");
  const start = (id: string) => hosts.start(id, { peers: peersOf("abc"), listen: addressOf(id) });
  for (const id of "de") nodes.push(await start(id));
  await hosts.until(() => nodes.every(isReady));
  const leader = nodes.find(({ node }) => node.status().role === "leader")!.node.id;
  hosts.dialMs = (from, to) => (from === "f" && to === leader ? 1_000_000 : 0);
  const client = await start("f");
  const status = await hosts.result(client.status());
  expect(status.nodes.filter(({ standing }) => standing === null)).toMatchObject([{ id: leader }]);
  await hosts.until(() => isReady(client));
});

it("a plain client does not join an unrelated cluster at the addresses of its peers", async () => {
  const hosts = new Hosts();
  const members = await hosts.cluster("abc");
  for (const id of "def") {
    const node = await hosts.start(id, { peers: peersOf("abc"), listen: addressOf(id) });
    await hosts.until(() => isReady(node));
    members.push(node);
  }
  const client = members.pop()!;
  // Otherwise the stopping voters would make this node a member.
  hosts.names.set("f", "nowhere");
  await hosts.result(Promise.all(members.map((node) => node.close())));
  const [other] = await hosts.cluster("abc");
  await hosts.until(() => warningsOf(client).includes(`unrelated cluster ${clusterOf(other!)}`));
  expect([isReady(client), raftStatusOf(other!.node).peers.length]).toEqual([false, 2]);
});

it("autopilot gives the vote of a preferred node that lacks a machine to a spare that has it", async () => {
  const hosts = new Hosts();
  const machine = defineMachine({ name: "m", initial: () => ({}), apply: () => 1 });
  const nodes: NodeCluster[] = [];
  for (const id of "abcd") {
    const machines = id === "c" ? [] : [machine];
    nodes.push(await hosts.start(id, { peers: peersOf("abc"), listen: addressOf(id), machines }));
  }
  await hosts.until(() => nodes.every(isReady));
  const roles = () => nodes.map(({ node }) => node.status().standing).join();
  await hosts.clock.pass(3_000);
  expect(roles()).toBe("voter,voter,voter,learner");
  await hosts.result(nodes[0]!.machine(machine).propose(1));
  await hosts.until(() => roles() === "voter,voter,learner,voter");
});

it.each(["a", "b", "x"])(
  "two clusters raise an alarm while node %s of one has an address of the other",
  async (id) => {
    const hosts = new Hosts();
    const [a, b] = await hosts.cluster("abc");
    await hosts.result(a!.close());
    const other = await hosts.start(id, { listen: addressOf("elsewhere") });
    await hosts.until(() => isReady(other));
    hosts.names.set("a", "elsewhere");
    const hasAlarm = (one: NodeCluster): boolean =>
      [clusterOf(b!)!, clusterOf(other)!, "Two clusters", "stop the nodes"].every((text) =>
        warningsOf(one).includes(text),
      );
    await hosts.until(() => hasAlarm(b!) && hasAlarm(other));
    hosts.names.delete("a");
    await hosts.until(() => !warningsOf(b!).includes("Two clusters") && warningsOf(other) === "");
  },
);
