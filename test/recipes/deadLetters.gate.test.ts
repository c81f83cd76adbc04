import type { Cluster, Queue } from "@quorate/client";
import { type ClientCluster, listAlarms } from "@quorate/client/internal";
import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import { describe, expect, it } from "vitest";
import { Fleet, idleFleet } from "../harness/simulated/fleet.ts";
import { onStage } from "../harness/simulated/stage.ts";

const dayMs = 86_400_000;
const key = { orderingKey: "k" };

function scenario(title: string, main: (cluster: Cluster, world: VirtualWorld) => Promise<void>): void {
  it(title, () => virtualCluster({ nodes: 1 }, (world) => main(world.connect("app"), world)));
}

async function failNext(queue: Queue): Promise<void> {
  await (await queue.receive()).fail("Planned.");
}

async function drain(queue: Queue): Promise<unknown[]> {
  const message = await queue.tryReceive();
  await message?.ack();
  return message === undefined ? [] : [message.body, ...(await drain(queue))];
}

/** Each queue gets a dead letter from a sender and a receiver with these retentions, in days. */
const retentions = [[], [1], [undefined, 1], [1, 15], [15, 1], [Infinity, Infinity]];

async function failWithRetentions(sender: Cluster, receiver: Cluster): Promise<void> {
  for (const [at, days] of retentions.entries()) {
    const [own, other] = days.map((each) => (each ? { deadLetterRetentionMs: each * dayMs } : {}));
    await sender.queue(`q${at}`, own).send(1);
    await failNext(receiver.queue(`q${at}`, other));
  }
}

it.each([true, false])(
  "keeps a dead letter for the longer retention, or for ever (session: %s)",
  async (session) => {
    await virtualCluster({ nodes: 1 }, async (world) => {
      const worker = world.connect("worker");
      await failWithRetentions(world.connect("sender", { session }), worker);
      await worker.close();
      const deadAfter = async (days: number): Promise<number[]> => {
        await world.sleep(5_000);
        world.bumpClock("n1", days * dayMs);
        await world.sleep(10_000);
        const operator = world.connect(`day${days}`, { session: false });
        return Promise.all(retentions.map(async (_, at) => (await operator.queue(`q${at}`).stats()).dead));
      };
      expect(await deadAfter(10)).toEqual([1, 0, 0, 1, 1, 1]);
      expect(await deadAfter(11)).toEqual([1, 0, 0, 0, 0, 1]);
    });
  },
);

describe.each([
  ["a redrive", (queue: Queue) => queue.redrive(), [1, 2, 3]],
  ["a corrected copy", (queue: Queue) => queue.send(10, { ...key, deduplicationId: "1" }), [10, 2, 3]],
  ["a copy without the key", (queue: Queue) => queue.send(10, { deduplicationId: "1" }), [10, 2, 3]],
  [
    "a copy after a redrive and another failure",
    async (queue: Queue) => {
      await queue.redrive();
      await (await queue.receive()).nack({ delayMs: dayMs });
      for (const body of [9, 10]) await queue.send(body, { ...key, deduplicationId: "1", replace: true });
    },
    [10, 2, 3],
  ],
  ["a purge", (queue: Queue) => queue.purge("dead"), [2, 3]],
] as const)("%s", (_, repair, order) => {
  scenario("frees the messages that wait behind a dead letter", async (cluster) => {
    const queue = cluster.queue("q");
    for (const body of [1, 2, 3]) await queue.send(body, { ...key, deduplicationId: String(body) });
    await queue.send("other", { orderingKey: "l" });
    await failNext(queue);
    expect(await drain(queue)).toEqual(["other"]);
    expect(await listAlarms((cluster as ClientCluster).raw)).toEqual([
      'The queue "q" has a dead letter, and 2 messages wait behind it (quorate queue peek q dead). Planned.',
    ]);
    await repair(queue);
    expect(await drain(queue)).toEqual(order);
    expect(await queue.stats()).toMatchObject({ dead: 0, heldBack: 0 });
  });
});

scenario(
  "refuses only sends to the queue with most dead letters, above a quarter of the quota",
  async (cluster) => {
    await cluster.setLimits({ quotaBytes: 400_000 });
    const body = "x".repeat(10_000);
    const bad = cluster.queue("it's bad");
    const other = cluster.queue("other");
    const failed = async (queue: Queue, options = {}) =>
      queue.send(body, options).then(() => failNext(queue));
    for (let count = 0; count < 3; count += 1) await failed(other);
    for (let count = 0; count < 7; count += 1) await failed(bad, { deduplicationId: String(count) });
    await expect(bad.send(1)).rejects.toMatchObject({
      code: "QUOTA_EXCEEDED",
      outcome: "none",
      message: expect.stringContaining(`quorate queue peek 'it'\\''s bad' dead`),
    });
    await cluster.kv.put("key", body);
    await failed(bad, { deduplicationId: "0" });

    // Neither of two failing queues can free the other by overtaking it.
    for (let count = 0; count < 4; count += 1) await failed(other);
    for (const queue of [bad, other]) await expect(queue.send(1)).rejects.toThrow("refuses sends");
    await bad.redrive();
    await Promise.all([bad.send(1), other.send(1)]);
  },
);

scenario("counts the messages behind a dead letter towards that quarter", async (cluster) => {
  await cluster.setLimits({ quotaBytes: 400_000 });
  const queue = cluster.queue("q");
  for (let count = 0; count < 11; count += 1) await queue.send("x".repeat(10_000), key);
  await failNext(queue);
  await expect(queue.send(1)).rejects.toThrow("refuses sends");
  await queue.redrive();
  await queue.send(1);
});

it("keeps a dead letter for ten years at cluster version 1, and follows an upgrade on the same connection", () =>
  onStage({ ...idleFleet, seed: 1 }, async (world, stage) => {
    const fleet = new Fleet(world, stage);
    await fleet.start("123", { supportedVersion: 1 });
    const client = world.connect("client");
    await client.kv.put("first", 1);
    for (const name of "123") {
      await fleet.stop(name);
      await fleet.start(name, { supportedVersion: 2 });
      await fleet.settled();
    }
    const retentionAfterFailure = async (name: string): Promise<number | undefined> => {
      for (const body of [1, 2]) await client.queue(name, { deadLetterRetentionMs: dayMs }).send(body, key);
      await failNext(client.queue(name));
      await fleet.settled();
      const [letter] = fleet.node("n1").host.store.queues.byName.get(name)!.messages.dead.values();
      return letter?.timer?.ttlMs;
    };
    expect(await retentionAfterFailure("old")).toBe(3_650 * dayMs);
    expect((await client.status()).version).toBe(1);
    await client.upgrade();
    expect(await retentionAfterFailure("new")).toBe(dayMs);
    expect([await drain(client.queue("old")), await drain(client.queue("new"))]).toEqual([[2], []]);
  }));
