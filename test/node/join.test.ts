/** Real nodes in this process, mostly on an in-memory network. */

import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join as pathOf } from "node:path";
import { type Network, QuorateError, silentLogger, systemClock, systemRandom } from "@quorate/base";
import { connect } from "@quorate/client";
import { type JoinOptions, join, type NodeCluster } from "@quorate/node";
import { type AssembledNode, assembleNode, type NodePorts, raftStatusOf } from "@quorate/node/internal";
import type { LogStore } from "@quorate/raft";
import { MemoryBatchStore, MemorySlotFile, MemorySnapshotFiles, openLog } from "@quorate/storage/internal";
import { memoryNetwork } from "@quorate/transport/links";
import { afterEach, describe, expect, it, vi } from "vitest";
import { errorFrom } from "../client/fakeCluster.ts";
import { withPorts } from "../harness/internals.ts";
import { deadline, until } from "../transport/harness.ts";

const started: { close(): Promise<void> }[] = [];
const directories: string[] = [];

afterEach(async () => {
  await Promise.all(started.splice(0).map((cluster) => cluster.close()));
  for (const directory of directories.splice(0)) await rm(directory, { recursive: true, force: true });
});

function kept<T extends { close(): Promise<void> }>(cluster: T): T {
  started.push(cluster);
  return cluster;
}

const peers = { a: "ws://10.0.0.1:7101", b: "ws://10.0.0.2:7101", c: "ws://10.0.0.3:7101" };

async function three(network: Network): Promise<NodeCluster[]> {
  const ids = Object.keys(peers);
  return Promise.all(
    ids.map(async (id) =>
      kept(await join({ id, peers, memory: true, ...withPorts({ network }), insecure: true })),
    ),
  );
}

async function leaderAmong(clusters: readonly NodeCluster[]): Promise<NodeCluster> {
  const leads = (cluster: NodeCluster): boolean => cluster.node.status().role === "leader";
  await until(() => clusters.some(leads), "a leader");
  return clusters.find(leads) as NodeCluster;
}

describe("a single node", () => {
  it("forms an in-memory cluster from only an id", async () => {
    const cluster = kept(await join({ id: "a" }));
    const { revision } = await cluster.kv.put("jobs/1", { state: "new" });
    expect(await cluster.kv.get("jobs/1")).toMatchObject({ value: { state: "new" }, modRevision: revision });
    expect(await cluster.status()).toMatchObject({ leader: "a", nodes: [{ id: "a", role: "leader" }] });
  });

  it("listens on an ephemeral port and serves only clients with the secret", async () => {
    const secret = "a secret of this test";
    const cluster = kept(await join({ id: "a", memory: true, listen: "ws://127.0.0.1:0", secret }));
    expect(cluster.node.address).toMatch(/^ws:\/\/127\.0\.0\.1:[1-9]\d*$/);
    const endpoints = [cluster.node.address];
    const client = kept(connect({ endpoints, secret }));
    const { revision } = await client.kv.put("key", "value");
    expect(await cluster.kv.get("key")).toMatchObject({ value: "value", modRevision: revision });
    const unauthorized = kept(connect({ endpoints, secret: "another secret altogether" }));
    expect(await errorFrom(unauthorized.kv.get("key"))).toMatchObject({
      code: "UNAUTHENTICATED",
      outcome: "none",
    });
  });

  it("keeps its data across a restart", async () => {
    const dataDir = await mkdtemp(pathOf(tmpdir(), "quorate-join-"));
    directories.push(dataDir);
    const first = await join({ id: "a", dataDir });
    const { revision } = await first.kv.put("key", "value");
    await first.close();
    const second = kept(await join({ id: "a", dataDir }));
    expect(await second.kv.get("key")).toMatchObject({ value: "value", modRevision: revision });
    expect(await errorFrom(join({ id: "a", dataDir, directoryWaitMs: 0 }))).toMatchObject({
      code: "IN_USE",
    });
  });
});

