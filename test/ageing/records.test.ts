/** What recipes leave in the store, and how a full store is freed. */
import type { Cluster } from "@quorate/client";
import { type ClientCluster, listAlarms } from "@quorate/client/internal";
import { describeQuotaUses, recordKinds } from "@quorate/protocol";
import { virtualCluster } from "@quorate/sim";
import { describe, expect, it } from "vitest";

const dayMs = 86_400_000;

describe("a schedule", () => {
  it("keeps ten runs, and goes on running after all history is deleted", () =>
    virtualCluster({ nodes: 1 }, async (world) => {
      const cluster = world.connect("a");
      let runs = 0;
      const schedule = cluster.schedule("job", "* * * * * *", () => ++runs);
      await world.until(() => runs === 15);
      await world.sleep(200);
      expect(await cluster.kv.deleteRange({ prefix: "quorate/run/" })).toBe(10);
      await world.sleep(3_000);
      expect((await schedule.history()).map(({ result }) => result)).toEqual([18, 17, 16]);
      await schedule.remove();
      expect((await cluster.kv.list({ prefix: "quorate/" })).entries).toEqual([]);
    }));

  it("raises an alarm after its runner's clock was ahead, and rewind() repairs it and keeps its history", () =>
    virtualCluster({ nodes: 1 }, async (world) => {
      const admin = world.connect("admin") as ClientCluster;
      const alarms = async () => (await listAlarms(admin.raw)).join();
      let runs = 0;
      world.connect("a").schedule("job", "*/5 * * * * *", () => ++runs, { onError() {} });
      await world.until(() => runs === 2);
      for (const byMs of [1_000 * dayMs, -1_000 * dayMs]) {
        world.setWallClock("a", world.clockOf("a").wallMs() + byMs);
        await world.sleep(3_000);
      }
      const history = await admin.schedule("job").history();
      const stoppedAt = runs;
      await world.sleep(30_000);
      expect(runs).toBe(stoppedAt);
      expect(await alarms()).toMatch(/"job" skips all occurrences until .*quorate schedule rewind/);
      await admin.schedule("job").rewind();
      await world.sleep(10_000);
      expect([runs - stoppedAt, await alarms()]).toEqual([2, ""]);
      expect((await admin.schedule("job").history()).slice(2)).toEqual(history);
    }));

  it("runs the occurrences between a rewind() and the start of the next runner", () =>
    virtualCluster({ nodes: 1 }, async (world) => {
      const cluster = world.connect("a");
      let runs = 0;
      const start = () => cluster.schedule("job", "*/5 * * * * *", () => ++runs, { missed: "all" });
      const nowMs = world.clockOf("a").wallMs();
      world.setWallClock("a", nowMs + dayMs);
      const first = start();
      await world.until(() => runs === 1);
      await first.close();
      world.setWallClock("a", nowMs + 6_000);
      await cluster.schedule("job").rewind();
      await world.sleep(20_000);
      const second = start();
      await world.sleep(1_000);
      expect(runs).toBe(1 + 4);
      await second.close();
    }));

  it("does not repeat the past after a rewind() by a caller whose clock is behind", () =>
    virtualCluster({ nodes: 1 }, async (world) => {
      let runs = 0;
      world.connect("a").schedule("job", "*/5 * * * * *", () => ++runs, { missed: "all", onError() {} });
      await world.until(() => runs === 2);
      const setClock = (name: string, byMs: number) =>
        world.setWallClock(name, world.clockOf(name).wallMs() + byMs);
      setClock("a", 120_000);
      await world.sleep(3_000);
      setClock("a", -120_000);
      const admin = world.connect("admin");
      setClock("admin", -60_000);
      const stoppedAt = runs;
      await admin.schedule("job").rewind();
      await world.sleep(10_000);
      expect(runs - stoppedAt).toBe(2);
    }));

  it("repeats nothing after a rewind() if only its runner's clock is behind", () =>
    virtualCluster({ nodes: 1 }, async (world) => {
      const ids: string[] = [];
      const options = { missed: "all", onError() {} } as const;
      world.connect("a").schedule("job", "*/5 * * * * *", ({ id }) => ids.push(id), options);
      await world.until(() => ids.length === 2);
      world.setWallClock("a", world.clockOf("a").wallMs() - 120_000);
      await world.connect("admin").schedule("job").rewind();
      await world.sleep(5_000);
      world.setWallClock("a", world.clockOf("a").wallMs() + 120_000);
      await world.sleep(10_000);
      expect(ids).toEqual([...new Set(ids)].sort());
      expect(ids).toHaveLength(5);
    }));
});

