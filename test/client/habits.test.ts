/** Calls that are written by habit from Redis, etcd or Redux must do what they seem to, or fail loudly. */
import type { KeyValueStore, TxnCompare, Value } from "@quorate/client";
import { join, type NodeCluster } from "@quorate/node";
import { virtualCluster } from "@quorate/sim";
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from "vitest";

let cluster: NodeCluster;
beforeAll(async () => {
  cluster = await join({ id: "a" });
});
afterEach(() =>
  cluster.kv.txn({
    then: [
      { delete: { to: "quorate/" } },
      { delete: { prefix: "quorate/" } },
      { delete: { from: "quorate0" } },
    ],
  }),
);
afterAll(() => cluster.close());

const invalid = (text: string) => ({
  code: "INVALID_ARGUMENT",
  outcome: "none",
  message: expect.stringContaining(text),
});

type Operator = "=" | "!=" | "<" | ">" | "<=" | ">=";

describe.each([
  ["a cluster", () => cluster.kv],
  ["a namespace", () => cluster.namespace("app:").kv],
])("in %s", (_, store: () => KeyValueStore) => {
  async function compare(stored: Value | undefined, is: Operator, value: Value): Promise<boolean> {
    if (stored !== undefined) await store().put("k", stored);
    const conditions: TxnCompare[] = [{ key: "k", is, value: value as never }];
    const mark = [{ put: "ran", value: true }];
    return (await store().txn({ if: conditions, then: mark, else: mark })).succeeded;
  }

  it.each<[Value | undefined, Operator, Value, boolean]>([
    [9, ">", 500, false],
    [100, ">", 30, true],
    [30, ">=", 30, true],
    [30, "<=", 30, true],
    [-10, "<", -2, true],
    [9.5, "<", 10, true],
    [1e21, ">", 9, true],
    [-0, "=", 0, true],
    ["010", "=", 10, true],
    [undefined, "<", 100, true],
    [undefined, ">=", 1, false],
    [undefined, "=", 0, true],
    [undefined, "!=", "done", true],
    [undefined, "=", "", false],
    ["v9", ">", "v500", true],
    [9, ">", Buffer.from("500"), true],
    [{ a: 1 }, "=", Buffer.from('{"a":1}'), true],
    [null, "=", null, true],
    [true, "!=", false, true],
  ])("%j %s %j is %s", async (stored, is, value, expected) => {
    expect(await compare(stored, is, value)).toBe(expected);
  });

  it.each<[Value, Operator, Value, string]>([
    ["many", ">", 1, "not a number"],
    ["", "=", 0, "not a number"],
    [null, "!=", 0, "not a number"],
    [{ balance: 9 }, "<", 500, "not a number"],
    ["9007199254740993", "=", 2 ** 53, "not a number"],
    [9, ">", "500", "Pass a number"],
    ["9", ">=", "30", "Pass a number"],
    [{ at: 0 }, ">", "1969-12-31", "its value is JSON"],
    [9, ">", true, "numbers, strings or bytes"],
    [9, "<", new Date(0) as never, "value is a Date"],
    [{ a: 1, b: 2 }, "=", { b: 2, a: 1 }, "modRevision: entry.modRevision"],
    [[1], "!=", [1], "modRevision: entry.modRevision"],
  ])("%j %s %j is an error, and neither branch runs", async (stored, is, value, message) => {
    await expect(compare(stored, is, value)).rejects.toMatchObject(invalid(message));
    expect(await store().get("ran")).toBeUndefined();
  });

  it.each<[string, Value, (value: never) => unknown]>([
    ["nothing", { n: 1 }, (value: { n: number }) => void value.n++],
    ["a field", { n: 1 }, (value: { n: number }) => value.n++],
    ["a length", [1], (list: number[]) => list.push(2)],
    ["a part", { a: {} }, (value: { a: object }) => Object.assign(value.a, { n: 1 })],
    ["the removed items", [1, 2], (list: number[]) => list.splice(0, 1)],
    ["an item", [{}], async (list: object[]) => list.pop()],
    ["nothing for bytes", Buffer.of(1), (bytes: Uint8Array) => void bytes.fill(2)],
  ])("an updater that changes its argument and returns %s is rejected", async (_what, value, updater) => {
    await store().put("k", value);
    await expect(store().update("k", updater as never)).rejects.toMatchObject(
      invalid("changed its argument"),
    );
    expect(await store().get("k")).toMatchObject({ value, version: 1 });
  });

  it.each<[string, (bytes: Buffer) => unknown]>([
    ["an object", (bytes) => ({ ...bytes, seen: true })],
    ["an array", (bytes) => [...bytes, 6]],
    ["a string", (bytes) => (bytes as never as number) + 1],
    ["a boolean", (bytes) => !bytes],
  ])("an updater cannot turn bytes into %s", async (_what, updater) => {
    await store().put("k", Buffer.from("5"));
    await expect(store().update("k", updater as never)).rejects.toMatchObject(invalid("holds bytes"));
    await store().update<Buffer>("k", (bytes) => Buffer.from(String(Number(String(bytes)) + 1)));
    expect(await store().get("k")).toMatchObject({ value: Buffer.from("6"), version: 2 });
  });

  it("an updater may change and return its argument, replace it, or leave it", async () => {
    await store().put("k", [2, 1]);
    const update = (updater: (list: number[]) => unknown) => store().update("k", updater as never);
    expect(await update(() => undefined)).toBeUndefined();
    expect(await update((list) => list.sort())).toMatchObject({ value: [1, 2] });
    expect(await update((list) => list.length)).toMatchObject({ value: 2 });
  });

  it("an entry cannot be mistaken for its value", async () => {
    await store().increment("k");
    await using cache = await store().cache("k");
    const results = [await store().get("k"), cache.getEntry("k")];
    for (const result of results as unknown as number[]) {
      expect(() => result > 100).toThrow("is an entry");
      expect(() => Number.parseInt(String(result), 10)).toThrow("is an entry");
    }
    expect(structuredClone(results[0])).toMatchObject({ value: 1 });
  });

  it("a cache refuses a key without its prefix", async () => {
    await using flags = await store().cache("flags/");
    expect(flags.getValue("flags/dark")).toBeUndefined();
    expect(() => flags.getValue("dark")).toThrow("Include the prefix");
  });

  it("a page says whether it left keys out", async () => {
    await Promise.all([store().put("a", 1), store().put("b", 1)]);
    expect(await store().list({ prefix: "" }, { limit: 1 })).toMatchObject({ more: true });
    expect(await store().list({ prefix: "" }, { limit: 2 })).toMatchObject({ more: false });
  });
});