describe("three nodes", () => {
  it("read each other's writes", async () => {
    const clusters = await three(memoryNetwork());
    for (const [n, writer] of clusters.entries()) {
      const { revision } = await writer.kv.put("key", n);
      for (const reader of clusters) {
        expect(await reader.kv.get("key")).toMatchObject({ value: n, modRevision: revision });
      }
    }
    const status = await clusters[0]!.status();
    expect(status.nodes.map((node) => node.id)).toEqual(["a", "b", "c"]);
    expect(status.nodes.filter((node) => node.role === "leader")).toHaveLength(1);
  });

  it("execute each in-flight write exactly once when the leader closes", async () => {
    const network = memoryNetwork();
    const clusters = await three(network);
    const leader = await leaderAmong(clusters);
    const survivor = clusters.find((cluster) => cluster !== leader) as NodeCluster;
    await survivor.kv.put("warm", 1);
    const writes = Array.from({ length: 300 }, (_, n) => survivor.kv.put(`key/${n}`, n));
    await leader.close();
    const revisions = (await deadline(Promise.all(writes))).map(({ revision }) => revision);
    expect(new Set(revisions).size).toBe(300);
    const { entries } = await survivor.kv.list({ prefix: "key/" }, { limit: 1_000 });
    expect(entries).toHaveLength(300);
    expect(entries.every((entry) => entry.version === 1)).toBe(true);
  });

  it("time out writes and linearizable reads without a majority", async () => {
    const clusters = await three(memoryNetwork());
    await clusters[0]!.kv.put("key", 1);
    const left = clusters[0]!;
    await Promise.all(clusters.slice(1).map((cluster) => cluster.close()));
    const write = await errorFrom(left.kv.put("key", 2, { timeoutMs: 800 }));
    const read = await errorFrom(left.kv.get("key", { timeoutMs: 800 }));
    expect(write).toMatchObject({ code: "TIMED_OUT" });
    expect(read).toMatchObject({ code: "TIMED_OUT", outcome: "none" });
    expect(await left.kv.get("key", { consistency: "local" })).toMatchObject({ value: 1 });
  });
});

describe("close", () => {
  it("ends the session, resolves closed, frees the address and is idempotent", async () => {
    const network = memoryNetwork();
    const clusters = await three(network);
    await Promise.all(clusters.map((cluster) => cluster.kv.put("key", 1)));
    const [first, ...others] = clusters as [NodeCluster, ...NodeCluster[]];
    expect(await others[0]!.sessions.list()).toHaveLength(3);
    const closed = first.close();
    await first.close();
    await closed;
    await expect(first.node.closed).resolves.toBeUndefined();
    await expect.poll(() => others[0]!.sessions.list(), { timeout: 30_000 }).toHaveLength(2);
    expect(await errorFrom(first.kv.get("key"))).toMatchObject({ code: "CLOSED" });
    const again = await network.listen(peers.a, () => ({ kind: "refuse", code: "ROLE", reason: "A test." }));
    await again.close();
  });
});

const bad = "ws://10.0.0.4:7101";
const good = "ws://10.0.0.5:7101";

/** Starts three members that cannot reach `bad`, and returns the options for a fourth. */
async function threeAndJoiner() {
  const network = memoryNetwork();
  const dataDir = await mkdtemp(pathOf(tmpdir(), "quorate-join-"));
  directories.push(dataDir);
  const others = await three({
    ...network,
    dial: (to, ...more) =>
      to === bad ? Promise.reject(new Error("no route to host")) : network.dial(to, ...more),
  });
  await others[0]?.members.setTargetVoters(4);
  const timing = { heartbeatMs: 15, electionTimeoutMs: { min: 30, max: 60 } };
  return { others, d: { id: "d", seeds: [peers.a], dataDir, network, insecure: true, ...timing } };
}

describe("a node that joins with an unreachable address", () => {
  it("stops with an error, and can join with the same directory at another address", async () => {
    const { others, d } = await threeAndJoiner();
    const unreachable = kept(await join({ ...d, listen: bad }));
    expect(await errorFrom(deadline(unreachable.node.closed))).toMatchObject({
      code: "TIMED_OUT",
      message: expect.stringMatching(
        /can reach it at ws:\/\/10\.0\.0\.4:7101.*reachable listen address.*remove member d/,
      ),
    });
    kept(await join({ ...d, listen: good }));
    const voters = (): readonly string[] =>
      raftStatusOf(others[0]!.node).configuration?.voters.map(
        ({ id, address }) => `${id.slice(0, 1)} ${address}`,
      ) ?? [];
    await until(() => voters().includes(`d ${good}`), "d is a voter");
  });

  it("ignores an old removal in the log after it was added again", async () => {
    const { others, d } = await threeAndJoiner();
    const [first] = others as [NodeCluster];
    const unreachable = kept(await join({ ...d, listen: bad }));
    expect(await errorFrom(deadline(unreachable.node.closed))).toMatchObject({ code: "TIMED_OUT" });
    await first.members.change([{ kind: "leave", member: "d" }]);
    // Spread the log over several messages, so that the node commits its removal before it sees that it was
    // added again.
    for (let at = 0; at < 3; at += 1) await first.kv.put(`large/${at}`, "x".repeat(900_000));
    const again = kept(await join({ ...d, listen: good }));
    const isVoter = (): boolean =>
      raftStatusOf(first.node).configuration?.voters.some(({ address }) => address === good) === true;
    await Promise.race([until(isVoter, "d is a voter"), again.node.closed]);
    // A second removal is reported with its own index.
    const { index } = await first.members.remove("d");
    expect(await errorFrom(deadline(again.node.closed))).toMatchObject({
      code: "REMOVED",
      message: expect.stringContaining(`entry ${index} of its log removes it`),
    });
  });
});

