/** Through every interface that stores a value, it comes back as it went in, or the write is refused. */
import { execFileSync } from "node:child_process";
import { types } from "node:util";
import type { Cluster, Json, ScheduleJob } from "@quorate/client";
import { defineMachine } from "@quorate/client";
import { virtualCluster } from "@quorate/sim";
import fc from "fast-check";
import { expect, it } from "vitest";

class Money {
  toJSON(): string {
    return "5.00";
  }
}

const unusual = fc.oneof(
  fc.date(),
  fc.uint8Array(),
  fc.double(),
  fc.constantFrom(-0, "\ud800", "\ufeff", "", "false", "1", new Money(), new URL("https://example.com"), /a/),
  fc.constantFrom<unknown>({ toJSON: () => 1 }, new Error("e"), new Array(2), JSON.parse('{"__proto__":1}')),
  fc.anything({
    withBigInt: true,
    withBoxedValues: true,
    withMap: true,
    withSet: true,
    withTypedArray: true,
    maxDepth: 1,
  }),
);
const values = fc.sample(
  fc
    .oneof(
      fc.jsonValue({ maxDepth: 2, stringUnit: "binary" }),
      unusual,
      fc.array(unusual, { maxLength: 2 }),
      fc.record({ a: unusual }),
    )
    .filter((value) => value !== undefined),
  { seed: 130, numRuns: 200 },
);

/** Applies the two changes that no reader can tell: bytes are a Buffer, and an undefined property is missing. */
function expected(value: unknown, isWhole = true): unknown {
  if (isWhole && types.isUint8Array(value)) return Buffer.from(value);
  if (Array.isArray(value)) return value.map((each) => expected(each, false));
  if (typeof value !== "object" || value === null) return value;
  if (![Object.prototype, null].includes(Object.getPrototypeOf(value))) return value;
  const fields = Object.entries(value).filter(([, each]) => each !== undefined);
  return Object.fromEntries(fields.map(([key, each]) => [key, expected(each, false)]));
}

const echo = defineMachine({
  name: "echo",
  initial: () => ({ last: null as unknown }),
  apply(state, command: unknown) {
    if (typeof command === "string" && command.startsWith("answer ")) return values[Number(command.slice(7))];
    state.last = command;
    return undefined;
  },
  queries: {
    last: (state) => state.last,
    echo: (_, argument: unknown) => argument,
    answer: (_, at: number) => values[at],
  },
});

type Trip = (cluster: Cluster, name: string, value: Json, at: number) => Promise<unknown>;

const afterWrite =
  (write: Trip): Trip =>
  async (cluster, name, value, at) => {
    await using watch = cluster.kv.watch({ prefix: name });
    await watch.started();
    await write(cluster, name, value, at);
    const { value: event } = await watch.next();
    const [entry] = (await cluster.kv.list({ prefix: name })).entries;
    await using cache = await cluster.kv.cache(name);
    const key = entry?.key ?? "";
    const read = (await cluster.kv.txn({ then: [{ get: key }] })).results[0]?.entry;
    const watched = event?.kind === "put" ? event.entry : undefined;
    for (const other of [watched, await cluster.kv.get(key), read, cache.list()[0]]) {
      expect(other?.value).toStrictEqual(entry?.value);
    }
    return entry?.value;
  };

async function inRun(cluster: Cluster, name: string, job: ScheduleJob) {
  await using schedule = cluster.schedule(name, "@yearly", job);
  await schedule.trigger({ wait: true });
  return (await schedule.history())[0];
}

