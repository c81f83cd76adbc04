import { whenAborted } from "@quorate/base";
import type { Cluster, QueueMessage } from "@quorate/client";
import type { AssembledNode } from "@quorate/node/internal";
import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import { expect, it } from "vitest";
import { itUnderFaults } from "../harness/simulated/recipes.ts";

interface Scene {
  readonly cluster: Cluster;
  readonly world: VirtualWorld;
  /** What `onError` has got. */
  readonly errors: unknown[];
  onError(error: unknown): void;
}

function scenario(title: string, main: (scene: Scene) => Promise<void>): void {
  it(title, () =>
    virtualCluster({ nodes: 1, withinMs: 300_000 }, (world) => {
      const errors: unknown[] = [];
      return main({ cluster: world.connect("app"), world, errors, onError: (error) => errors.push(error) });
    }),
  );
}

const never = (): Promise<void> => new Promise(() => {});
const empty = { ready: 0, delayed: 0, inFlight: 0, dead: 0 };
const blocked = (cluster: Cluster) => cluster.metrics().blockedRecipes.map(({ message }) => message);

function broken(): never {
  throw new Error("No disk.");
}

async function filled(cluster: Cluster, length: number, options = {}) {
  const queue = cluster.queue<number>("q", options);
  await Promise.all(Array.from({ length }, (_, body) => queue.send(body)));
  return queue;
}

for (const concurrency of [3, 200]) {
  scenario(
    `holds exactly ${concurrency} messages, and extends them`,
    async ({ cluster, world, errors, onError }) => {
      const queue = await filled(cluster, concurrency + 2, { visibilityTimeoutMs: 1_000 });
      const attempts: number[] = [];
      const handler = async (message: QueueMessage): Promise<void> => {
        attempts.push(message.attempt);
        await world.sleep(1_500);
        message.check();
      };
      const worker = queue.process(handler, { concurrency, onError });
      await world.sleep(1_300);
      expect(await queue.stats()).toMatchObject({ ready: 2, inFlight: concurrency });
      await world.until(() => attempts.length === concurrency + 2);
      await worker.close();
      await worker.closed;
      expect([new Set(attempts), errors]).toEqual([new Set([1]), []]);
      expect(await queue.stats()).toMatchObject(empty);
    },
  );
}

scenario("sends the acks and the next receive in one request", async ({ cluster, world }) => {
  const queue = await filled(cluster, 80);
  const inFlight: number[] = [];
  let handled = 0;
  queue.process(
    () => {
      handled += 1;
      // These run just after the client has sent the requests of this turn.
      const sample = (): void => void inFlight.push(cluster.metrics().requests.write.inFlight);
      world.clock.defer(() => world.clock.defer(sample));
    },
    { concurrency: 8 },
  );
  await world.until(() => handled === 80);
  expect(new Set(inFlight)).toEqual(new Set([9]));
});

scenario(
  "retries with a growing delay, and keeps the reason",
  async ({ cluster, world, errors, onError }) => {
    const queue = await filled(cluster, 1, { maxAttempts: 4 });
    const times: number[] = [];
    queue.process(() => times.push(world.nowMs) && broken(), { retryDelayMs: 2_000, onError });
    await world.sleep(15_000);
    const shares = times.slice(1).map((time, at) => (time - Number(times[at])) / (2_000 * 2 ** at));
    expect(shares.map((share) => share >= 0.5 && share < 1.1)).toEqual([true, true, true]);
    expect(await queue.peek("dead")).toMatchObject([{ attempts: 4, reason: "Error: No disk." }]);
    expect(errors).toHaveLength(4);
  },
);

scenario("leaves a message to a handler that ends it", async ({ cluster, world, errors, onError }) => {
  const queue = await filled(cluster, 3);
  const aborted: boolean[] = [];
  const handler = async (message: QueueMessage<number>): Promise<void> => {
    if (message.body === 0) void message.fail("Not an address.");
    else await (message.body === 1 ? message.nack({ delayMs: 60_000 }) : message.ack());
    await world.sleep(15_000);
    aborted.push(message.signal.aborted);
  };
  queue.process(handler, { concurrency: 3, onError });
  await world.sleep(16_000);
  expect([aborted, errors]).toEqual([[false, false, false], []]);
  expect(await queue.stats()).toMatchObject({ ...empty, delayed: 1, dead: 1 });
  expect(await queue.peek("dead")).toMatchObject([{ attempts: 1, reason: "Not an address." }]);
});

