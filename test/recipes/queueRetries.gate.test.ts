/** A retry goes to a worker that has not failed it, if there is one. */

import { whenAborted } from "@quorate/base";
import type { ProcessOptions, QueueHandler } from "@quorate/client";
import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import { expect, it } from "vitest";

function scenario(title: string, main: (world: VirtualWorld) => Promise<void>, nodes = 1): void {
  const heartbeatMs = nodes === 1 ? 500 : 100;
  it(title, () => virtualCluster({ nodes, heartbeatMs, seed: 1, withinMs: 600_000, timeline: false }, main));
}

/** All workers have the same `holder`. `times` has the start of each attempt. */
function start(
  world: VirtualWorld,
  name: string,
  handler: QueueHandler<number>,
  { maxAttempts = 45, ...options }: ProcessOptions<number> & { maxAttempts?: number } = {},
) {
  const cluster = world.connect(name);
  const queue = cluster.queue<number>("q", { maxAttempts, holder: "app" });
  const times: number[] = [];
  const worker = queue.process((message) => times.push(world.nowMs) && handler(message), {
    onError() {},
    ...options,
  });
  return { cluster, queue, worker, times };
}

function broken(): never {
  throw new Error("Wrong password.");
}

const usual = { healthy: 2, failing: 1, messages: 20, workMs: 1_000, concurrency: 1, keys: 0 };
const backlogs = {
  "one broken worker of three": usual,
  "two broken workers of three": { ...usual, healthy: 1, failing: 2 },
  "four broken workers of ten": { ...usual, healthy: 6, failing: 4, messages: 36, workMs: 4_000 },
  "handlers that take minutes": { ...usual, messages: 4, workMs: 120_000 },
  "a high concurrency": { ...usual, messages: 900, concurrency: 150, workMs: 4_000 },
  "ordering keys": { ...usual, keys: 10 },
};
for (const [title, { healthy, failing, messages, workMs, concurrency, keys }] of Object.entries(backlogs)) {
  scenario(`drains a backlog at the rate of the healthy workers, with ${title}`, async (world) => {
    const options = { concurrency, maxAttempts: failing + 1 };
    const queue = world.connect("sender").queue<number>("q");
    const send = (body: number) => queue.send(body, keys > 0 ? { orderingKey: String(body % keys) } : {});
    await Promise.all(Array.from({ length: messages }, (_, body) => send(body)));
    let done = 0;
    let failed = 0;
    for (let at = 0; at < healthy; at += 1) {
      start(world, `healthy${at}`, () => world.sleep(workMs).then(() => done++), options);
    }
    for (let at = 0; at < failing; at += 1) start(world, `broken${at}`, () => ++failed && broken(), options);
    const longestRetryDelayMs = 1_000 * 2 ** (failing - 1);
    await world.sleep((messages * workMs) / healthy / concurrency + longestRetryDelayMs + 2_000);
    expect(done).toBe(messages);
    expect(failed).toBeGreaterThanOrEqual(messages / 3);
  });
}

scenario("retries on time if all workers fail, and lets them take turns", async (world) => {
  const queue = world.connect("sender").queue("q");
  const workers = ["a", "b"].map((name) => start(world, name, broken, { maxAttempts: 4 }));
  await world.sleep(5_000);
  await queue.send(0);
  await world.sleep(1_000 + 2_000 + 4_000);
  expect(workers.map(({ times }) => times.length)).toEqual([2, 2]);
});

scenario(
  "keeps retries from a worker that stays broken after all workers have failed them",
  async (world) => {
    const options = { maxAttempts: 4, retryDelayMs: 100 };
    let done = 0;
    const recovering: QueueHandler<number> = ({ attempt }) =>
      attempt <= 2 ? broken() : world.sleep(2_000).then(() => done++);
    start(world, "recovering", recovering, options);
    const { queue } = start(world, "broken", broken, options);
    await world.sleep(5_000);
    await Promise.all([0, 1, 2, 3, 4].map((body) => queue.send(body)));
    await world.sleep(12_000);
    expect(done).toBe(5);
  },
);

scenario("keeps retries from broken workers that restart", async (world) => {
  const options = { maxAttempts: 3 };
  let done = 0;
  const { queue } = start(world, "healthy", () => world.sleep(1_000).then(() => done++), options);
  await Promise.all(Array.from({ length: 30 }, (_, body) => queue.send(body)));
  for (let round = 0; round < 4; round += 1) {
    const workers = ["a", "b"].map((name) => start(world, name, broken, options));
    await world.sleep(8_000);
    if (round === 0) expect(workers.flatMap(({ times }) => times).length).toBeGreaterThan(50);
    await Promise.all(workers.map(({ cluster }) => cluster.close()));
  }
  expect(done).toBe(30);
});

