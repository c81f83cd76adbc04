/** Clusters that were restored from one backup, and that meet. They run in virtual time. */
import { type Listener, type Network, successorId } from "@quorate/base";
import { type LogStore, memberId, type NodeId, type RaftNode, startNode, votersOnly } from "@quorate/raft";
import { MemoryBatchStore, MemorySlotFile, MemorySnapshotFiles, openLog } from "@quorate/storage/internal";
import { createTransport, memoryNetwork } from "@quorate/transport/links";
import { describe, expect, it, onTestFinished } from "vitest";
import { virtualClock } from "../../harness/virtualClock.ts";
import { countingRandom } from "../../storage/recordedDisk.ts";

const addressOf = (id: string): string => `ws://${id}:7101`;
const allPeers = Object.fromEntries([..."abcd"].map((id) => [id, addressOf(id)]));
const origin = "0".repeat(32);
const restoredId = (digit: string): string => successorId(digit.repeat(32), origin);

class Hosts {
  readonly clock = virtualClock();
  /** The nodes that have ever led, and the error of each node that has stopped. */
  readonly leaders = new Set<string>();
  readonly errors = new Map<string, unknown>();
  isReachable = (_from: string, _to: string): boolean => true;
  /** Each node gets a request while it starts. */
  hasEagerClients = false;
  readonly logs = new Map<string, LogStore>();
  readonly #network = memoryNetwork();
  readonly #random = countingRandom();
  readonly #disks = new Map<string, { batches: MemoryBatchStore; slots: MemorySlotFile }>();
  readonly #nodes = new Map<string, RaftNode<void>>();

  open(id: string): Promise<LogStore> {
    const old = this.#disks.get(id);
    const disk = {
      batches: new MemoryBatchStore(old?.batches.contents()),
      slots: new MemorySlotFile(old?.slots.contents()),
    };
    this.#disks.set(id, disk);
    return openLog({
      ...disk,
      snapshots: new MemorySnapshotFiles(),
      nodeId: id as NodeId,
      random: this.#random,
    });
  }

  /** Gives each of the nodes the data of a cluster that consists of them. */
  async create(ids: string, clusterId: string): Promise<void> {
    for (const id of ids) this.#disks.delete(id);
    const logs = await Promise.all([...ids].map((id) => this.open(id)));
    const voters = logs.map(({ identity: { nodeId, incarnation } }) => ({
      id: memberId(nodeId, incarnation),
      address: addressOf(nodeId),
    }));
    for (const log of logs) {
      await log.initialize({ clusterId, configuration: votersOnly(voters) }).then(() => log.close());
    }
  }