scenario("times out hung handlers, and bounds their number", async ({ cluster, world, errors, onError }) => {
  const queue = await filled(cluster, 200, { maxAttempts: 1 });
  const hung: (() => void)[] = [];
  const handler = () => new Promise<void>((resolve) => hung.push(resolve));
  queue.process(handler, { concurrency: 50, runTimeoutMs: 1_000, onError });
  await world.sleep(220_000);
  expect(hung).toHaveLength(150);
  expect(errors[0]).toMatchObject({ code: "TIMED_OUT" });
  expect(blocked(cluster)).toEqual([expect.stringContaining("still running")]);
  expect((await queue.peek("dead"))[0]?.reason).toContain("1000 ms");
  hung[0]?.();
  await world.until(() => hung.length === 151);
});

const stops = {
  "the worker": (_: Cluster, worker: { close(): Promise<void> }) => worker.close(),
  "the client": (cluster: Cluster) => cluster.close(),
};
for (const [what, stop] of Object.entries(stops)) {
  scenario(
    `releases interrupted messages when ${what} closes`,
    async ({ cluster, world, errors, onError }) => {
      const queue = await filled(cluster, 3, { maxAttempts: 1 });
      const handlers = [never, whenAborted, (signal: AbortSignal) => whenAborted(signal).then(broken)];
      const worker = queue.process(({ body, signal }) => handlers[body]?.(signal), {
        concurrency: 3,
        onError,
      });
      await world.sleep(1_000);
      const startMs = world.nowMs;
      await stop(cluster, worker);
      await worker.closed;
      expect(world.nowMs - startMs).toBeLessThan(7_500);
      const next = await world.connect("next").queue("q").receiveMany(3);
      expect(next.map(({ attempt }) => attempt)).toEqual([1, 1, 1]);
      expect(errors.filter((error) => !String(error).includes("still running"))).toEqual([]);
    },
  );
}

scenario("stops with its queue", async ({ cluster, world, errors, onError }) => {
  const queue = await filled(cluster, 2);
  const worker = queue.process(() => world.sleep(1_000), { onError });
  await world.sleep(500);
  await queue.close();
  await worker.closed;
  expect(errors).toEqual([]);
  expect(await queue.stats()).toMatchObject({ ...empty, ready: 1 });
  expect(() => queue.process(never)).toThrow(expect.objectContaining({ code: "CLOSED" }));
});

scenario("receives only while it is healthy", async ({ cluster, world, errors, onError }) => {
  const queue = await filled(cluster, 2);
  let isHealthy = false;
  const healthCheck = { check: () => isHealthy, intervalMs: 100 };
  queue.process(({ signal }) => whenAborted(signal), { healthCheck, retryDelayMs: 0, onError });
  for (const inFlight of [0, 1, 0, 1]) {
    isHealthy = inFlight === 1;
    await world.sleep(4_000);
    expect(await queue.stats()).toMatchObject({ inFlight, ready: 2 - inFlight });
    expect(blocked(cluster)).toHaveLength(1 - inFlight);
  }
  expect(errors).toMatchObject(Array(3).fill({ code: "UNHEALTHY" }));
});

scenario("loses no message to a worker on which everything fails", async ({ cluster, world, onError }) => {
  const queue = await filled(cluster, 200);
  let done = 0;
  queue.process(broken, { concurrency: 10, onError });
  world
    .connect("other")
    .queue("q")
    .process(() => world.sleep(50).then(() => done++), { concurrency: 10 });
  await world.until(() => done > 190);
  expect(await queue.stats()).toMatchObject({ dead: 0 });
});

scenario("does not spin on a message that its handler releases", async ({ cluster, world }) => {
  const bodies: number[] = [];
  (await filled(cluster, 2)).process(
    (message) => bodies.push(message.body) && (message.body || message.release()),
  );
  await world.sleep(2_900);
  expect(bodies).toEqual([0, 1, 0, 0]);
});

scenario(
  "counts idle and busy workers, their rate and their last error",
  async ({ cluster, world, onError }) => {
    const queue = await filled(cluster, 22, { visibilityTimeoutMs: 3_600_000 });
    await world.sleep(5_000);
    expect(await queue.stats()).toMatchObject({
      workers: 0,
      oldestReadyAgeMs: expect.closeTo(5_000, -3),
      lastError: null,
    });
    queue.process(never);
    await world.sleep(100);
    const idle = world
      .connect("idle")
      .queue("q", { maxAttempts: 1 })
      .process(({ body, attempt }) => body === attempt && broken(), { onError });
    await world.sleep(2_000);
    expect(await queue.stats()).toMatchObject({
      workers: 2,
      oldestReadyAgeMs: 0,
      ackedPerMinute: 19,
      lastError: "Error: No disk.",
    });
    await world.sleep(150_000);
    expect(await queue.stats()).toMatchObject({ workers: 2, ackedPerMinute: 2 });
    await idle.close();
    await world.sleep(61_000);
    expect(await queue.stats()).toMatchObject({ workers: 1 });
  },
);