describe("a node that joins with the id of the leader", () => {
  it("is rejected and leaves the membership unchanged", async () => {
    const options = { id: "a", memory: true, network: memoryNetwork(), insecure: true };
    await using leader = await join({ ...options, listen: peers.a });
    const before = await leader.members.list();
    await expect(join({ ...options, listen: good, seeds: [peers.a] }).then(kept)).rejects.toMatchObject({
      code: "MEMBERSHIP_CHANGE_REJECTED",
      retryable: false,
      outcome: "none",
      message: expect.stringContaining('The node id "a" is in use by the running leader'),
    });
    expect(await leader.members.list()).toEqual(before);
  });
});

describe("a node that joins from behind a proxy", () => {
  it("becomes a voter at its advertised address", async () => {
    const network = memoryNetwork();
    const listen = "ws://0.0.0.0:9000";
    const [first] = await three({
      ...network,
      dial: (to, ...more) => network.dial(to === good ? listen : to, ...more),
    });
    await first?.members.setTargetVoters(4);
    const options = { id: "d", seeds: [peers.a], memory: true, network, insecure: true, listen };
    expect((await errorFrom(join(options))).message).toContain("Set advertise");
    expect(kept(await join({ ...options, advertise: good })).node.address).toBe(good);
    const voters = () => raftStatusOf(first!.node).configuration?.voters ?? [];
    await until(() => voters().some(({ address }) => address === good), "d is a voter");
  });
});

describe("a node that is removed", () => {
  it("responds to its own removal request, closes with REMOVED and fails pending calls", async () => {
    const clusters = await three(memoryNetwork());
    const leader = await leaderAmong(clusters);
    for (const leaves of [clusters.find((one) => one !== leader) as NodeCluster, leader]) {
      const watch = leaves.kv.watch({ prefix: "" });
      const list = await leaves.members.remove(leaves.node.id);
      expect(list.members.map(({ id }) => id)).not.toContain(leaves.node.id);
      const watched = errorFrom(
        (async () => {
          for await (const _ of watch);
        })(),
      );
      expect(await errorFrom(deadline(leaves.node.closed))).toMatchObject({
        code: "REMOVED",
        message: expect.stringMatching(
          /^\w+\.\w+ was removed from cluster \w+: entry \d+ of its log removes it/,
        ),
      });
      expect(await watched).toMatchObject({ code: "CLOSED" });
      const late = await errorFrom(leaves.kv.get("key"));
      expect(late).toMatchObject({ code: "CLOSED", message: expect.stringContaining("was removed from") });
      const { standing, removedAt, warnings } = raftStatusOf(leaves.node);
      expect([standing, warnings.at(-1)?.message]).toEqual([
        "closed",
        `Log entry ${removedAt} removed this node from the cluster.`,
      ]);
    }
    const last = clusters.find((one) => one.node.status().standing !== "closed") as NodeCluster;
    await last.kv.put("key", "one is left");
    expect(await errorFrom(last.members.remove(last.node.id))).toMatchObject({
      code: "MEMBERSHIP_CHANGE_REJECTED",
    });
  });
});

it("a new member becomes a voter after all other nodes have changed their addresses", async () => {
  const directory = await mkdtemp(pathOf(tmpdir(), "quorate-join-"));
  directories.push(directory);
  const network = memoryNetwork();
  const start = async (id: string, options: Partial<JoinOptions>) =>
    kept(
      await join({
        id,
        ...withPorts({ network }),
        insecure: true,
        dataDir: pathOf(directory, id),
        ...options,
      }),
    );
  const startAll = (addresses: typeof peers) =>
    Promise.all(Object.keys(addresses).map((id) => start(id, { peers: addresses })));
  const before = await startAll(peers);
  await before[0]?.members.setTargetVoters(5, { timeoutMs: 60_000 });
  await Promise.all(before.map((cluster) => cluster.close()));
  const moved = { a: "ws://10.0.1.1:7101", b: "ws://10.0.1.2:7101", c: "ws://10.0.1.3:7101" };
  await startAll(moved);
  const { node } = await start("d", { listen: "ws://10.0.1.4:7101", seeds: Object.values(moved) });
  await expect.poll(() => node.status().standing, { timeout: 60_000 }).toBe("voter");
});

