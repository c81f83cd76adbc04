/** Nothing that a reader does to a result may affect another reader. */
import { propertiesOf } from "@quorate/base";
import { defineMachine, type Namespace } from "@quorate/client";
import { join, type NodeCluster } from "@quorate/node";
import { afterAll, beforeAll, describe, expect, it } from "vitest";

const machine = defineMachine({
  name: "list",
  initial: () => ({ items: [2, 1] }),
  apply: (state) => state.items,
  queries: { items: (state) => state.items },
});

let cluster: NodeCluster;
beforeAll(async () => {
  // An inline node shares its memory with the client.
  cluster = await join({ id: "a", isolation: "inline", machines: [machine] });
  await cluster.machine(machine).propose(null);
});
afterAll(() => cluster.close());

/** Changes everything in `value` that can be changed. */
function damage(value: unknown): void {
  if (ArrayBuffer.isView(value)) (value as Uint8Array).fill(255);
  else if (typeof value === "object" && value !== null) {
    for (const [name, child] of Object.entries(value)) {
      damage(child);
      Reflect.set(value, name, "damaged");
    }
    Reflect.set(value, "added", "damaged");
  }
}

/** Two concurrent readers and a later one. */
async function expectIndependent(read: () => unknown): Promise<void> {
  const [first, second] = await Promise.all([read(), read()]);
  const before = JSON.stringify(second);
  damage(first);
  expect(JSON.stringify(second)).toBe(before);
  expect(JSON.stringify(await read())).not.toMatch(/damaged|255,("1":)?255/);
}

async function firstOf<T>(values: AsyncIterable<T>): Promise<T> {
  for await (const value of values) return value;
  throw new Error("The iteration was empty.");
}

describe.each([
  ["a cluster", (): Namespace => cluster],
  ["a namespace", () => cluster.namespace("app/")],
])("in %s", (_, scope) => {
  const prefix = "flags/";
  const stored = { "flags/bytes": Buffer.of(1, 2), "flags/json": { allow: [2, 1] }, "flags/off": false };
  const write = () =>
    scope().kv.txn({ then: Object.entries(stored).map(([put, value]) => ({ put, value })) });

  it("a cache converts as a Map does, and has no method whose result a habit could misread", async () => {
    await write();
    await using cache = await scope().kv.cache(prefix);
    expect(Object.fromEntries(cache)).toEqual(stored);
    expect(Array.from(cache)).toEqual(Object.entries(stored));
    expect(JSON.stringify(cache)).toBe(JSON.stringify(stored));
    expect([cache.getValue("flags/off"), cache.getEntry("flags/off")?.value]).toEqual([false, false]);
    expect(Object.getOwnPropertyNames(Map.prototype).filter((name) => name in cache)).toEqual([
      "constructor",
      "size",
    ]);
  });

  it("entries cannot be mistaken for pairs", async () => {
    await write();
    const { kv } = scope();
    await using cache = await kv.cache(prefix);
    const lists: unknown[] = [cache.list(), (await kv.list({ prefix })).entries];
    const { results } = await kv.txn({ then: [{ list: { prefix } }, { delete: { prefix }, prevKv: true }] });
    lists.push(propertiesOf(results[0]).entries, propertiesOf(results[1]).previous);
    for (const list of lists as [string, unknown][][]) {
      expect(() => Object.fromEntries(list)).toThrow("not a [key, value] pair");
    }
  });

  it("no reader or listener can change a cache", async () => {
    await write();
    await using cache = await scope().kv.cache<{ allow: number[] }>(prefix);
    expect(() => cache.getValue("flags/json")?.allow.sort()).toThrow(TypeError);
    const seen: unknown[] = [];
    cache.onChange(damage);
    cache.onChange((changes) => seen.push(...changes.map(({ key, entry }) => [key, entry?.value])));
    await cache.waitFor((await write()).revision);
    expect(seen).toEqual(Object.entries(stored));
    await expectIndependent(() => [cache.list(), [...cache], cache.getEntry("flags/bytes")]);
    damage(cache.getValue("flags/bytes"));
    expect(cache.toJSON()).toEqual(stored);
  });

  it("each caller gets its own keys, events, lease data and result of once", async () => {
    const { revision } = await write();
    const { kv, lease } = scope();
    await using _held = await lease.acquire("held", { data: Buffer.of(1, 2) });
    await expectIndependent(() => kv.get("flags/bytes"));
    await expectIndependent(() => kv.list({ prefix }));
    await expectIndependent(() => firstOf(kv.watch({ prefix }, { from: revision })));
    await expectIndependent(() => lease.get("held"));
    await expectIndependent(() => firstOf(lease.watch("held")));
    await expectIndependent(() =>
      scope().once("work", () => stored["flags/json"], { retentionMs: Infinity }),
    );
    await using one = kv.watch({ prefix });
    await using other = kv.watch({ prefix });
    await Promise.all([one.started(), other.started()]);
    await write();
    damage(await one.next());
    expect((await other.next()).value).toHaveProperty("entry.value", stored["flags/bytes"]);
  });

  it("a consumer cannot change what a group's watch yields next", async () => {
    const group = scope().group<number[]>("group");
    await using a = await group.join({ id: "a", data: [2, 1] });
    const lists = group.watch()[Symbol.asyncIterator]();
    damage((await lists.next()).value);
    const next = lists.next();
    await a.update([2, 1]);
    await using _b = await group.join({ id: "b" });
    expect((await next).value).toMatchObject([{ id: "a", data: [2, 1] }, { id: "b" }]);
    await lists.return?.();
  });
});

it("each caller gets its own reports and results of a machine", async () => {
  await expectIndependent(() => cluster.status());
  await expectIndependent(() => cluster.health());
  await expectIndependent(() => cluster.metrics());
  await expectIndependent(() => cluster.members.list());
  await expectIndependent(() => cluster.node.status());
  await expectIndependent(() => cluster.machine(machine).query("items"));
  await expectIndependent(() => cluster.machine(machine).propose(null));
});
