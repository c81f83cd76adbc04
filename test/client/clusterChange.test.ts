/** A client that outlives its cluster: an empty cluster starts at the same address and reuses every identifier. */
import { type Cluster, connect } from "@quorate/client";
import { type JoinOptions, join, type NodeCluster } from "@quorate/node";
import { readDirectoryStore, rebuildDirectory, restoreSnapshot, saveDirectory } from "@quorate/node/restore";
import type { NodeId } from "@quorate/raft";
import { inspectSnapshotFile } from "@quorate/storage";
import { describe, expect, it, onTestFinished } from "vitest";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";

const changed = { code: "CLUSTER_CHANGED", retryable: true, outcome: "none" };

async function start(options: Partial<JoinOptions> = {}): Promise<NodeCluster> {
  const node = await join({
    id: "a",
    memory: options.dataDir === undefined,
    smallRevisions: true,
    listen: "ws://127.0.0.1:0",
    ...options,
  });
  onTestFinished(() => node.close());
  return node;
}

async function setUp(
  options: Partial<JoinOptions> = {},
): Promise<{ client: Cluster; replace: () => Promise<NodeCluster> }> {
  const first = await start(options);
  const client = connect({
    endpoints: [first.node.address],
    requestTimeoutMs: 30_000,
    followUnrelatedCluster: true,
  });
  onTestFinished(() => client.close());
  const replace = async (): Promise<NodeCluster> => {
    await first.close();
    return start({ ...options, listen: first.node.address });
  };
  return { client, replace };
}

