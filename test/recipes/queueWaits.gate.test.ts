/** Messages that wait behind their ordering key, or that a receiver has postponed. */
import type { Cluster } from "@quorate/client";
import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import { expect, it } from "vitest";

function scenario(title: string, main: (cluster: Cluster, world: VirtualWorld) => Promise<void>): void {
  it(title, () => virtualCluster({ nodes: 1 }, (world) => main(world.connect("app"), world)));
}

scenario("counts the age of a message only from the end of its hold", async (cluster, world) => {
  const queue = cluster.queue("q");
  const first = await queue.send(1, { orderingKey: "k", delayMs: 3_600_000 });
  for (const body of [2, 3]) await queue.send(body, { orderingKey: "k" });
  await world.sleep(20_000);
  expect(await queue.stats()).toMatchObject({ ready: 0, heldBack: 2, delayed: 1, oldestReadyAgeMs: 0 });
  expect(await queue.peek("heldBack", { limit: 1 })).toMatchObject([
    { body: 2, state: "heldBack", orderingKey: "k" },
  ]);
  await queue.send(4);
  await world.sleep(5_000);
  await queue.cancel(first.id);
  // Message 2 keeps its place before message 4, which has been ready for longer.
  expect(await queue.stats()).toMatchObject({
    ready: 2,
    heldBack: 1,
    oldestReadyAgeMs: expect.closeTo(5_000, -3),
  });
  expect(await queue.purge("heldBack")).toBe(1);
  expect((await queue.receiveMany(9)).map(({ body }) => body)).toEqual([2, 4]);
});

scenario("postpones a message without using an attempt or raising its backoff", async (cluster, world) => {
  const queue = cluster.queue("q", { maxAttempts: 2 });
  await queue.send(1);
  await (await queue.receive()).release({ delayMs: 4_000 });
  const startMs = world.nowMs;
  const seen: number[][] = [];
  queue.process(
    (message) => {
      seen.push([message.attempt, Math.round((world.nowMs - startMs) / 4_000)]);
      if (seen.length < 4) return message.release({ delayMs: 4_000 });
      if (seen.length === 4) throw new Error("Failed.");
      return undefined;
    },
    { onError: () => {} },
  );
  await world.sleep(20_000);
  expect(seen.join(" ")).toBe("1,1 1,2 1,3 1,4 2,4");
  expect(await queue.stats()).toMatchObject({ delayed: 0, dead: 0 });
});

for (const delayMs of ["30", Number.NaN, -1, null] as number[]) {
  scenario(`fails the attempt that releases with the delay ${delayMs}`, async (cluster, world) => {
    const queue = cluster.queue("q");
    const { id } = await queue.send(1);
    const errors: unknown[] = [];
    queue.process((message) => void message.release({ delayMs }), { onError: (error) => errors.push(error) });
    await world.sleep(300);
    expect(errors).toMatchObject([{ code: "INVALID_ARGUMENT", message: expect.stringContaining("delayMs") }]);
    expect(await queue.get(id)).toMatchObject({ state: "delayed", attempts: 1 });
  });
}
