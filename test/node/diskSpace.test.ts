/** Runs clusters on small volumes in virtual time. A write that does not fit fails, as it does on a real disk. */

import { defineMachine } from "@quorate/client";
import { hashState } from "@quorate/kv/machine";
import type { NodeEvent } from "@quorate/raft";
import { MemoryBatchStore, MemorySlotFile, MemorySnapshotFiles } from "@quorate/storage/internal";
import { describe, expect, it } from "vitest";
import type { DiskPorts } from "../../packages/sim-cluster/src/environment/disk/stores.ts";
import { toMessage } from "../harness/notices.ts";
import { Fleet, idleFleet } from "../harness/simulated/fleet.ts";
import { metWithin, onStage } from "../harness/simulated/stage.ts";

const KiB = 1_024;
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

  mount(): DiskPorts {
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

/** Starts three nodes, of which n1 leads. The volumes of n1 and n2 are large. */
async function start(fleet: Fleet) {
  const { world } = fleet;
  const boot = async (name: string, volume: Volume) => {
    await fleet.start(name, { machines: [list], mount: () => volume.mount() });
    const node = fleet.node(name);
    const events: NodeEvent[] = [];
    node.raft.observe((event) => events.push(event));
    return { volume, node, events, stop: () => fleet.stop(name) };
  };
  const large = (): Volume => Object.assign(new Volume(), { sizeBytes: 2 ** 32 });
  const n1 = await boot("n1", large());
  const n2 = await boot("n2", large());
  const n3 = await boot("n3", new Volume());
  const app = world.connect("client", { requestTimeoutMs: 5_000, sessionTtlMs: 5_000 });
  const lead = (target: string) => world.sleep(1_000).then(() => app.transferLeadership({ target }));
  await app.kv.put("first", 1);
  await lead("n1");
  const write = async (count: number, keys = count): Promise<void> => {
    for (let at = 0; at < count; at += 1) await app.kv.put(`k/${at % keys}`, value);
  };
  const expectConverged = async (members = [n1, n2, n3]): Promise<void> => {
    await world.sleep(2_000);
    expect(members.map(({ node }) => node.raft.status().standing)).not.toContain("closed");
    expect(new Set(members.map(({ node }) => hashState(node.host.store))).size).toBe(1);
  };
  return { n1, n2, n3, app, world, boot, lead, write, expectConverged };
}

function onVolumes(script: (started: Awaited<ReturnType<typeof start>>) => Promise<void>): Promise<void> {
  return onStage(idleFleet, (world, stage) => start(new Fleet(world, stage)).then(script));
}

function count({ events }: { events: readonly NodeEvent[] }, kind: NodeEvent["kind"]): number {
  return events.filter((event) => event.kind === kind).length;
}

describe("a cluster with a small disk", () => {
  it.each(["n1", "n3"])("refuses growth until the operator deletes data, if %s leads", (leader) =>
    onVolumes(async ({ app, world, lead, write, expectConverged }) => {
      await lead(leader);
      await expect(write(200)).rejects.toMatchObject({
        ...refused,
        message: expect.stringContaining("on n3."),
      });
      await world.sleep(3_000);
      await write(200).catch(() => {});
      await world.sleep(3_000);
      await expect(write(200)).rejects.toMatchObject(refused);
      const { nodes } = await app.status();
      expect(
        nodes.filter(({ warnings }) => /Disk space is low/.test(warnings.map(toMessage).join())),
      ).toMatchObject([{ id: "n3" }]);
      const refusals = async () =>
        (await app.health()).warnings.filter(({ code }) => code === "WRITES_REFUSED").join();
      expect(await refusals()).toMatch(new RegExp(`^WRITES_REFUSED: ${leader}: .* low on n3`));
      await app.kv.deleteRange({ prefix: "k/" });
      const { revision } = await app.kv.txn({ then: [{ delete: "first" }] });
      await app.compact(revision);
      await world.sleep(3_000);
      await write(20);
      expect(await refusals()).toBe("");
      await expectConverged();
    }),
  );

  it("accepts any amount of writes if the state fits, and sends no snapshot", () =>
    onVolumes(async ({ n3, app, write, expectConverged }) => {
      await app.setLimits({ historyBytes: 256 * KiB });
      await write(250, 10);
      await expectConverged();
      expect([count(n3, "snapshotFailed"), count(n3, "snapshotInstalled")]).toEqual([0, 0]);
      expect(count(n3, "snapshotTaken")).toBeLessThan(15);
    }));

  it("keeps leases, queues and small updates working, and then only what frees space", () =>
    onVolumes(async ({ n3, app, world, lead, expectConverged }) => {
      const queue = app.queue("jobs");
      await queue.send("work");
      await app.kv.put("long", "0123456789");
      await n3.volume.leaveFree(900 * KiB);
      await world.sleep(1_500);
      await lead("n2");
      await expect(app.kv.put("new", 1)).rejects.toMatchObject(refused);
      await expect(app.kv.put("first", 12)).rejects.toMatchObject(refused);
      await expect(app.kv.increment("counter")).rejects.toMatchObject(refused);
      const either = {
        if: [{ key: "first", version: 0 }],
        then: [{ delete: "long" }],
        else: [{ put: "new", value: 1 }],
      };
      await expect(app.kv.txn(either)).rejects.toMatchObject(refused);
      await app.kv.put("first", 2);
      await app.kv.put("lock", "", { attached: true });
      await (await queue.receive())!.ack();

      await n3.volume.leaveFree(300 * KiB);
      await world.sleep(1_500);
      await expect(app.kv.put("first", 3)).rejects.toMatchObject(refused);
      await app.kv.put("long", "0");
      const lease = await app.lease.acquire("job");
      await world.sleep(12_000);
      expect(lease.signal.aborted).toBe(false);
      await lease.release();
      await app.kv.delete("first");

      n3.volume.foreignBytes = 0;
      await world.sleep(1_500);
      await app.kv.put("new", value);
      await expectConverged();
    }));

  it("counts the state of a machine, keeps room for its image, and lets a command shrink it", () =>
    onVolumes(async ({ n3, app, world, write, expectConverged }) => {
      const grow = async (): Promise<void> => {
        for (let at = 0; at < 200; at += 1) await app.machine(list).propose("x".repeat(16 * KiB));
      };
      for (let round = 0; round < 3; round += 1) {
        await expect(grow()).rejects.toMatchObject(refused);
        await world.sleep(6_000);
      }
      const stateBytes = n3.node.host.machine.sizeBytes?.() ?? 0;
      expect(stateBytes).toBeGreaterThan(512 * KiB);
      expect(await n3.volume.freeBytes()).toBeGreaterThan(2 * stateBytes + 512 * KiB);
      expect(count(n3, "snapshotFailed")).toBe(0);
      await app.machine(list).propose("");
      await world.sleep(8_000);
      await write(20);
      await expectConverged();
    }));

  it("refuses large commands of every kind, and machine commands once the disk is full", () =>
    onVolumes(async ({ n3, app, world }) => {
      const lease = await app.lease.acquire("held");
      await n3.volume.leaveFree(300 * KiB);
      await world.sleep(1_500);
      const data = new Uint8Array(4 * KiB);
      const prefixes = Array.from({ length: 32 }, (_, at) => String(at).padEnd(200, "/"));
      for (const send of [
        () => app.lease.acquire("new", { data }),
        () => lease.proclaim(data),
        () => app.kv.txn({ if: [{ key: "first", value }], then: [{ delete: "first" }] }),
        () => app.roles.add("role", { read: prefixes }),
        () => app.machine(list).propose("x"),
      ]) {
        await expect(send(), String(send)).rejects.toMatchObject(refused);
      }
      await lease.proclaim(new Uint8Array(KiB));
      await app.kv.delete("k".repeat(4 * KiB));
    }));

  it("stops small commands before they fill a disk that the majority needs", () =>
    onVolumes(async ({ n1, n2, n3, app, world, expectConverged }) => {
      const lease = await app.lease.acquire("held");
      const update = async (times: number): Promise<void> => {
        for (let at = 0; at < times; at += 1) await lease.proclaim(new Uint8Array(KiB));
      };
      await n3.volume.leaveFree(200 * KiB);
      await world.sleep(1_500);
      expect(n3.node.raft.status().disk?.level).toBe("exhausted");
      await update(1);
      await n2.stop();
      await world.sleep(1_500);
      await expect(update(300)).rejects.toMatchObject(refused);
      await world.sleep(12_000);
      expect(lease.signal.aborted).toBe(false);
      await lease.release();
      await expect(app.lease.acquire("held")).rejects.toMatchObject(refused);
      const refusals = () => [n1, n3].map(({ node }) => node.server.requestCounts.failures.QUOTA_EXCEEDED);
      const before = refusals();
      await world.sleep(3_000);
      expect(refusals(), "a refused acquire needs no cancellation").toEqual(before);
      n3.volume.foreignBytes = 0;
      await world.sleep(1_500);
      await app.lease.acquire("held");
      await expectConverged([n1, n3]);
    }));

  it("accepts growth again once the member with the full disk has stopped", () =>
    onVolumes(async ({ n3, world, write }) => {
      await n3.volume.leaveFree(300 * KiB);
      await world.sleep(1_500);
      await expect(write(1)).rejects.toMatchObject(refused);
      await n3.stop();
      await world.sleep(6_000);
      await write(1);
    }));

  it("does not let a learner stop the writes", () =>
    onVolumes(async ({ n3, app, world, write }) => {
      await app.members.demote("n3");
      await n3.volume.leaveFree(600 * KiB);
      await world.sleep(1_500);
      expect(n3.node.raft.status().disk?.level).toBe("low");
      await write(1);
    }));

  it("abandons a snapshot that is larger than expected before the disk is full", () =>
    onVolumes(async ({ n1, n2, n3, world, write, expectConverged }) => {
      for (const { node } of [n1, n2, n3]) node.host.machine.sizeBytes = () => 0;
      await expect(write(200)).rejects.toMatchObject(refused);
      await world.sleep(20_000);
      const failures = n3.events.filter((event) => event.kind === "snapshotFailed");
      expect(failures).toMatchObject([
        { operation: "take", err: { message: expect.stringContaining("does not fit") } },
      ]);
      await expectConverged();
      n3.volume.sizeBytes *= 4;
      await world.sleep(1_500);
      await write(20);
    }));

  it("does not download a snapshot that does not fit, and catches up when it does", () =>
    onVolumes(async ({ n1, n2, n3, world, boot, write, expectConverged }) => {
      await n3.volume.leaveFree(1_200 * KiB);
      await n3.stop();
      for (const { volume } of [n1, n2]) volume.sizeBytes = 8_192 * KiB;
      await world.sleep(1_500);
      await write(70);
      await world.sleep(1_500);
      expect(n1.node.raft.status().compactedIndex).toBeGreaterThan(n3.node.raft.status().lastIndex);
      const back = await boot("n3", n3.volume);
      await world.sleep(10_000);
      expect(back.events.findLast((event) => event.kind === "snapshotFailed")).toMatchObject({
        err: { message: expect.stringContaining("does not fit") },
      });
      expect(await n3.volume.freeBytes()).toBeGreaterThan(1_100 * KiB);
      n3.volume.sizeBytes *= 4;
      await metWithin(world, 30_000, () => count(back, "snapshotInstalled") > 0);
      await expectConverged([n1, n2, back]);
    }));
});
