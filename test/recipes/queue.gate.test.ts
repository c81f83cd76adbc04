import type { Cluster, QueueMessage } from "@quorate/client";
import type { AssembledNode } from "@quorate/node/internal";
import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import { expect, it } from "vitest";

function scenario(title: string, main: (cluster: Cluster, world: VirtualWorld) => Promise<void>): void {
  it(title, () => virtualCluster({ nodes: 1 }, (world) => main(world.connect("app"), world)));
}

/** The calls of a crashed client have no result to check. */
const ignore = (): void => {};
const storedBytes = (world: VirtualWorld) => (world.node("n1") as AssembledNode).host.store.bytes;
const failsWith = (call: Promise<unknown>, code: string) =>
  expect(call).rejects.toMatchObject({ code, outcome: "none" });

scenario("keeps the order and format of bodies, and leaves nothing behind", async (cluster, world) => {
  const queue = cluster.queue("a/b");
  expect(await queue.tryReceive()).toBeUndefined();
  const bodies = [{ n: [1] }, "1", null, Buffer.of(255)];
  for (const body of bodies) await queue.send(body);
  {
    await using message = await queue.receive();
    Object.assign(message.body as object, { n: "changed" });
  }
  for (const body of [...bodies.slice(1), bodies[0]]) {
    const message = await queue.receive();
    expect(message?.body).toEqual(body);
    await message?.ack();
    await message?.ack();
  }
  expect(storedBytes(world)).toBe(0);
  expect(cluster.metrics().recipes).toMatchObject([
    { events: { sent: 4, received: 5, nacked: 1, acked: 4 }, gauges: { waiting: 0, in_flight: 0 } },
  ]);
});

scenario("extends, redelivers, delays, dead-letters and redrives a message", async (cluster, world) => {
  const queue = cluster.queue("q", { visibilityTimeoutMs: 500, maxAttempts: 2 });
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
  expect(await queue.stats()).toMatchObject({
    ready: 0,
    delayed: 1,
    inFlight: 0,
    dead: 0,
    idleWorkers: 0,
    isPaused: false,
  });
  await (await queue.receive()).nack({ reason: "again" });
  const atMs = expect.closeTo(Date.now(), -2);
  expect(Math.floor((world.nowMs - startMs) / 1_000)).toBe(3);
  await world.sleep(700);
  expect(await queue.peek("dead")).toEqual([
    { id, body: "job", state: "dead", attempts: 2, crashes: 1, atMs, reason: "again" },
  ]);
  expect([await queue.redrive({ id: "99".padStart(16, "0") }), await queue.redrive({ id })]).toEqual([0, 1]);
  const again = await queue.receive();
  expect(again.attempt).toBe(1);
  await failsWith(first.ack(), "STALE_TERM");
  await again.ack();
});

scenario(
  "deduplicates while a message exists and after its ack, and purges in batches",
  async (cluster, world) => {
    const queue = cluster.queue("q", { deduplicationWindowMs: 500 });
    const { id } = await queue.send(1, { deduplicationId: "x" });
    const again = () => queue.send(2, { deduplicationId: "x", replace: false });
    await world.sleep(700);
    expect(await again()).toEqual({ id, duplicate: true });
    await (await queue.receive()).ack();
    expect(await again()).toEqual({ id, duplicate: true });
    await world.sleep(700);
    expect(await queue.cancel((await again()).id)).toBe(true);
    expect((await again()).duplicate).toBe(false);
    await Promise.all(Array.from({ length: 1_100 }, () => queue.send(4)));
    expect(await queue.purge("ready")).toBe(1_101);
    expect(storedBytes(world)).toBe(0);
  },
);

