/** Gets, cancels and replaces messages by their deduplication ids. */
import type { Cluster, QueueMessage } from "@quorate/client";
import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import { describe, expect, it } from "vitest";
import { expectWarnings } from "../harness/warnings.ts";

function scenario(title: string, main: (cluster: Cluster, world: VirtualWorld) => Promise<void>): void {
  it(title, () => virtualCluster({ nodes: 1 }, (world) => main(world.connect("app"), world)));
}

const own = { deduplicationId: "reminder/é" };
const replace = { ...own, replace: true };
const empty = { ready: 0, heldBack: 0, delayed: 0, inFlight: 0, dead: 0 };
const inMs = (ms: number) => Date.now() + ms;

scenario("replaces a waiting message, a dead letter and a remembered id", async (cluster, world) => {
  const queue = cluster.namespace("app/").queue("q", { maxMessages: 1, deduplicationWindowMs: 2_000 });
  const first = await queue.send(1, { ...replace, delayMs: 1_000 });
  const atMs = inMs(5_000);
  const { id } = await queue.send(2, { ...replace, atMs, orderingKey: "k" });
  const info = { id, body: 2, state: "delayed", ...own, orderingKey: "k", attempts: 0, crashes: 0, atMs };
  expect([await queue.get(own), await queue.get(id), await queue.get(first.id)]).toEqual([
    info,
    info,
    undefined,
  ]);
  const message = await queue.receive();
  expect(message).toMatchObject({ body: 2, ...own, orderingKey: "k" });
  await message.fail("No address.");
  await queue.send(3, replace);
  await (await queue.receive()).ack();
  expect(await queue.get(own)).toBeUndefined();
  await queue.send(4, replace);
  await world.sleep(5_000);
  expect(await queue.get(own)).toMatchObject({ body: 4, state: "ready" });
  expect(await queue.stats()).toMatchObject({ ...empty, ready: 1 });
});

const endings: Record<string, (message: QueueMessage, world: VirtualWorld) => unknown> = {
  ack: (message) => message.ack(),
  nack: (message) => message.nack({ delayMs: 0 }),
  release: (message) => message.release(),
  fail: (message) => message.fail("No address."),
  timeout: () => {},
  crash: (_, world) => world.crash("worker"),
};
for (const [name, end] of Object.entries(endings)) {
  scenario(`keeps only the successor after the ${name} of a replaced delivery`, async (cluster, world) => {
    const options = { maxMessages: 1, visibilityTimeoutMs: 2_000, deduplicationWindowMs: 100 };
    const queue = cluster.queue("q", options);
    await queue.send("old", own);
    const message = await world.connect("worker").queue("q", options).receive();
    await queue.send("new", { ...replace, delayMs: 60_000 });
    await message.extend();
    await end(message, world);
    await world.sleep(5_000);
    expect(await queue.stats()).toMatchObject({ ...empty, delayed: 1 });
    expect(await queue.get(own)).toMatchObject({ body: "new" });
  });
}

scenario("lets a handler send its successor until the chain is cancelled", async (cluster, world) => {
  const queue = cluster.queue<number>("q");
  const bodies: number[] = [];
  await queue.send(1, own);
  queue.process(async ({ body, deduplicationId = "" }) => {
    bodies.push(body);
    await queue.send(body + 1, { deduplicationId, replace: true, delayMs: 1_000 });
  });
  await world.sleep(2_700);
  expect(await queue.cancel(own)).toBe(true);
  await world.sleep(3_000);
  expect(bodies).toEqual([1, 2, 3]);
});

scenario("cancels no delivery, but frees a remembered id", async (cluster) => {
  const queue = cluster.queue("q");
  await queue.send(1, own);
  const message = await queue.receive();
  expect([await queue.cancel(own), (await queue.send(1, own)).duplicate]).toEqual([false, true]);
  await message.ack();
  expect([await queue.cancel(own), (await queue.send(1, own)).duplicate]).toEqual([false, false]);
});

scenario("refuses an own id as a string, and a replacement without an id", async (cluster) => {
  const queue = cluster.queue("q");
  for (const call of ["get", "cancel"] as const) {
    for (const id of ["reminder/7", "42"]) {
      await expect(queue[call](id)).rejects.toThrow(`${call}({ deduplicationId: "${id}" })`);
    }
    for (const wrong of [42, undefined, {}, { deduplicationId: undefined }, { id: "1", ...own }]) {
      await expect(queue[call](wrong as never)).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
    }
  }
  await expect(queue.send(1, { replace: true })).rejects.toThrow("requires a deduplicationId");
});

describe("a dropped send", () => {
  const warning = /QUORATE_SEND_DROPPED: .*"reminder\/é".*replace: true/;

  const successors = {
    "a delay": [1, { delayMs: 500 }],
    "another body": [2, {}],
  } as const;
  for (const [name, [body, options]] of Object.entries(successors)) {
    for (const when of ["before", "after"]) {
      scenario(`warns about a successor with ${name} ${when} the ack`, async (cluster) => {
        expectWarnings(warning);
        await cluster.queue("q").send(1, { ...own, delayMs: 500 });
        const message = await cluster.queue("q").receive();
        if (when === "after") await message.ack();
        await cluster.queue("q").send(body, { ...own, ...options });
      });
    }
  }

  const moves = {
    "another time": () => [{ atMs: inMs(60_000) }, { atMs: inMs(30_000) }],
    "another delay": () => [{ delayMs: 60_000 }, { delayMs: 30_000 }],
    "a later time than that of a ready message": () => [{}, { atMs: inMs(30_000) }],
  };
  for (const [name, times] of Object.entries(moves)) {
    scenario(`warns about ${name}`, async (cluster) => {
      expectWarnings(warning);
      const [first, second] = times();
      for (const time of [first, second]) await cluster.queue("q").send(1, { ...own, ...time });
      expect(process.emitWarning).toHaveBeenCalledOnce();
    });
  }

  for (const when of ["waits", "was processed by another client"]) {
    scenario(
      `warns about the same delay from a later time, if the original ${when}`,
      async (cluster, world) => {
        expectWarnings(warning);
        const send = () => cluster.queue("q").send(1, { ...own, delayMs: 5_000 });
        await send();
        if (when === "waits") await world.sleep(2_000);
        else await (await world.connect("worker").queue("q").receive()).ack();
        await send();
      },
    );
  }

  scenario("does not warn about a repeat, or with replace: false", async (cluster, world) => {
    expectWarnings();
    const queue = cluster.queue("q");
    const worker = world.connect("worker").queue("q");
    for (const time of [{ atMs: inMs(5_000) }, {}]) {
      const repeat = () => queue.send(1, { ...own, ...time });
      await repeat();
      await world.sleep(3_000);
      await repeat();
      await queue.send(2, { ...own, atMs: inMs(60_000), replace: false });
      await (await worker.receive()).release({ delayMs: 9_000 });
      await repeat();
      const message = await queue.receive();
      await repeat();
      await message.ack();
      expect((await repeat()).duplicate).toBe(true);
      await queue.cancel(own);
    }
  });
});
