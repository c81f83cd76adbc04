/** Handlers that take long, or that return after their attempt has ended. */
import type { Cluster, ProcessOptions, QueueMessage } from "@quorate/client";
import { type ClientCluster, listAlarms } from "@quorate/client/internal";
import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import { expect, it } from "vitest";

const minuteMs = 60_000;
const own = { deduplicationId: "job" };
const empty = { ready: 0, delayed: 0, inFlight: 0, dead: 0 };

function scenario(title: string, main: (cluster: Cluster, world: VirtualWorld) => Promise<void>): void {
  const options = { nodes: 1, heartbeatMs: 500, timeline: false, withinMs: 30 * minuteMs } as const;
  it(title, () => virtualCluster(options, (world) => main(world.connect("app"), world)));
}

scenario(
  "runs a job of 16 minutes once, and raises an alarm unless it has a limit",
  async (cluster, world) => {
    const alarms = () => listAlarms((cluster as ClientCluster).raw);
    const errors: unknown[] = [];
    let starts = 0;
    const start = (name: string, options: ProcessOptions) => {
      const handler = () => ++starts && world.sleep(16 * minuteMs);
      cluster.queue(name).process(handler, { ...options, onError: (error) => errors.push(error) });
      return cluster.queue(name).send(1);
    };
    const { id } = await start("default", {});
    await start("expected", { runTimeoutMs: Infinity });
    await world.sleep(14.9 * minuteMs);
    expect([await alarms(), errors]).toEqual([[], []]);
    await world.sleep(0.6 * minuteMs);
    expect(await alarms()).toEqual([
      `The queue "default" has a handler that has run for 15 min or more, with the message ${id}.`,
    ]);
    expect(errors).toMatchObject([{ message: expect.stringContaining(`${id} has run for 15 minutes`) }]);
    expect((await cluster.health()).isHealthy).toBe(true);
    await world.sleep(0.6 * minuteMs);
    expect([starts, await alarms(), cluster.metrics().blockedRecipes]).toEqual([2, [], []]);
    expect(await cluster.queue("default").stats()).toMatchObject(empty);
  },
);

interface Case {
  /** How long each attempt takes. The limit is a second, and the worker abandons it ten seconds later. */
  readonly ms: number;
  readonly retryDelayMs?: number;
  readonly last?: (message: QueueMessage) => unknown;
  readonly starts: number;
}

const successes: Record<string, Case> = {
  "before it is abandoned": { ms: 5_000, starts: 1 },
  "while its retry waits": { ms: 15_000, retryDelayMs: 20_000, starts: 1 },
  "while its retry runs": { ms: 15_000, retryDelayMs: 100, starts: 2 },
  "with an ack, although it has seen its signal": {
    ms: 15_000,
    retryDelayMs: 20_000,
    last: (message) => message.signal.aborted && message.ack(),
    starts: 1,
  },
};

for (const [title, { ms, retryDelayMs = 1_000, last, starts: expected }] of Object.entries(successes)) {
  scenario(`starts no further attempt after a handler succeeds late ${title}`, async (cluster, world) => {
    const queue = cluster.queue("q");
    let starts = 0;
    const handler = (message: QueueMessage) => ++starts && world.sleep(ms).then(() => last?.(message));
    queue.process(handler, { runTimeoutMs: 1_000, retryDelayMs, onError() {} });
    await queue.send(1, own);
    await world.sleep(minuteMs);
    expect(starts).toBe(expected);
    expect(await queue.stats()).toMatchObject(empty);
    expect(await queue.send(1, own)).toMatchObject({ duplicate: true });
  });
}

const earlyReturns: Record<string, (message: QueueMessage, stop: AbortController) => unknown> = {
  "reads its signal": (message) => message.signal.aborted,
  "finds no time left": (message) => message.remainingMs(),
  "catches the error of check()": (message) => Promise.allSettled([(async () => message.check())()]),
  "calls nack()": (message) => message.nack(),
  "may have read the signal of its worker": (_, stop) => stop.abort(),
};

for (const [title, last] of Object.entries(earlyReturns)) {
  for (const ms of [5_000, 15_000]) {
    scenario(`keeps the message of a handler that ${title} after ${ms} ms`, async (cluster, world) => {
      const queue = cluster.queue("q");
      const stop = new AbortController();
      const options = { runTimeoutMs: 1_000, retryDelayMs: minuteMs, signal: stop.signal, onError() {} };
      let starts = 0;
      queue.process(
        (message) => world.sleep(starts++ ? minuteMs : ms).then(() => last(message, stop)),
        options,
      );
      await queue.send(1, own);
      await world.sleep(20_000);
      expect(await queue.get(own)).toBeDefined();
    });
  }
}

scenario(
  "does not repeat a job whose process was frozen beyond its visibility timeout",
  async (cluster, world) => {
    const queue = cluster.queue("q");
    let starts = 0;
    world.process("worker", ({ cluster: own }) => {
      own
        .queue("q", { visibilityTimeoutMs: 2_000 })
        .process(() => ++starts && world.sleep(1_000), { onError() {} });
    });
    await queue.send(1);
    await world.until(() => starts === 1);
    world.pause("worker");
    await world.sleep(5_000);
    expect(await queue.stats()).toMatchObject({ ready: 1 });
    world.resume("worker");
    await world.sleep(5_000);
    expect([starts, { ...(await queue.stats()) }]).toMatchObject([1, empty]);
  },
);

scenario("repeats a job that finds no time left after a freeze, and returns", async (cluster, world) => {
  let starts = 0;
  world.process("worker", ({ cluster: own }) => {
    own.queue("q", { visibilityTimeoutMs: 2_000 }).process(
      (message) => {
        if (++starts === 1) world.bumpClock("worker", 5_000);
        return message.remainingMs();
      },
      { onError() {} },
    );
  });
  await cluster.queue("q").send(1);
  await world.sleep(10_000);
  expect(starts).toBe(2);
});