scenario("reports an outage, and continues after it", async ({ cluster, world, errors, onError }) => {
  const queue = await filled(cluster, 1, { visibilityTimeoutMs: 1_000, maxAttempts: 1 });
  const attempts: number[] = [];
  queue.process(({ attempt, signal }) => attempts.push(attempt) === 1 && whenAborted(signal), { onError });
  await world.until(() => attempts.length === 1);
  world.partition(["app"], world.nodes);
  await world.sleep(20_000);
  expect(errors[0]).toMatchObject({ code: "LEASE_LOST" });
  expect(blocked(cluster)).toEqual([expect.stringContaining("does not accept receives")]);
  world.heal();
  await world.until(() => attempts.length === 2 && blocked(cluster).length === 0);
});

scenario("reports refused access, and continues once it is granted", async ({ world, errors, onError }) => {
  const node = world.node("n1") as AssembledNode;
  await node.roles.add("app", { write: [""] });
  await node.queue("q").send(1);
  const cluster = world.connect("user", { token: await node.users.add("app") });
  let handled = 0;
  cluster.queue("q").process(() => handled++, { onError });
  await world.sleep(10_000);
  expect(errors[0]).toMatchObject({ code: "PERMISSION_DENIED" });
  expect(blocked(cluster)).toHaveLength(1);
  await node.users.grant("app", "app");
  await world.until(() => handled === 1 && blocked(cluster).length === 0);
});

scenario("rejects invalid arguments at the call", async ({ cluster }) => {
  const queue = await filled(cluster, 1);
  const invalid = [
    { concurrency: 0 },
    { runTimeoutMs: 0 },
    { retryDelayMs: -1 },
    { healthCheck: {} },
    { limit: 1 },
  ];
  for (const options of invalid) {
    expect(() => queue.process(never, options as never)).toThrow(
      expect.objectContaining({ code: "INVALID_ARGUMENT" }),
    );
  }
  expect(() => queue.process({} as never)).toThrow("must be a function");
  expect(await queue.stats()).toMatchObject({ ready: 1, idleWorkers: 0 });
});

itUnderFaults(
  "workers finish every message, in the order of its key, although one fails everything",
  async ({ world, random, observer, progress }) => {
    const options = { visibilityTimeoutMs: 1_000, maxAttempts: Infinity };
    const queue = observer.queue<number>("q", options);
    const finished = [-1, -1, -1];
    const violations: number[] = [];
    const send = (body: number) => queue.send(body, { orderingKey: String(body % 3) });
    for (let body = 0; body < 150; body += 1) await send(body);
    world.always("no message is skipped or overtaken", () => violations.length === 0);
    return {
      async client({ name, cluster, signal, sleep }) {
        const handler = async (message: QueueMessage<number>): Promise<void> => {
          if (name === "c4") broken();
          await sleep(random.happens(0.03) ? 1_500 : 200);
          if (random.happens(0.1)) broken();
          message.check();
          const key = message.body % 3;
          const position = Math.floor(message.body / 3);
          if (![0, 1].includes(position - Number(finished[key]))) violations.push(message.body);
          finished[key] = position;
          progress();
        };
        const settings = { concurrency: 2, retryDelayMs: 10, signal, onError: () => {} };
        await cluster.queue<number>("q", options).process(handler, settings).closed;
      },
      settle: () => world.until(() => finished.every((position) => position === 49)),
    };
  },
  { clients: 4 },
);

scenario(
  "keeps extending a message after a call with invalid arguments",
  async ({ cluster, world, onError }) => {
    const queue = await filled(cluster, 1, { visibilityTimeoutMs: 1_000 });
    const seen: unknown[] = [];
    const handler = async (message: QueueMessage): Promise<void> => {
      seen.push(await message.nack({ delayMs: -1 }).catch(({ code }) => code));
      await world.sleep(3_000);
      seen.push(await message.ack().then(() => "acked", String));
    };
    queue.process(handler, { concurrency: 2, onError });
    await world.until(() => seen.length === 2);
    expect(seen).toEqual(["INVALID_ARGUMENT", "acked"]);
  },
);

for (const isAwaited of [true, false]) {
  scenario(
    `fails the attempt if fail() is invalid, awaited: ${isAwaited}`,
    async ({ cluster, world, errors, onError }) => {
      const queue = await filled(cluster, 1, { maxAttempts: 1 });
      const handler = async (message: QueueMessage): Promise<void> => {
        const failing = message.fail(new Error("No disk.") as never);
        if (isAwaited) await failing;
      };
      queue.process(handler, { onError });
      await world.sleep(1_000);
      expect(await queue.peek("dead")).toMatchObject([
        { reason: expect.stringContaining("must be a string") },
      ]);
      expect(errors).toHaveLength(1);
    },
  );
}
