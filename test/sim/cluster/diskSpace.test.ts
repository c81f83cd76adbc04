/** Runs clusters on small volumes in virtual time. A write that does not fit fails, as it does on a real disk. */

import { silentLogger } from "@quorate/base";
import { type Cluster, defineMachine } from "@quorate/client";
import { createCluster } from "@quorate/client/internal";
import { hashState } from "@quorate/kv/machine";
import { type AssembledNode, assembleNode } from "@quorate/node/internal";
import type { NodeEvent, NodeId } from "@quorate/raft";
import * as sim from "@quorate/sim";
import { MemoryBatchStore, MemorySlotFile, MemorySnapshotFiles, openLog } from "@quorate/storage/internal";
import { describe, expect, it } from "vitest";
import { loadMachines } from "../../../packages/node/src/hosting/runner.ts";
import { outcomeIn } from "../harness/outcome.ts";

const KiB = 1_024;
const names = ["a", "b", "c"];
const value = new Uint8Array(32 * KiB);
const refused = { code: "QUOTA_EXCEEDED", outcome: "none", message: expect.stringContaining("disk space") };

/** Stores each command, and forgets all of them on an empty one. */
const list = defineMachine({
  name: "list",
  initial: (): string[] => [],
  apply: (state, item: string) => (item === "" ? state.splice(0).length : state.push(item)),
});

class Volume {
  sizeBytes = 4_096 * KiB;
  /** The space that other programs use. */
  foreignBytes = 0;
  batches = new MemoryBatchStore();
  slots = new MemorySlotFile();
  files = new MemorySnapshotFiles();

  async freeBytes(): Promise<number> {
    const log = this.batches.contents().reduce((sum, [, stored]) => sum + stored.length, 0);
    const snapshots = (await this.files.list()).reduce((sum, { bytes }) => sum + bytes, 0);
    return this.sizeBytes - this.foreignBytes - log - snapshots;
  }

  async leaveFree(bytes: number): Promise<void> {
    this.foreignBytes += (await this.freeBytes()) - bytes;
  }

  mount(): Pick<Parameters<typeof openLog>[0], "batches" | "slots" | "snapshots"> {
    const batches = new MemoryBatchStore(this.batches.contents());
    const files = new MemorySnapshotFiles(this.files.contents());
    Object.assign(this, { batches, files, slots: new MemorySlotFile(this.slots.contents()) });
    const checked = <Args extends unknown[]>(write: (...args: Args) => Promise<void>) => {
      return async (...args: Args): Promise<void> => {
        await write(...args);
        if ((await this.freeBytes()) < 0) throw new Error("ENOSPC: no space left on device");
      };
    };
    return {
      slots: this.slots,
      batches: Object.assign(batches, { write: checked(batches.write.bind(batches)) }),
      snapshots: Object.assign(files, {
        append: checked(files.append.bind(files)),
        space: async () => ({ freeBytes: await this.freeBytes(), sizeBytes: this.sizeBytes }),
      }),
    };
  }
}

interface Member {
  readonly volume: Volume;
  readonly node: AssembledNode;
  readonly events: NodeEvent[];
  stop(): Promise<void>;
}

/** Starts three nodes, of which `a` leads. The volumes of `a` and `b` are large. */
async function start({ isSizeKnown = true } = {}) {
  const { world, history, cluster } = sim.openSimulation({
    seed: 1,
    nodes: 3,
    layer: "store",
    profile: sim.healthyProfile,
  });
  const run = (forMs: number, isDone?: () => boolean) => sim.runFor({ world, history }, forMs, isDone);
  const outcome = <T>(promise: Promise<T>): Promise<T> => outcomeIn(run, promise, 60_000);
  const peers = Object.fromEntries(names.map((name) => [name, cluster.host(name).address]));
  let starts = 0;
  const portsOf = (name: string) => {
    const process = world.process(name);
    starts += 1;
    const [network, random] = [world.network.portOf(process, name), world.random(`start ${starts}`)];
    return { process, network, random, clock: process.clock, logger: silentLogger };
  };
  const client = { requestTimeoutMs: 5_000, sessionTtlMs: 5_000, session: true };
  const boot = async (id: string, volume: Volume): Promise<Member> => {
    const { process, ...ports } = portsOf(id);
    const log = await openLog({ ...volume.mount(), nodeId: id as NodeId, random: ports.random });
    const raft = { heartbeatMs: 50, electionTimeoutMinMs: 150, electionTimeoutMaxMs: 300 };
    const node = await outcome(
      assembleNode(
        { ...ports, log, machines: await loadMachines([list], silentLogger, ports.clock) },
        { id, listen: peers[id], peers, raft, client: { ...client, session: false }, pid: starts },
      ),
    );
    if (!isSizeKnown) node.host.machine.sizeBytes = () => 0;
    const events: NodeEvent[] = [];
    node.raft.observe((event) => events.push(event));
    const stop = async (): Promise<void> => {
      await outcome(node.close());
      process.kill();
      world.network.processEnded(process, false);
    };
    return { volume, node, events, stop };
  };
  const large = (): Volume => Object.assign(new Volume(), { sizeBytes: 2 ** 32 });
  const [a, b, c] = [await boot("a", large()), await boot("b", large()), await boot("c", new Volume())];
  const app: Cluster = createCluster(portsOf("client"), { ...client, endpoints: Object.values(peers) });
  const lead = async (target: string): Promise<void> => {
    await run(1_000);
    await outcome(app.transferLeadership({ target }));
  };
  await outcome(app.kv.put("first", 1));
  await lead("a");
  const write = async (count: number, keys = count): Promise<void> => {
    for (let at = 0; at < count; at += 1) await outcome(app.kv.put(`k/${at % keys}`, value));
  };
  const expectConverged = async (members = [a, b, c]): Promise<void> => {
    await run(2_000);
    expect(members.map(({ node }) => node.raft.status().lifecycle)).not.toContain("closed");
    expect(new Set(members.map(({ node }) => hashState(node.host.store))).size).toBe(1);
  };
  return { a, b, c, app, run, outcome, boot, lead, write, expectConverged };
}