it("an update keeps the deadline and the session of a key, unless it names others", () =>
  virtualCluster({ nodes: 1 }, async (world) => {
    const owner = world.connect("owner");
    const { kv } = world.connect("other");
    for (const key of ["timed", "extended"]) await kv.put(key, 1, { ttlMs: 2_000 });
    for (const key of ["attached", "detached"]) await owner.kv.put(key, 1, { attached: true });
    await world.sleep(1_500);
    for (const key of ["timed", "attached"]) await kv.update(key, () => 2);
    await kv.update("extended", () => 2, { ttlMs: 2_000 });
    await kv.update("detached", () => 2, { attached: false });
    await owner.close();
    await world.sleep(1_000);
    expect((await kv.list({ prefix: "" })).entries.map(({ key }) => key)).toEqual(["detached", "extended"]);
  }));

it.each(["tenant1", "tenant/é", "app/v2"])(
  "the namespace %s is refused, because it contains others",
  (prefix) => {
    expect(() => cluster.namespace(prefix)).toThrow("must end with a separator");
  },
);

it("lease.list() is not cut short without a limit", async () => {
  const names = (batch: number) => Array.from({ length: 16 }, (_, at) => `many/${batch}/${at}`);
  await Promise.all(Array.from({ length: 63 }, (_, batch) => cluster.lease.acquire(names(batch))));
  expect(await cluster.lease.list({ prefix: "many/" })).toHaveLength(1_008);
});

it("once() gives the first caller the same result as later ones, which may be nothing", async () => {
  for (const ran of [true, false]) {
    const result = { zero: -0, absent: undefined };
    expect(await cluster.once("copy", () => result, { retentionMs: Infinity })).toStrictEqual({
      ran,
      result: { zero: -0 },
    });
    expect(await cluster.once("void", async () => {}, { retentionMs: Infinity })).toEqual({
      ran,
      result: undefined,
    });
  }
});

it("once() refuses ttlMs, and names the option that limits the record", async () => {
  const once = cluster.once("k", () => 1, { retentionMs: Infinity, ttlMs: 1_000 } as never);
  await expect(once).rejects.toMatchObject(invalid("use retentionMs"));
});

describe("join()", () => {
  afterEach(() => void vi.unstubAllEnvs());

  it.each([{ dataDir: undefined }, { env: {} }, { memory: false }])(
    "does not run in memory with %o",
    async (given) => {
      await expect(join({ id: "b", ...given } as never)).rejects.toMatchObject(invalid("no data directory"));
      await (await join({ id: "b", ...given, memory: true, singleNode: true } as never)).close();
    },
  );

  it.each(["QUORATE_PEERS", "QUORATE_SEEDS", "QUORATE_DATA_DIR"])("does not ignore %s", async (name) => {
    vi.stubEnv(name, "set");
    await expect(join({ id: "b" })).rejects.toMatchObject(invalid(`${name} is set`));
    await (await join({ id: "b", memory: true })).close();
  });
});
