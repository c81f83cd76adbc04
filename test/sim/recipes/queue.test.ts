import type { Cluster, QueueMessage } from "@quorate/client";
import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import { expect, it } from "vitest";

function scenario(title: string, main: (cluster: Cluster, world: VirtualWorld) => Promise<void>): void {
  it(title, () => virtualCluster({ nodes: 1 }, (world) => main(world.connect("app"), world)));
}

/** The calls of a crashed client have no result to check. */
const ignore = (): void => {};
const keyCount = async ({ kv }: Cluster) => (await kv.count({ prefix: "" })).count;
const failsWith = (call: Promise<unknown>, code: string) =>
  expect(call).rejects.toMatchObject({ code, outcome: "none" });

scenario("keeps the order and format of bodies, and leaves no key behind", async (cluster) => {
  const queue = cluster.queue("a/b");
  expect(await queue.tryReceive()).toBeUndefined();
  const bodies = [{ n: [1] }, "1", null, Uint8Array.of(255)];
  for (const body of bodies) await queue.send(body);
  {
    await using message = await queue.receive();
    Object.assign(message.body as object, { n: "changed" });
  }
  for (const body of bodies) {
    const message = await queue.tryReceive();
    expect(message?.body).toEqual(body);
    await message?.ack();
    await message?.ack();
  }
  expect(await keyCount(cluster)).toBe(0);
  expect(cluster.metrics().recipes).toMatchObject([
    { events: { sent: 4, received: 5, nacked: 1, acked: 4 }, gauges: { waiting: 0, in_flight: 0 } },
  ]);
});

scenario("extends, redelivers, delays, dead-letters and redrives a message", async (cluster, world) => {
  const queue = cluster.queue("q", { visibilityTimeoutMs: 500, maxAttempts: 3 });
  const { id } = await queue.send("job");
  const first = await queue.receive();
  const startMs = world.nowMs;
  await Promise.all([first.extend(9_000), first.extend(2_000)]);
  expect(first.remainingMs()).toBeGreaterThan(1_500);
  const second = await queue.receive();
  expect(first.signal.reason.message).toContain("its visibility timeout passed");
  await failsWith(first.extend(), "LEASE_LOST");
  await failsWith(first.ack(), "STALE_TERM");
  await second.nack({ delayMs: 1_000 });
  expect(await queue.stats()).toEqual({ ready: 0, delayed: 1, inFlight: 0, dead: 0, waiting: 0 });
  expect((await queue.receive()).attempt).toBe(3);
  expect(Math.floor((world.nowMs - startMs) / 1_000)).toBe(3);
  await world.sleep(700);
  expect(await queue.peek("dead")).toEqual([{ id, body: "job", attempts: 3 }]);
  expect(await queue.redrive()).toBe(1);
  const again = await queue.receive();
  expect(again.attempt).toBe(1);
  await failsWith(first.ack(), "STALE_TERM");
  await again.ack();
});

scenario("deduplicates within the window, and purges in batches", async (cluster, world) => {
  const queue = cluster.queue("q", { deduplicationWindowMs: 500 });
  const { id } = await queue.send(1, { deduplicationId: "x" });
  expect(await queue.send(2, { deduplicationId: "x" })).toEqual({ id, duplicate: true });
  await world.sleep(700);
  expect((await queue.send(3, { deduplicationId: "x" })).duplicate).toBe(false);
  await Promise.all(Array.from({ length: 70 }, () => queue.send(4)));
  expect(await queue.purge("ready")).toBe(72);
});

scenario("serves receivers in arrival order, and skips those of a dead process", async (cluster, world) => {
  const dead = world.connect("dead").queue("q");
  for (let count = 0; count < 10; count += 1) void dead.receive();
  const waiting: Promise<QueueMessage>[] = [];
  for (const name of "abacdeb") {
    await world.sleep(100);
    waiting.push(world.connect(name).queue("q").receive({ timeoutMs: 5_000 }));
  }
  world.crash("dead");
  for (const at of waiting.keys()) await cluster.queue("q").send(at);
  expect((await Promise.all(waiting)).map(({ body }) => body)).toEqual([...waiting.keys()]);
});

scenario("keeps waiting after its session is lost", async (cluster, world) => {
  const waiting = world.connect("worker", { sessionTtlMs: 1_500 }).queue("q").receive();
  await world.sleep(100);
  world.pause("worker", 2_000);
  await world.sleep(3_000);
  await cluster.queue("q").send(1);
  expect((await waiting).body).toBe(1);
});