function count({ events }: Member, kind: NodeEvent["kind"]): number {
  return events.filter((event) => event.kind === kind).length;
}

describe("a cluster with a small disk", () => {
  it.each(["a", "c"])("refuses growth until the operator deletes data, if %s leads", async (leader) => {
    const { app, run, outcome, lead, write, expectConverged } = await start();
    await lead(leader);
    await expect(write(200)).rejects.toMatchObject({ ...refused, message: expect.stringContaining("on c.") });
    await run(3_000);
    await write(200).catch(() => {});
    await run(3_000);
    await expect(write(200)).rejects.toMatchObject(refused);
    const { nodes } = await outcome(app.status());
    expect(nodes.filter(({ warnings }) => /Disk space is low/.test(warnings.join()))).toMatchObject([
      { id: "c" },
    ]);
    await outcome(app.kv.deleteRange({ prefix: "k/" }));
    const { revision } = await outcome(app.kv.delete("first"));
    await outcome(app.kv.compact(revision));
    await run(3_000);
    await write(20);
    await expectConverged();
  });

  it("accepts any amount of writes if the state fits, and sends no snapshot", async () => {
    const { c, app, outcome, write, expectConverged } = await start();
    await outcome(app.kv.limit({ historyBytes: 256 * KiB }));
    await write(250, 10);
    await expectConverged();
    expect([count(c, "snapshotFailed"), count(c, "snapshotInstalled")]).toEqual([0, 0]);
    expect(count(c, "snapshotTaken")).toBeLessThan(15);
  });

  it("keeps leases, queues and small updates working, and then only what frees space", async () => {
    const { c, app, run, outcome, lead, expectConverged } = await start();
    const queue = app.queue("jobs");
    await outcome(queue.send("work"));
    await outcome(app.kv.put("long", "0123456789"));
    await c.volume.leaveFree(900 * KiB);
    await run(1_500);
    await lead("b");
    await expect(outcome(app.kv.put("new", 1))).rejects.toMatchObject(refused);
    await expect(outcome(app.kv.put("first", 12))).rejects.toMatchObject(refused);
    await expect(outcome(app.kv.increment("counter"))).rejects.toMatchObject(refused);
    const either = app.kv.txn().if({ key: "first", version: 0 }).then({ delete: "long" });
    await expect(outcome(either.else({ put: "new", value: 1 }).commit())).rejects.toMatchObject(refused);
    await outcome(app.kv.put("first", 2));
    await outcome(app.kv.put("lock", "", { attached: true }));
    await outcome((await outcome(queue.receive()))!.ack());

    await c.volume.leaveFree(300 * KiB);
    await run(1_500);
    await expect(outcome(app.kv.put("first", 3))).rejects.toMatchObject(refused);
    await outcome(app.kv.put("long", "0"));
    const lease = await outcome(app.lease.acquire("job"));
    await run(12_000);
    expect(lease.signal.aborted).toBe(false);
    await outcome(lease.release());
    await outcome(app.kv.delete("first"));

    c.volume.foreignBytes = 0;
    await run(1_500);
    await outcome(app.kv.put("new", value));
    await expectConverged();
  });

  it("counts the state of a machine, keeps room for its image, and lets a command shrink it", async () => {
    const { c, app, run, outcome, write, expectConverged } = await start();
    const grow = async (): Promise<void> => {
      for (let at = 0; at < 200; at += 1) await outcome(app.machine(list).propose("x".repeat(16 * KiB)));
    };
    for (let round = 0; round < 3; round += 1) {
      await expect(grow()).rejects.toMatchObject(refused);
      await run(6_000);
    }
    const stateBytes = c.node.host.machine.sizeBytes?.() ?? 0;
    expect(stateBytes).toBeGreaterThan(512 * KiB);
    expect(await c.volume.freeBytes()).toBeGreaterThan(2 * stateBytes + 512 * KiB);
    expect(count(c, "snapshotFailed")).toBe(0);
    await outcome(app.machine(list).propose(""));
    await run(8_000);
    await write(20);
    await expectConverged();
  });

  it("refuses large commands of every kind, and machine commands once the disk is full", async () => {
    const { c, app, run, outcome } = await start();
    const lease = await outcome(app.lease.acquire("held"));
    await c.volume.leaveFree(300 * KiB);
    await run(1_500);
    const data = new Uint8Array(4 * KiB);
    const prefixes = Array.from({ length: 32 }, (_, at) => String(at).padEnd(200, "x"));
    for (const send of [
      () => app.lease.acquire("new", { data }),
      () => lease.proclaim(data),
      () => app.kv.txn().if({ key: "first", value }).then({ delete: "first" }).commit(),
      () => app.roles.add("role", { read: prefixes }),
      () => app.machine(list).propose("x"),
    ])
      await expect(outcome<unknown>(send()), String(send)).rejects.toMatchObject(refused);
    await outcome(lease.proclaim(new Uint8Array(KiB)));
    await outcome(app.kv.delete("k".repeat(4 * KiB)));
  });

  it("stops small commands before they fill a disk that the majority needs", async () => {
    const { a, b, c, app, run, outcome, expectConverged } = await start();
    const lease = await outcome(app.lease.acquire("held"));
    const update = async (times: number): Promise<void> => {
      for (let at = 0; at < times; at += 1) await outcome(lease.proclaim(new Uint8Array(KiB)));
    };
    await c.volume.leaveFree(200 * KiB);
    await run(1_500);
    expect(c.node.raft.status().disk?.level).toBe("exhausted");
    await update(1);
    await b.stop();
    await run(1_500);
    await expect(update(300)).rejects.toMatchObject(refused);
    await run(12_000);
    expect(lease.signal.aborted).toBe(false);
    await outcome(lease.release());
    await expect(outcome(app.lease.acquire("held"))).rejects.toMatchObject(refused);
    const refusals = () => [a, c].map(({ node }) => node.server.requestCounts.failures.QUOTA_EXCEEDED);
    const before = refusals();
    await run(3_000);
    expect(refusals(), "a refused acquire needs no cancellation").toEqual(before);
    c.volume.foreignBytes = 0;
    await run(1_500);
    await outcome(app.lease.acquire("held"));
    await expectConverged([a, c]);
  });

  it("accepts growth again once the member with the full disk has stopped", async () => {
    const { c, run, write } = await start();
    await c.volume.leaveFree(300 * KiB);
    await run(1_500);
    await expect(write(1)).rejects.toMatchObject(refused);
    await c.stop();
    await run(6_000);
    await write(1);
  });

  it("does not let a learner stop the writes", async () => {
    const { c, app, run, outcome, write } = await start();
    await outcome(app.members.demote("c"));
    await c.volume.leaveFree(600 * KiB);
    await run(1_500);
    expect(c.node.raft.status().disk?.level).toBe("low");
    await write(1);
  });

  it("abandons a snapshot that is larger than expected before the disk is full", async () => {
    const { c, run, write, expectConverged } = await start({ isSizeKnown: false });
    await expect(write(200)).rejects.toMatchObject(refused);
    await run(20_000);
    const failures = c.events.filter((event) => event.kind === "snapshotFailed");
    expect(failures).toMatchObject([{ operation: "take", reason: expect.stringContaining("does not fit") }]);
    await expectConverged();
    c.volume.sizeBytes *= 4;
    await run(1_500);
    await write(20);
  });

  it("does not download a snapshot that does not fit, and catches up when it does", async () => {
    const { a, b, c, run, boot, write, expectConverged } = await start();
    await c.volume.leaveFree(1_200 * KiB);
    await c.stop();
    for (const { volume } of [a, b]) volume.sizeBytes = 8_192 * KiB;
    await run(1_500);
    await write(70);
    await run(1_500);
    expect(a.node.raft.status().compactedIndex).toBeGreaterThan(c.node.raft.status().lastIndex);
    const back = await boot("c", c.volume);
    await run(10_000);
    expect(back.events.findLast((event) => event.kind === "snapshotFailed")).toMatchObject({
      reason: expect.stringContaining("does not fit"),
    });
    expect(await c.volume.freeBytes()).toBeGreaterThan(1_100 * KiB);
    c.volume.sizeBytes *= 4;
    await run(30_000, () => count(back, "snapshotInstalled") > 0);
    await expectConverged([a, b, back]);
  });
});