describe("a node whose storage fails", () => {
  it("stops with the cause and fails in-flight writes with an unknown outcome", async () => {
    const disk = await brokenDisk();
    const node = kept(await assembled({ log: disk.log }));
    await node.kv.put("key", 1);
    disk.fail();
    const put = await errorFrom(node.kv.put("key", 2));
    expect(put).toMatchObject({ code: "CLOSED", outcome: "unknown" });
    expect(put.message).toContain("The embedded node stopped");
    expect(await errorFrom(node.node.closed)).toMatchObject({ code: "STORAGE_FAILED" });
    expect(node.server.connections).toBe(0);
    expect(node.server.requestsInFlight).toBe(0);
  });

  it("loses its leases, which starts exitOnLossMs", async () => {
    const disk = await brokenDisk();
    const node = kept(await assembled({ log: disk.log }));
    const exited = new AbortController();
    using _exit = vi.spyOn(process, "exit").mockImplementation(() => exited.abort() as never);
    const work = async (): Promise<void> => {
      disk.fail();
      await Promise.all([errorFrom(node.kv.put("key", 1)), once(exited.signal, "abort")]);
    };
    const running = node.lock("job").run(work, { exitOnLossMs: 1 });
    expect(await errorFrom(running)).toMatchObject({ code: "LEASE_LOST", reason: "nodeStopped" });
  });
});

async function assembled(ports: Pick<NodePorts, "log">): Promise<AssembledNode> {
  return assembleNode(
    {
      ...ports,
      network: memoryNetwork(),
      clock: systemClock(),
      random: systemRandom(),
      logger: silentLogger,
    },
    {
      id: "a",
      listen: undefined,
      peers: undefined,
      raft: { heartbeatMs: 50, electionTimeoutMinMs: 150, electionTimeoutMaxMs: 300 },
      client: { requestTimeoutMs: 5_000, sessionTtlMs: 15_000, session: true },
      pid: 1,
    },
  );
}

async function brokenDisk(): Promise<{ log: LogStore; fail(): void }> {
  let isBroken = false;
  const slots = new MemorySlotFile();
  const log = await openLog({
    batches: new MemoryBatchStore(),
    slots: {
      write: (first, content) =>
        isBroken ? Promise.reject(new Error("EIO: i/o error, fsync")) : slots.write(first, content),
      read: () => slots.read(),
      close: () => slots.close(),
    },
    snapshots: new MemorySnapshotFiles(),
    nodeId: "a" as never,
    random: systemRandom(),
    location: "memory",
    mayCreate: true,
  });
  return {
    log,
    fail() {
      isBroken = true;
    },
  };
}

describe("invalid options", () => {
  it("are rejected with their values before anything is opened", async () => {
    const one = { a: "ws://127.0.0.1:7101" };
    const cases: [Parameters<typeof join>[0], RegExp][] = [
      [{ id: "a b" }, /^id .*"a b"/],
      [
        { id: "a", memory: true, dataDir: "./data" },
        /memory and dataDir \(\.\/data\) cannot be used together/,
      ],
      [{ id: "d", peers, memory: true }, /include this node \(d\), but lists a, b, c/],
      [{ id: "a", peers, insecure: true }, /Node a has no data directory/],
      [{ id: "a", peers: { ...peers, b: peers.a }, memory: true }, /a and b the same address/],
      [
        { id: "a", peers: { ...peers, b: "ws://10.0.0.2:0" }, memory: true },
        /b in peers .* cannot use port 0/,
      ],
      [{ id: "a", peers: one, listen: "ws://127.0.0.1:0" }, /cannot use port 0 with peers/],
      [{ id: "a", peers, memory: true }, /can be reached from other machines/],
      [{ id: "a", listen: "ws://0.0.0.0:7101" }, /can be reached from other machines/],
      [{ id: "a", heartbeatMs: 80 }, /heartbeatMs \(80\).*electionTimeoutMs\.min \(150\)/],
      [{ id: "a", electionTimeoutMs: { min: 300, max: 300 } }, /min \(300\).*max \(300\)/],
      [{ id: "a", sessionTtlMs: 1_100 }, /sessionTtlMs \(1100\).*at least 1200.*\(300\)/],
      [{ id: "a", requestTimeoutMs: 0 }, /^requestTimeoutMs .* is 0/],
    ];
    for (const [options, message] of cases) {
      const error = await errorFrom(join(options));
      expect(error).toBeInstanceOf(QuorateError);
      expect(error.code).toBe("INVALID_ARGUMENT");
      expect(error.message).toMatch(message);
    }
    const eight = Object.fromEntries([..."abcdefgh"].map((id, at) => [id, `ws://10.0.0.${at + 1}:7101`]));
    expect(
      (await errorFrom(join({ id: "a", peers: eight, memory: true, autopilot: false }))).message,
    ).toMatch(/8 nodes, but the limit is 7/);
  });
});