describe("a client whose cluster is replaced", () => {
  it("lists its group member again, and its watcher sees no gap", async () => {
    const { client, replace } = await setUp();
    const group = client.group("api");
    const member = await group.join({ id: "x", data: 1 });
    const lists = group.watch()[Symbol.asyncIterator]();
    expect((await lists.next()).value).toHaveLength(1);
    const next = lists.next();
    const second = await replace();
    await second.lease.tryAcquire(member.lease.name);
    await expect.poll(() => second.group("api").members(), { timeout: 30_000 }).toHaveLength(1);
    await (await second.group("api").join({ id: "y" })).update(2);
    expect((await next).value).toContainEqual(expect.objectContaining({ id: "x", data: 1 }));
    await lists.return?.();
  });

  it("creates its schedule again, instead of taking it for removed", async () => {
    const { client, replace } = await setUp();
    await client.schedule("job", "@yearly", () => "ran").trigger({ wait: true });
    const control = (await replace()).schedule("job");
    await expect.poll(() => control.info(), { timeout: 30_000 }).toMatchObject({ cron: "@yearly" });
    expect(await control.trigger({ wait: true })).toMatchObject({ result: "ran" });
  });

  it("does not undo a later change of its schedule", async () => {
    const { client, replace } = await setUp();
    await client.schedule("job", "@yearly", () => {}).trigger({ wait: true });
    const later = (await replace()).schedule("job", "@daily", () => {});
    await expect.poll(() => later.info(), { timeout: 30_000 }).toMatchObject({ standbys: 1 });
    await later.close();
    await expect.poll(() => later.info(), { timeout: 30_000 }).toMatchObject({ standbys: 0 });
    await later.trigger({ wait: true });
    expect(await later.info()).toMatchObject({ cron: "@daily" });
  });

  it("writes under a new session if another client has its old session id", async () => {
    const { client, replace } = await setUp();
    await client.kv.put("old", 1);
    const [session] = client.metrics().sessions.open;
    const second = await replace();
    for (const n of [1, 2]) await second.kv.put("other", n);
    expect(second.metrics().sessions.open[0]?.id).toBe(session?.id);
    await client.kv.put("mine", 1);
    expect((await second.kv.get("mine"))?.value).toBe(1);
  });

  it("ends the watch of a machine, whose state may have gone backwards", async () => {
    const machine = { name: "m", initial: () => ({}), apply() {}, queries: { one: () => 1 } };
    const { client, replace } = await setUp({ machines: [machine] });
    const watch = client.machine(machine).watch("one");
    await watch.next();
    await Promise.all([expect(watch.next()).rejects.toMatchObject(changed), replace()]);
  });

  it("reloads a cache, even if the new cluster reuses a revision", async () => {
    const { client, replace } = await setUp();
    await client.kv.put("k", "old");
    const cache = await client.kv.cache("");
    await (await replace()).kv.put("k", "new");
    await expect.poll(() => cache.getValue("k"), { timeout: 30_000 }).toBe("new");
  });

  it("loses its lease, and cannot use it as a fence if the new cluster grants the same term", async () => {
    const { client, replace } = await setUp();
    const lease = await client.lease.acquire("job");
    const second = await replace();
    expect((await second.lease.acquire("job")).term).toBe(lease.term);
    await client.kv.put("k", 0);
    expect(lease.signal.reason).toMatchObject({ code: "LEASE_LOST", reason: "clusterChanged" });
    for (const { kv } of [client, second]) {
      await expect(kv.put("k", 1, { fence: lease })).rejects.toMatchObject(changed);
      await expect(kv.txn({ if: [{ holds: lease }], then: [{ delete: "k" }] })).rejects.toMatchObject(
        changed,
      );
      await expect(kv.delete("k", { fence: lease })).rejects.toMatchObject(changed);
    }
    expect((await second.kv.get("k"))?.value).toBe(0);
  });

  it.each<[string, (client: Cluster) => Promise<unknown>]>([
    ["a conditional put", ({ kv }) => kv.put("k", 3, { ifRevision: 1 })],
    ["a conditional delete", ({ kv }) => kv.delete("k", { ifRevision: 1 })],
    [
      "a conditional transaction",
      ({ kv }) => kv.txn({ if: [{ key: "k", modRevision: 1 }], then: [{ delete: "k" }] }),
    ],
    ["a read of a past revision", ({ kv }) => kv.get("k", { revision: 1 })],
    ["a watch from a revision", ({ kv }) => kv.watch({ key: "k" }, { from: 1 }).started()],
    ["a request to close a session", ({ sessions }) => sessions.close(3)],
    ["a membership change", ({ members }) => members.remove("a")],
  ])("does not send %s to the new cluster", async (_, call) => {
    const first = await start();
    const client = connect({
      endpoints: [first.node.address],
      session: false,
      requestTimeoutMs: 30_000,
      followUnrelatedCluster: true,
    });
    onTestFinished(() => client.close());
    await client.kv.put("k", 1);
    await first.close();
    const second = await start({ listen: first.node.address });
    await second.kv.put("k", 2);
    await expect(call(client)).rejects.toMatchObject(changed);
    expect((await client.kv.get("k"))?.value).toBe(2);
  });

  it.each(["ack", "nack", "extend"] as const)(
    "cannot %s a new message that has the id and term of its own",
    async (method) => {
      const { client, replace } = await setUp();
      const deliver = ({ queue }: Cluster) =>
        queue("q")
          .send(1)
          .then(() => queue("q").receive());
      const old = await deliver(client);
      const current = await deliver(await replace());
      expect([current.id, current.term]).toEqual([old.id, old.term]);
      await client.kv.get("k");
      await expect(old[method]()).rejects.toMatchObject({
        code: method === "extend" ? "LEASE_LOST" : "STALE_TERM",
      });
      await current.ack();
    },
  );

  it("does not remove a new barrier that has the revision of its own", async () => {
    const { client, replace } = await setUp();
    const old = await client.barrier("b").set();
    await (await replace()).barrier("b").set();
    await client.kv.get("k");
    await old[Symbol.asyncDispose]();
    expect(await client.barrier("b").isSet()).toBe(true);
  });

  it("fails its watches and cursors", async () => {
    const { client, replace } = await setUp();
    for (const key of ["a", "b"]) await client.kv.put(key, 1);
    const { cursor = "" } = await client.kv.list({ prefix: "" }, { limit: 1 });
    const watch = client.kv.watch({ prefix: "" });
    await watch.started();
    await replace();
    await expect(watch[Symbol.asyncIterator]().next()).rejects.toMatchObject(changed);
    await expect(client.kv.list({ prefix: "" }, { cursor })).rejects.toMatchObject(changed);
  });

  it("continues a lease watch with the state of the new cluster", async () => {
    const { client, replace } = await setUp();
    for (let n = 0; n < 10; n += 1) await client.kv.put("k", n);
    await client.lease.acquire("job", { holder: "old" });
    const states = client.lease.watch("job")[Symbol.asyncIterator]();
    expect((await states.next()).value).toMatchObject({ holder: "old", term: 11 });
    await (await replace()).lease.acquire("job", { holder: "new" });
    expect((await states.next()).value).toMatchObject({ holder: "new", term: 1 });
  });
});