const trips: Record<string, Trip> = {
  put: afterWrite(({ kv }, name, value) => kv.put(name, value)),
  putSequential: afterWrite(({ kv }, name, value) => kv.putSequential(name, value)),
  update: afterWrite(({ kv }, name, value) => kv.update(name, () => value)),
  txn: afterWrite(({ kv }, name, value) => kv.txn({ then: [{ put: name, value }] })),
  "a namespace": afterWrite((cluster, name, value) => cluster.namespace(name).kv.put("k", value)),
  async "a message"(cluster, name, value) {
    const queue = cluster.queue(name);
    await queue.send(value);
    const [peeked] = await queue.peek("ready");
    const message = await queue.receive();
    await message.ack();
    expect(peeked?.body).toStrictEqual(message.body);
    return message.body;
  },
  async "lease data"(cluster, name, data) {
    await using _ = await cluster.lease.acquire(name, { data });
    return (await cluster.lease.get(name))?.data;
  },
  async "a proclamation"(cluster, name, value) {
    await using lease = await cluster.election(name).campaign();
    await lease.proclaim(value);
    return (await cluster.election(name).leader())?.data;
  },
  async "a lease's checkpoint"(cluster, name, value) {
    await cluster.lock(name).run((lease) => lease.checkpoint(value));
    return await cluster.lock(name).run((lease) => lease.lastCheckpoint());
  },
  async "a member's data"(cluster, name, data) {
    await using _ = await cluster.group(name).join({ id: "m", data });
    return (await cluster.group(name).members())[0]?.data;
  },
  async "the result of once()"(cluster, name, value) {
    const call = () => cluster.once(name, () => value, { retentionMs: Infinity });
    const first = await call();
    const later = await call();
    expect(first.result).toStrictEqual(later.result);
    return later.result;
  },
  async "a run's checkpoint"(cluster, name, value) {
    let trip: Promise<unknown> | undefined;
    await inRun(cluster, name, (run) => {
      trip = run.checkpoint(value).then(() => run.lastCheckpoint());
      return Promise.allSettled([trip]).then(() => {});
    });
    return trip;
  },
  async "a run's result"(cluster, name, value) {
    const record = await inRun(cluster, name, () => value);
    if (record?.reason !== undefined) throw new Error(record.reason);
    return record?.result;
  },
  async "a machine's command"(cluster, _, value) {
    await cluster.machine(echo).propose(value);
    return cluster.machine(echo).query("last");
  },
  "a query's argument": (cluster, _, value) => cluster.machine(echo).query("echo", value),
  "a machine's result": (cluster, _name, _value, at) => cluster.machine(echo).propose(`answer ${at}`),
  "a query's answer": (cluster, _name, _value, at) => cluster.machine(echo).query("answer", at),
};

it.each(Object.entries(trips))("%s", async (_, trip) => {
  await virtualCluster({ nodes: 1, machines: [echo] }, async (world) => {
    const cluster = world.connect("app");
    let accepted = 0;
    for (const [at, value] of values.entries()) {
      const [outcome] = await Promise.allSettled([trip(cluster, `v${at}/`, value as Json, at)]);
      if (outcome.status === "rejected") {
        expect(outcome.reason.message).toMatch(/Cannot store the|lone surrogate|at most \d+ are allowed/);
      } else {
        expect(outcome.value).toStrictEqual(expected(value));
        accepted += 1;
      }
    }
    expect(accepted).toBeGreaterThan(values.length / 3);
    expect(accepted).toBeLessThan(values.length);
  });
});

it("names the limit that applies to an input of any size", () =>
  virtualCluster({ nodes: 1, machines: [echo] }, async (world) => {
    const cluster = world.connect("app");
    const huge = "x".repeat(2 ** 21);
    const calls: [number, () => unknown][] = [
      [4_096, () => cluster.kv.get(huge)],
      [512, () => cluster.lease.acquire(huge)],
      [240, () => cluster.queue(huge)],
      [240, () => cluster.group(huge)],
      [240, () => cluster.schedule(huge)],
      [1_024, () => cluster.queue("q").send(1, { orderingKey: huge })],
      [262_144, () => cluster.queue("q").send([huge])],
      [65_536, () => cluster.lease.acquire("l", { data: huge })],
      [65_536, () => cluster.group("g").join({ id: "m", data: { huge } })],
      [1_572_864, () => cluster.kv.put("k", ["é".repeat(2 ** 20)])],
      [1_572_864, () => cluster.machine(echo).propose(huge)],
    ];
    for (const [limit, call] of calls) {
      await expect((async () => call())()).rejects.toMatchObject({
        code: "TOO_LARGE",
        message: expect.stringContaining(`at most ${limit} are allowed`),
      });
    }
  }));

it("refuses a huge value or transaction in a small heap", () => {
  const script = `
    import { join } from "quorate";
    const cluster = await join({ id: "a" });
    const times = (item) => new Array(128).fill(item);
    const nest = (levels, wrap, inner) => (levels === 0 ? inner : wrap(times(nest(levels - 1, wrap, inner))));
    const values = [new Array(4e6).fill(7), "x".repeat(2e8), ["x".repeat(2e8)], nest(8, (items) => items, 7)];
    const transactions = [nest(8, (then) => ({ then }), { get: "k" }), { then: times({ put: "k", value: ["x".repeat(1.5e6)] }) }];
    for (const { kv } of [cluster, cluster.namespace("n/")]) {
      const calls = [...values.map((value) => kv.put("k", value)), ...transactions.map((each) => kv.txn(each))];
      console.log((await Promise.allSettled(calls)).map(({ reason }) => reason.code).join());
    }
    await cluster.close();`;
  const flags = ["--max-old-space-size=96", "--input-type=module", "--eval", script];
  const line = `${"TOO_LARGE,".repeat(4)}INVALID_ARGUMENT,TOO_LARGE\n`;
  expect(execFileSync(process.execPath, flags, { encoding: "utf8", timeout: 50_000 })).toBe(line + line);
});