scenario("keeps a message from a worker that crashes again and again", async (world) => {
  const { queue } = start(world, "busy", () => world.sleep(180_000));
  await Promise.all([queue.send(0), queue.send(1)]);
  await world.sleep(1_000);
  let attempts = 0;
  for (let round = 0; round < 18; round += 1) {
    start(world, "crashing", ({ signal }) => ++attempts && whenAborted(signal));
    await world.sleep(10_000);
    world.crash("crashing");
  }
  expect(attempts).toBe(2);
  expect(await queue.peek("inFlight")).toMatchObject([{ body: 1 }]);
});

scenario("gives a retry to a new worker if the earlier ones have all failed it", async (world) => {
  const { queue, times } = start(world, "broken", broken);
  await queue.send(0);
  await world.until(() => times.length === 3);
  const fixed = start(world, "fixed", () => {});
  await world.sleep(5_000);
  expect([times.length, fixed.times.length]).toEqual([3, 1]);
});

/** Leaves one retry waiting for a busy worker. */
async function waitingRetry(world: VirtualWorld) {
  const health = { isHealthy: true };
  const healthCheck = { check: () => health.isHealthy, intervalMs: 100 };
  const busy = start(world, "busy", ({ signal }) => whenAborted(signal), { healthCheck });
  await busy.queue.send(0);
  await world.until(() => busy.times.length === 1);
  const bodies: number[] = [];
  const idle = start(world, "idle", ({ body }) => bodies.push(body) === 1 && broken());
  await idle.queue.send(1);
  await world.sleep(5_000);
  expect(bodies).toEqual([1]);
  return { world, busy, idle, health, bodies };
}

scenario("delivers new messages past a waiting retry, and does not poll for it", async (world) => {
  const { idle, bodies } = await waitingRetry(world);
  const before = structuredClone(idle.cluster.metrics().requests.write);
  await world.sleep(10_000);
  expect(idle.cluster.metrics().requests.write).toEqual(before);
  await idle.queue.send(2);
  await world.sleep(200);
  expect(bodies).toEqual([1, 2]);
});

type Departure = (scene: Awaited<ReturnType<typeof waitingRetry>>) => unknown;
const departures: readonly (readonly [string, number, Departure])[] = [
  ["closes", 4_000, ({ busy }) => busy.worker.close({ timeoutMs: 1 })],
  ["closes its client", 1_000, ({ busy }) => busy.cluster.close()],
  ["turns unhealthy", 4_500, ({ health }) => Object.assign(health, { isHealthy: false })],
  ["dies", 17_000, ({ world }) => world.crash("busy", { silent: true })],
];
for (const [title, withinMs, leave] of departures) {
  scenario(`returns a retry to the worker that failed it if the other worker ${title}`, async (world) => {
    const scene = await waitingRetry(world);
    await leave(scene);
    await world.sleep(withinMs);
    expect(scene.bodies.filter((body) => body === 1)).toHaveLength(2);
  });
}

scenario(
  "returns a nacked message at once to a lone receiver, and soon after another has left",
  async (world) => {
    const queue = world.connect("app").queue("q");
    await queue.send(0);
    await (await queue.receive()).nack({ delayMs: 0 });
    const second = await queue.tryReceive();
    expect(second?.attempt).toBe(2);
    await world.connect("visitor").queue("q").tryReceive();
    await second?.nack({ delayMs: 0 });
    expect(await queue.tryReceive()).toBeUndefined();
    expect((await queue.receive({ timeoutMs: 4_000 })).attempt).toBe(3);
  },
);

scenario("keeps a retry for a receiver that pauses between its ack and its next receive", async (world) => {
  const queue = world.connect("manual").queue("q");
  await Promise.all([queue.send(0), queue.send(1)]);
  const first = await queue.receive();
  start(world, "broken", broken);
  await world.sleep(5_000);
  await first.ack();
  await world.sleep(2_000);
  expect((await queue.tryReceive())?.attempt).toBe(2);
});

scenario(
  "keeps a retry for a busy worker while all nodes restart",
  async (world) => {
    const { idle, bodies } = await waitingRetry(world);
    for (const node of world.nodes) world.crash(node);
    for (const node of world.nodes) world.start(node);
    await idle.queue.send(2);
    await world.sleep(5_000);
    expect(bodies).toEqual([1, 2]);
  },
  3,
);

scenario(
  "keeps a retry for an idle worker that has not found the new leader yet",
  async (world) => {
    const queue = world.connect("app").queue("q");
    await queue.send(0);
    const message = await queue.receive();
    const idle = start(world, "idle", () => {});
    await world.sleep(5_000);
    world.partition(["idle"], world.nodes);
    world.crash(String(world.leader));
    await message.nack({ delayMs: 0 });
    expect(await queue.tryReceive()).toBeUndefined();
    world.heal();
    await world.until(() => idle.times.length === 1);
  },
  3,
);