scenario(
  "uses no attempt and leaves no key if a receive is cancelled at any point",
  async (cluster, world) => {
    const queue = cluster.queue("q");
    await queue.send(1);
    for (let timeoutMs = 1; ; timeoutMs += 0.25) {
      const message = await queue
        .receive({ timeoutMs })
        .catch(({ code }) => void expect(code).toBe("TIMED_OUT"));
      await world.sleep(100);
      expect(await keyCount(cluster)).toBe(1);
      if (message === undefined) continue;
      expect(message.attempt).toBe(1);
      break;
    }
    expect(cluster.metrics().recipes[0]?.events.returned).toBeGreaterThan(0);
    await failsWith(queue.receive({ signal: AbortSignal.abort() }), "ABORTED");
    await Promise.all([failsWith(queue.receive(), "CLOSED"), queue.close()]);
    await Promise.all([
      failsWith(cluster.queue("q").receive(), "CLOSED"),
      world.sleep(100).then(() => cluster.close()),
    ]);
  },
);

scenario("can be drained after it has filled the store", async (cluster) => {
  await cluster.kv.limit({ quotaBytes: 65_536, historyRevisions: 1 });
  const queue = cluster.queue("q");
  await queue.send("x".repeat(65_420));
  await failsWith(queue.send(""), "QUOTA_EXCEEDED");
  await (await queue.receive()).nack({ delayMs: 10 });
  await (await queue.receive()).ack();
  expect(await keyCount(cluster)).toBe(0);
});

scenario("rejects invalid input and changes nothing", async (cluster, world) => {
  const queue = cluster.queue("q");
  expect(() => cluster.queue("a#b")).toThrow('must not contain "#"');
  expect(() => cluster.queue("q", { maxAttempts: 0 })).toThrow("maxAttempts is 0");
  await failsWith(queue.send("x".repeat(262_145)), "TOO_LARGE");
  await failsWith(queue.send(1, { deduplicationId: "" }), "INVALID_ARGUMENT");
  await failsWith(queue.receive({ visibilityTimeoutMs: 1 }), "INVALID_ARGUMENT");
  await failsWith(queue.purge("waiting" as never), "INVALID_ARGUMENT");
  await expect(world.connect("b", { session: false }).queue("q").receive()).rejects.toThrow(
    "requires a session",
  );
  expect(await keyCount(cluster)).toBe(0);
  await queue.send(1);
  const message = await queue.receive();
  await failsWith(message.nack({ delayMs: -1 }), "INVALID_ARGUMENT");
  const unknown = { delay: 1 } as never;
  await Promise.all(
    [message.ack(unknown), message.nack(unknown), message.extend(500, unknown)].map((call) =>
      failsWith(call, "INVALID_OPTIONS"),
    ),
  );
  message.check();
});

it.each(["queue", "client"])(
  "returns a claimed message if the %s closes during a receive",
  async (closed) => {
    await virtualCluster({ nodes: 3 }, async (world) => {
      const observer = world.connect("observer");
      const outcomes = new Set<string>();
      for (let delayMs = 0; delayMs < 60; delayMs += 2) {
        const [name, options] = [`q${delayMs}`, { maxAttempts: 1, visibilityTimeoutMs: 1_000 }];
        const worker = world.connect(name);
        const queue = worker.queue(name, options);
        const receiving = queue.receive().then(
          () => "received",
          ({ outcome }) => outcome as string,
        );
        await world.sleep(1_000);
        await observer.queue(name).send("job");
        await world.sleep(delayMs);
        if (closed === "queue") await queue.close();
        await worker.close();
        const outcome = await receiving;
        outcomes.add(outcome);
        await world.sleep(2_000);
        if (outcome !== "received") expect(await observer.queue(name).stats()).toMatchObject({ ready: 1 });
      }
      expect(outcomes).toContain("unknown");
    });
  },
);

it.each([1, 300])("skips %i dead receivers, even if each call uses a new queue object", async (count) => {
  await virtualCluster({ nodes: 1 }, async (world) => {
    const [dead, app] = [world.connect("dead"), world.connect("app")];
    for (let n = 0; n < count; n += 1) dead.queue("q").receive().catch(ignore);
    await world.sleep(1_000);
    world.crash("dead");
    await app.queue("q").send("job");
    const startMs = world.nowMs;
    while ((await app.queue("q").tryReceive()) === undefined) await world.sleep(100);
    expect(world.nowMs - startMs).toBeLessThan(3_000);
  });
});

it("wakes a receiver that waits behind 300 dead receivers", () =>
  virtualCluster({ nodes: 1 }, async (world) => {
    const [dead, app] = [world.connect("dead"), world.connect("app")];
    for (let n = 0; n < 300; n += 1) dead.queue("q").receive().catch(ignore);
    await world.sleep(1_000);
    const receiving = app.queue("q").receive({ timeoutMs: 4_000 });
    await world.sleep(500);
    world.crash("dead");
    await app.queue("q").send("job");
    expect((await receiving).body).toBe("job");
  }));

scenario("fails an extension if the extension that replaced it fails", async (cluster) => {
  await cluster.queue("q").send("job");
  const message = await cluster.queue("q").receive();
  const calls = [message.extend(60_000), message.extend(60_000, { signal: AbortSignal.abort() })];
  expect(await Promise.allSettled(calls)).toMatchObject([{ status: "rejected" }, { status: "rejected" }]);
});