describe("once()", () => {
  it.each([undefined, {}, { timeoutMs: 1_000 }])(
    "refuses the options %j before it runs the work",
    async (options) => {
      await virtualCluster({ nodes: 1 }, async (world) => {
        const call = world.connect("a").once("job", () => expect.unreachable(), options as never);
        await expect(call).rejects.toMatchObject({
          code: "INVALID_ARGUMENT",
          message: expect.stringMatching(/requires the option retentionMs.*Infinity/),
        });
      });
    },
  );

  it.each([
    [1_000, 7],
    [30 * dayMs, 30],
    [Infinity, Infinity],
  ])(
    "with a retention of %d ms keeps the checkpoint of failed work for %s days",
    async (retentionMs, days) => {
      await virtualCluster({ nodes: 1 }, async (world) => {
        const cluster = world.connect("a");
        const failing = cluster.once("job", (lease) => lease.checkpoint(1).then(() => Promise.reject(1)), {
          retentionMs,
        });
        await expect(failing).rejects.toBe(1);
        const ttlMs = await cluster.kv.remainingMs("quorate/checkpoint/quorate/once/job");
        expect(Math.round(Number(ttlMs) / dayMs)).toBe(days);
      });
    },
  );
});

it("only the holder of a lease can delete its checkpoint", () =>
  virtualCluster({ nodes: 1 }, async (world) => {
    const cluster = world.connect("a");
    const old = await cluster.lease.acquire("order/1");
    await old.checkpoint("packed");
    await cluster.lease.break("order/1", { force: true });
    await expect(old.deleteCheckpoint()).rejects.toMatchObject({
      code: expect.stringMatching(/LEASE_LOST|STALE_TERM/),
    });
    await using lease = await cluster.lease.acquire("order/1");
    expect(await lease.lastCheckpoint()).toBe("packed");
    await lease.deleteCheckpoint();
    expect((await cluster.kv.list({ prefix: "" })).entries).toEqual([]);
  }));

const text = "x".repeat(2_000);

it.each<[string, (cluster: Cluster, n: number) => Promise<unknown>]>([
  ["the application's keys", ({ kv }, n) => kv.put(`key/${n}`, text)],
  ['the queue "mail"', (cluster) => cluster.queue("mail").send(text)],
  ["queues", (cluster, n) => cluster.queue(`reply/${n}`).send(text)],
  ["the results of once()", (cluster, n) => cluster.once(`${n}`, () => text, { retentionMs: dayMs })],
  ["checkpoints", (cluster, n) => cluster.lock(`${n}`).run((lease) => lease.checkpoint(text))],
])("the error and the warning of a full store name %s first", async (subject, add) => {
  await virtualCluster({ nodes: 1 }, async (world) => {
    const cluster = world.connect("a");
    await cluster.setLimits({ quotaBytes: 65_536 });
    await cluster.kv.put("other", text);
    await cluster.queue("small").send("");
    const fill = async (): Promise<never> => {
      for (let n = 0; ; n += 1) await add(cluster, n);
    };
    const error = await fill().catch((reason: Error) => reason);
    const { warnings } = await world.node("n1").health();
    for (const message of [error.message, warnings.join()]) {
      expect(/largest uses are: \d+ bytes for (.*?) \(\w/.exec(message)?.[1]).toBe(subject);
    }
  });
});

it.each([
  ["mail", "mail"],
  ["it's $(reboot)", `'it'\\''s $(reboot)'`],
  ["-x", "-- -x"],
])("the command that shows the queue %j is safe to paste", (queue, word) => {
  expect(describeQuotaUses([{ kind: "messages", queue, bytes: 1 }])).toContain(
    `(quorate queue list ${word} counts`,
  );
});

it.each(recordKinds)(
  "the advice for a store that is full of %s records does not delete them by key",
  (kind) => {
    expect(describeQuotaUses([{ kind, queue: "", bytes: 1 }])).not.toContain("quorate delete");
  },
);