it("does not return to a replaced cluster whose revision is lower", async () => {
  const dataDir = temporaryDirectory();
  const first = await start({ dataDir, smallRevisions: true });
  const listen = first.node.address;
  await using client = connect({
    endpoints: [listen],
    requestTimeoutMs: 30_000,
    followUnrelatedCluster: true,
  });
  await client.kv.put("k", "first");
  await first.close();
  const second = await start({ listen, minRevision: 1_000 });
  await second.kv.put("k", "second");
  expect((await client.kv.get("k"))?.value).toBe("second");
  await second.close();
  const revived = await start({ listen, dataDir });
  expect((await revived.kv.get("k"))?.value).toBe("first");
  await expect(client.kv.put("k", "third", { timeoutMs: 500 })).rejects.toMatchObject({ code: "TIMED_OUT" });
  await revived.close();
});

it("follows restores and rebuilds by default, but never back to an earlier cluster", async () => {
  const directory = temporaryDirectory();
  const backup = `${directory}/backup`;
  let node = await start({ dataDir: `${directory}/0` });
  const { address } = node.node;
  const restart = async (name: number, prepare: (dataDir: string) => Promise<unknown>): Promise<void> => {
    await node.close();
    await prepare(`${directory}/${name}`);
    node = await start({ listen: address, dataDir: `${directory}/${name}` });
    await node.kv.put("k", name, { timeoutMs: 30_000 });
  };
  const restore = async (dataDir: string) =>
    restoreSnapshot(backup, await inspectSnapshotFile(backup), { dataDir, nodeId: "a" as NodeId, address });
  await using client = connect({ endpoints: [address], requestTimeoutMs: 30_000 });
  const read = async (): Promise<unknown> => (await client.kv.get("k"))?.value;
  await restart(0, (dataDir) => saveDirectory(dataDir, backup));
  expect(await read()).toBe(0);
  // The client misses the first successor.
  await restart(1, restore);
  await restart(1, async (dataDir) =>
    rebuildDirectory(await readDirectoryStore(dataDir), { now: new Date() }),
  );
  expect(await read()).toBe(1);
  await restart(2, restore);
  expect(await read()).toBe(2);

  await restart(1, async () => {});
  await using late = connect({ endpoints: [address], requestTimeoutMs: 30_000 });
  await late.kv.get("k");
  await restart(0, async () => {});
  for (const each of [client, late]) {
    const failure = () => each.kv.get("k", { timeoutMs: 300 }).catch(String);
    await expect.poll(failure, { timeout: 30_000 }).toContain("outdated cluster");
  }
  await restart(3, async () => {});
  await expect(read()).rejects.toMatchObject({ code: "WRONG_CLUSTER" });
});

describe("minRevision", () => {
  it("raises the first revision and term of an empty cluster without ending its watches", async () => {
    const node = await start({ minRevision: 2e15 });
    const watch = node.kv.watch({ key: "k" });
    await watch.started();
    expect((await node.lease.acquire("job")).term).toBe(2e15 + 1);
    await node.kv.put("k", 1);
    expect((await watch[Symbol.asyncIterator]().next()).value).toMatchObject({ revision: 2e15 + 2 });
  });

  it.each([-1, 0.5, Number.NaN, 9e15])("rejects %s", async (minRevision) => {
    await expect(start({ minRevision })).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
  });
});
