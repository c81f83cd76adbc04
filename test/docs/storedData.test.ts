/** Measures each row of "What uses the quota" in docs/reference/limits.md. */
import { readFileSync } from "node:fs";
import { deferred } from "@quorate/base";
import type { Cluster, Lease } from "@quorate/client";
import { expect, it } from "vitest";
import { onStage } from "../harness/simulated/stage.ts";

const page = readFileSync(new URL("../../docs/reference/limits.md", import.meta.url), "utf8");
const section = /^## What uses the quota.*?^## /ms.exec(page)![0];
const table = section.match(/^\| .*/gm)!.map((line) => line.split("|").map((cell) => cell.trim()));
const rows = table
  .slice(1)
  .map(([, use, inUse, afterwards, prefixes]) => ({ use: use!, inUse, afterwards, prefixes }));

/** Every name, id, holder and value. */
const text = "x".repeat(20);
const minuteMs = 60_000;
const dayMs = 86_400_000;

interface Steps {
  /** Call it while the recipe is in use, and again when it has ended. */
  measure(): Promise<void>;
  /** Counts only what is stored from now on. */
  reset(): Promise<void>;
  pass(ms: number): Promise<void>;
}

function fail(): never {
  throw new Error("failed");
}

function stopped({ signal }: Pick<Lease, "signal">): Promise<unknown> {
  return new Promise((resolve) => signal.addEventListener("abort", resolve));
}

/** Each use ends with what the page says deletes its data. */
const uses: Record<string, (cluster: Cluster, steps: Steps) => Promise<unknown>> = {
  async Key({ kv }, { measure }) {
    await kv.put(text, text);
    await measure();
    await measure();
    await kv.delete(text);
  },
  async "Cache or watch"({ kv }, { measure }) {
    const cache = await kv.cache(text);
    await measure();
    await cache.close();
    await measure();
  },
  async "Holder or waiter of a lock, semaphore or election"(cluster, { measure }) {
    await cluster.lock(text).run(measure);
    await measure();
  },
  async "`lead()` that fails"(cluster, { measure, pass }) {
    const leading = cluster.election(text).lead(() => measure().then(fail), { maxAttempts: 1, onError() {} });
    await expect(leading).rejects.toThrow("failed");
    await measure();
    await pass(dayMs);
  },
  async "Lock with a checkpoint"(cluster, { measure }) {
    await cluster.lock(text).run((lease) => lease.checkpoint(text).then(measure));
    await measure();
    await cluster.lock(text).run((lease) => lease.deleteCheckpoint());
  },
  async "`once()`"(cluster, { measure, pass }) {
    await cluster.once(text, () => measure().then(() => text), { retentionMs: dayMs });
    await measure();
    await pass(dayMs);
  },
  async "`once()` that fails after a checkpoint"(cluster, { measure, pass }) {
    const work = (lease: Lease) => lease.checkpoint(text).then(measure).then(fail);
    await expect(cluster.once(text, work, { retentionMs: dayMs })).rejects.toThrow("failed");
    await measure();
    await pass(7 * dayMs);
  },
  async "Schedule with one replica"(cluster, { measure }) {
    const schedule = cluster.schedule(text, "0 3 * * *", () => {});
    await measure();
    await schedule.close();
    await measure();
    await cluster.schedule(text).remove();
  },
  async "The same after 10 or more runs"(cluster, { measure, pass }) {
    const schedule = cluster.schedule(text, "0 3 * * *", () => text);
    await schedule.info();
    for (let day = 0; day < 12; day += 1) await pass(dayMs);
    await measure();
    await schedule.close();
    await measure();
    await cluster.schedule(text).remove();
  },
  async "Queue with one message"(cluster, { measure }) {
    await cluster.queue(text).send(text);
    await measure();
    await (await cluster.queue(text).receive()).ack();
    await measure();
  },
  async "Further message with a `deduplicationId`"(cluster, { measure, reset, pass }) {
    const queue = cluster.queue(text);
    await queue.send(text, { delayMs: dayMs });
    await reset();
    await queue.send(text, { deduplicationId: text });
    await measure();
    await (await queue.receive()).ack();
    await measure();
    await pass(5 * minuteMs);
  },
  async "Further message that fails"(cluster, { measure, reset }) {
    const queue = cluster.queue(text);
    await queue.send(text, { delayMs: 20 * dayMs });
    await reset();
    await queue.send(text);
    await measure();
    await (await queue.receive()).fail(text);
    await measure();
    await queue.purge("dead");
  },
  async "Set of one shard with a checkpoint"(cluster, { measure }) {
    const shards = cluster.shards(text, { keys: [text] });
    const saved = deferred();
    void shards.run((shard) =>
      shard
        .checkpoint(text)
        .then(saved.resolve)
        .then(() => stopped(shard)),
    );
    await saved.promise;
    await measure();
    await shards.close();
    await measure();
    await cluster.shards(text).remove();
  },
  async "Member of a group"(cluster, { measure }) {
    const member = await cluster.group(text).join({ id: text, data: text });
    await measure();
    await member.leave();
    await measure();
  },
  async Barrier(cluster, { measure }) {
    await cluster.barrier(text).set();
    await measure();
    await measure();
    await cluster.barrier(text).remove();
  },
  async "Participant of a double barrier"(cluster, { measure }) {
    const participant = await cluster.doubleBarrier(text, { parties: 1 }).enter();
    await measure();
    await participant.leave();
    await measure();
  },
};

it("has a row for each use", () => {
  expect(rows.map(({ use }) => use)).toEqual(Object.keys(uses));
});

// Records contain revisions, which are as long as those of a real cluster.
const oneNode = { nodes: 1, smallRevisions: false, noSnapshotShare: 1 };

it.each(rows)("states the bytes, the prefixes and the end of $use", (row) =>
  onStage(oneNode, async (world, stage) => {
    const { store } = stage.cluster.host("n1").running!.store!.host;
    const cluster = world.connect(text);
    const figures: string[] = [];
    const prefixes = new Set<string>();
    let baseBytes = 0;
    const bytes = (): Promise<number> =>
      world.sleep(1_000).then(() => store.bytes + store.leaseBytes - baseBytes);
    await uses[row.use]!(cluster, {
      async measure() {
        figures.push((await bytes()).toLocaleString("en-US"));
        const { entries } = await cluster.kv.list({ prefix: "quorate/" });
        for (const { key } of entries) prefixes.add(`\`${key.split("/")[1]}/\``);
      },
      async reset() {
        baseBytes = await bytes();
      },
      async pass(ms) {
        for (const name of ["n1", text]) world.bumpClock(name, ms);
        await world.sleep(3_000);
      },
    });
    const [inUse, afterwards] = figures;
    expect({ use: row.use, inUse, afterwards, prefixes: [...prefixes].sort().join(", ") }).toEqual(row);
    expect(await bytes()).toBe(0);
  }),
);