  async start(ids: string, peers = allPeers): Promise<void> {
    for (const id of ids) {
      const network: Network = {
        listen: (at, accept) => this.#network.listen(at, accept),
        dial: (to, ...more) =>
          this.#network.dial(this.isReachable(id, to) ? to : addressOf("nowhere"), ...more),
      };
      const ports = { network, clock: this.clock, random: this.#random };
      const transport = createTransport(ports);
      const listener = await network.listen(addressOf(id), (hello) => transport.accept(hello));
      const log = await this.open(id);
      this.logs.set(id, log);
      const node = startNode({
        ...ports,
        nodeId: id,
        peers,
        address: addressOf(id),
        log,
        transport,
        machine: { apply() {} },
      });
      node.observe(
        (event) => event.kind === "roleChanged" && event.role === "leader" && this.leaders.add(id),
      );
      void node.closed.catch((error: unknown) => this.errors.set(id, error)).then(() => listener.close());
      this.#nodes.set(id, node);
      if (this.hasEagerClients) node.markUsed();
    }
    await this.clock.pass(2_000);
  }

  /** Listens as a node whose release shares no wire protocol with this one. */
  startIncompatible(id: string): Promise<Listener> {
    return this.#network.listen(addressOf(id), () => ({
      kind: "refuse",
      code: "VERSION",
      reason: "Mismatch.",
    }));
  }

  async write(id: string, count: number): Promise<void> {
    this.#nodes.get(id)!.markUsed();
    for (let at = 0; at < count; at += 1) await this.#nodes.get(id)!.propose(Uint8Array.of(at));
  }

  /** Proposes what a node proposes by itself. */
  async tick(id: string): Promise<void> {
    await this.#nodes.get(id)!.propose(Uint8Array.of(0));
  }

  get alarmed(): string {
    const isAlarmed = (id: string) =>
      this.#nodes
        .get(id)!
        .status()
        .warnings.some(({ code }) => code === "OTHER_CLUSTER");
    return [...this.#nodes.keys()].filter(isAlarmed).join("");
  }

  get ready(): string {
    return [...this.#nodes.keys()]
      .filter((id) => this.#nodes.get(id)!.status().notReadyReason === undefined)
      .join("");
  }

  async close(): Promise<void> {
    const closed = Promise.all(Array.from(this.#nodes.values(), (node) => node.close()));
    await this.clock.pass(3_000);
    await closed;
  }
}

async function restoredOn(ids: string): Promise<Hosts> {
  const hosts = new Hosts();
  onTestFinished(() => hosts.close());
  for (const id of ids) await hosts.create(id, restoredId(id));
  return hosts;
}

const advice = { code: "WRONG_DIRECTORY", message: expect.stringMatching(/one node only.*empty directory/) };

it("a restored node does not start beside a peer without a common protocol, unless it has served", async () => {
  const hosts = await restoredOn("a");
  const old = await hosts.startIncompatible("b");
  await hosts.start("a");
  expect([...hosts.leaders]).toEqual([]);
  expect(hosts.errors.get("a")).toMatchObject({ code: "PROTOCOL_MISMATCH" });
  await old.close();
  await hosts.start("a");
  await hosts.write("a", 1);
  await hosts.startIncompatible("b");
  await hosts.clock.pass(3_000);
  expect(hosts.ready).toBe("a");
});

describe("Of several nodes that were restored from one backup", () => {
  it("only the one that started first ever leads, and the others say what to do", async () => {
    const hosts = await restoredOn("abc");
    await hosts.start("b");
    await hosts.start("ac");
    expect([hosts.ready, ...hosts.leaders]).toEqual(["b", "b"]);
    expect(Object.fromEntries(hosts.errors)).toMatchObject({ a: advice, c: advice });
  });

  it.each([false, true])(
    "only one ever leads if they start at once (with requests: %s)",
    async (hasEagerClients) => {
      const hosts = Object.assign(await restoredOn("abc"), { hasEagerClients });
      await hosts.start("cba");
      expect([hosts.ready.length, hosts.leaders.size, hosts.errors.size]).toEqual([1, 1, 2]);
    },
  );

  it.each<[string, Hosts["isReachable"]]>([
    ["in both directions", () => true],
    ["only from a", (from) => from === "a"],
    ["only to a", (_, to) => to === addressOf("a")],
  ])("only one continues once a partition heals %s", async (_, isReachable) => {
    const hosts = await restoredOn("abc");
    hosts.isReachable = () => false;
    await hosts.start("abc");
    expect(hosts.ready).toBe("abc");
    await hosts.tick("b");
    hosts.isReachable = isReachable;
    await hosts.clock.pass(1_100);
    expect(hosts.ready).toBe("a");
  });

  it.each(["ab", "ba"])("one that was used continues after a restart in the order %s", async (order) => {
    const hosts = await restoredOn("ab");
    await hosts.start("b");
    await hosts.write("b", 10);
    await hosts.close();
    for (const id of order) await hosts.start(id);
    expect(hosts.ready).toBe("b");
  });

  it("only one continues if only that one lists the other", async () => {
    const hosts = await restoredOn("ab");
    await hosts.start("a");
    await hosts.write("a", 10);
    await hosts.start("b", { b: addressOf("b") });
    expect(hosts.ready).toBe("a");
  });

  it("all that have taken a write continue, and raise an alarm", async () => {
    const hosts = await restoredOn("abc");
    hosts.isReachable = () => false;
    await hosts.start("abc");
    await Promise.all([hosts.write("b", 1), hosts.write("c", 50)]);
    hosts.isReachable = () => true;
    await hosts.clock.pass(3_000);
    expect([hosts.ready, hosts.alarmed, [...hosts.errors.keys()]]).toEqual(["bc", "bc", ["a"]]);
  });

  it("none acknowledges a write while it stops", async () => {
    const hosts = await restoredOn("ab");
    hosts.isReachable = () => false;
    await hosts.start("ab");
    let write: Promise<unknown> | undefined;
    const log = hosts.logs.get("b")!;
    const markDuplicate = log.markDuplicate.bind(log);
    log.markDuplicate = async (address) => {
      write = hosts.write("b", 1).catch((error: unknown) => error);
      await write;
      await markDuplicate(address);
    };
    hosts.isReachable = () => true;
    await hosts.clock.pass(3_000);
    expect(await write).toMatchObject({ ...advice, code: "UNAVAILABLE" });
  });

  it("one that has stopped does not start again, even if the other is down", async () => {
    const hosts = await restoredOn("ab");
    await hosts.start("a");
    await hosts.start("b");
    await hosts.close();
    await expect(hosts.open("b")).rejects.toMatchObject(advice);
  });
});

describe("A restored node", () => {
  it("stops if a cluster of its lineage has a leader, and leaves that cluster ready", async () => {
    const hosts = await restoredOn("a");
    await hosts.create("bcd", origin);
    await hosts.start("bcd");
    await hosts.start("a");
    expect([hosts.ready, hosts.errors.get("a")]).toMatchObject(["bcd", advice]);
  });

  it("stops if its old cluster dials it, although it lists no other node", async () => {
    const hosts = await restoredOn("");
    await hosts.create("abc", origin);
    await hosts.start("bc");
    await hosts.create("a", restoredId("a"));
    await hosts.start("a", { a: addressOf("a") });
    expect([hosts.ready, hosts.errors.get("a")]).toMatchObject(["bc", advice]);
  });

  it.each([false, true])(
    "that has taken a write outlasts the return of its old cluster (restart: %s)",
    async (restarts) => {
      const hosts = await restoredOn("");
      await hosts.create("abc", origin);
      await hosts.create("a", restoredId("a"));
      await hosts.start("a");
      await hosts.write("a", 1);
      if (restarts) await hosts.close();
      await hosts.start(restarts ? "bca" : "bc");
      await hosts.clock.pass(3_000);
      expect([hosts.ready, hosts.alarmed, hosts.errors.size]).toEqual(["abc", "abc", 0]);
    },
  );

  it("serves beside a survivor of its lineage that has no quorum", async () => {
    const hosts = await restoredOn("d");
    await hosts.create("abc", origin);
    await hosts.start("a");
    await hosts.start("d");
    expect(hosts.ready).toBe("d");
  });

  it("is not stopped by an unrelated cluster", async () => {
    const hosts = await restoredOn("b");
    await hosts.create("a", "f".repeat(32));
    await hosts.start("a");
    await hosts.start("b");
    expect(hosts.ready).toBe("ab");
  });
});