scenario("serves clients in arrival order, and skips those of a dead process", async (cluster, world) => {
  const dead = world.connect("dead").queue("q");
  for (let count = 0; count < 10; count += 1) void dead.receive();
  await world.sleep(1_000);
  const waiting: Promise<QueueMessage>[] = [];
  for (const name of "abcdefg") {
    waiting.push(world.connect(name).queue("q").receive({ timeoutMs: 5_000 }));
    await world.sleep(100);
  }
  world.crash("dead");
  for (const [at, receiving] of waiting.entries()) {
    await cluster.queue("q").send(at);
    expect((await receiving).body).toBe(at);
  }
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
  "uses no attempt and leaves no waiter if a receive is cancelled at any point",
  async (cluster, world) => {
    const queue = cluster.queue("q");
    await queue.send(1);
    for (let timeoutMs = 1; ; timeoutMs += 0.25) {
      const message = await queue
        .receive({ timeoutMs })
        .catch(({ code }) => void expect(code).toBe("TIMED_OUT"));
      await world.sleep(100);
      expect(await queue.stats()).toMatchObject({ inFlight: message ? 1 : 0, idleWorkers: 0 });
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

scenario("can be drained after it has filled the store", async (cluster, world) => {
  const queue = cluster.queue("q", { maxAttempts: 2, visibilityTimeoutMs: 200 });
  await Promise.all(Array.from({ length: 200 }, () => queue.send("x".repeat(500))));
  await cluster.setLimits({ quotaBytes: 65_536, historyRevisions: 1 });
  await failsWith(queue.send(""), "QUOTA_EXCEEDED");
  await queue.pause();
  await queue.resume();
  await (await queue.receive()).nack({ delayMs: 10, reason: "é".repeat(1_000) });
  await (await queue.receive()).fail("no");
  await (await queue.receive()).extend();
  await world.sleep(500);
  expect(await queue.redrive()).toBe(1);
  await (await queue.receive()).ack();
  expect(await queue.purge("ready")).toBe(199);
  expect(storedBytes(world)).toBe(0);
});

scenario("refuses a send above maxMessages, but not a duplicate", async (cluster) => {
  const queue = cluster.queue("q", { maxMessages: 1 });
  const { id } = await queue.send(1, { deduplicationId: "a" });
  await expect(queue.send(2)).rejects.toThrow(
    'The queue "q" is full: it has 1 messages, and maxMessages is 1',
  );
  expect(await queue.send(1, { deduplicationId: "a" })).toEqual({ id, duplicate: true });
  expect([await queue.cancel(id), await queue.cancel(id)]).toEqual([true, false]);
  await queue.send(2);
});

scenario("fails, releases and pauses, and shows reasons and holders", async (cluster, world) => {
  const queue = cluster.queue("q", { holder: "me" });
  await queue.pause();
  const receiving = queue.receiveMany(5);
  const [{ id }] = await Promise.all([queue.send("a"), queue.send("b")]);
  await world.sleep(2_000);
  expect(await queue.stats()).toMatchObject({ ready: 2, idleWorkers: 1, isPaused: true });
  await queue.resume();
  const [a, b] = await receiving;
  expect(await queue.cancel(id)).toBe(false);
  expect(await queue.peek("inFlight", { limit: 1 })).toMatchObject([
    { id, body: "a", attempts: 1, holder: "me" },
  ]);
  await Promise.all([a?.fail(`x${"é".repeat(200)}`), b?.release()]);
  expect(await queue.peek("dead")).toMatchObject([{ id, reason: `x${"é".repeat(127)}` }]);
  expect(await queue.receive()).toMatchObject({ body: "b", attempt: 1 });
});

scenario("delivers the messages of an ordering key one at a time, in order", async (cluster) => {
  const queue = cluster.queue("q");
  for (const body of ["a1", "a2", "b1", "a3"]) await queue.send(body, { orderingKey: body.slice(0, 1) });
  const [a1, ...others] = await queue.receiveMany(9);
  expect(others).toMatchObject([{ body: "b1" }]);
  await a1?.nack({ delayMs: 300 });
  expect(await queue.tryReceive()).toBeUndefined();
  await (await queue.receive()).ack();
  const a2 = await queue.receive();
  expect([a2.body, await queue.tryReceive()]).toEqual(["a2", undefined]);
  await a2.ack();
  expect(await queue.receiveMany(9)).toMatchObject([{ body: "a3" }]);
});

scenario("counts downtime towards a delay and a date", async (cluster, world) => {
  const queue = cluster.queue("q");
  const startMs = world.nowMs;
  await queue.send("delay", { delayMs: 20_000 });
  await queue.send("date", { atMs: Date.now() + 25_000 });
  world.crash("n1");
  await world.sleep(12_000);
  world.start("n1");
  for (const seconds of [20, 25]) {
    await queue.receive();
    expect(Math.round((world.nowMs - startMs) / 1_000)).toBe(seconds);
  }
});

it.each([
  [100, 0],
  [40_000, 0],
  [100, 40_000],
])(
  "keeps the neighbours of a poison message alive if it crashes after %i ms, and a restart takes %i ms",
  async (crashMs, restartMs) => {
    await virtualCluster({ nodes: 1, heartbeatMs: 500, withinMs: 3_600_000 }, async (world) => {
      const queue = world.connect("app").queue("q");
      for (const body of ["poison", ...Array(12).fill("good")]) await queue.send(body);
      let crashes = 0;
      world.process("worker", ({ cluster }) => {
        const handler = async ({ body }: QueueMessage): Promise<void> => {
          await world.sleep(body === "poison" ? crashMs : 2 * crashMs);
          if (body === "poison") process.exit(++crashes);
        };
        cluster
          .queue("q", { visibilityTimeoutMs: 2_000, maxAttempts: 1 })
          .process(handler, { concurrency: 10 });
      });
      for (let left = 1; left > 0; await world.sleep(500)) {
        if (world.stateOf("worker") === "down") {
          await world.sleep(restartMs).then(() => world.start("worker"));
        }
        left = await queue.stats().then(({ ready, delayed, inFlight }) => ready + delayed + inFlight);
      }
      expect(await queue.peek("dead")).toMatchObject([{ body: "poison" }]);
      expect(crashes).toBe(6);
    });
  },
);

scenario("passes over clients that stall or have stopped waiting", async (cluster, world) => {
  for (let at = 0; at < 20; at += 1) world.connect(`stalled${at}`).queue("q").receive().catch(ignore);
  await failsWith(cluster.queue("q").receive({ timeoutMs: 300 }), "TIMED_OUT");
  const receiving = world.connect("last").queue("q").receive({ timeoutMs: 3_500 });
  await world.sleep(100);
  expect(await cluster.queue("q").stats()).toMatchObject({ idleWorkers: 21 });
  for (let at = 0; at < 20; at += 1) world.pause(`stalled${at}`, 10_000);
  await cluster.queue("q").send(1);
  expect((await receiving).attempt).toBe(1);
});

scenario("rejects invalid input and changes nothing", async (cluster, world) => {
  const queue = cluster.queue("q");
  expect(() => cluster.queue("a#b")).toThrow('must not contain "#"');
  expect(() => cluster.queue("q", { maxAttempts: 0 })).toThrow("maxAttempts must be");
  await failsWith(queue.send("x".repeat(262_145)), "TOO_LARGE");
  await failsWith(queue.send(1, { deduplicationId: "" }), "INVALID_ARGUMENT");
  await failsWith(queue.receive({ visibilityTimeoutMs: 1 }), "INVALID_ARGUMENT");
  await failsWith(queue.send(1, { atMs: Number.NaN }), "INVALID_ARGUMENT");
  await failsWith(queue.send(1, { atMs: Date.now() / 1_000 }), "INVALID_ARGUMENT");
  await failsWith(queue.send(1, { atMs: Date.now(), delayMs: 1 }), "INVALID_ARGUMENT");
  await failsWith(queue.receiveMany(0), "INVALID_ARGUMENT");
  await failsWith(queue.cancel("x"), "INVALID_ARGUMENT");
  await failsWith(queue.purge("waiting" as never), "INVALID_ARGUMENT");
  await expect(world.connect("b", { session: false }).queue("q").receive()).rejects.toThrow(
    "requires a session",
  );
  expect(storedBytes(world)).toBe(0);
  await queue.send(1);
  const message = await queue.receive();
  await failsWith(message.nack({ delayMs: -1 }), "INVALID_ARGUMENT");
  const unknown = { delay: 1 } as never;
  await Promise.all(
    [message.ack(unknown), message.nack(unknown), message.extend(500, unknown)].map((call) =>
      failsWith(call, "INVALID_ARGUMENT"),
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
        const name = `q${delayMs}`;
        const options = { maxAttempts: 1, visibilityTimeoutMs: 1_000 };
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
    const dead = world.connect("dead");
    const app = world.connect("app");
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
    const dead = world.connect("dead");
    const app = world.connect("app");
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
