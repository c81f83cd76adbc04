import type { KeyValueCache, KeyValueStore } from "@quorate/client";
import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import { expect, it } from "vitest";
import { expectWarnings } from "../harness/warnings.ts";

function withCache(test: (cache: KeyValueCache, kv: KeyValueStore, world: VirtualWorld) => Promise<void>) {
  return virtualCluster({ nodes: 1, heartbeatMs: 500 }, async (world) => {
    const { kv } = world.connect("app");
    await using cache = await kv.cache("");
    await test(cache, kv, world);
  });
}

it("calls an async listener again only after it has finished, with the latest change of each key", () =>
  withCache(async (cache, kv, world) => {
    const calls: string[] = [];
    cache.onChange(async (changes) => {
      calls.push(
        changes.map(({ key, previous, entry }) => `${key} ${previous?.value}>${entry?.value}`).join(),
      );
      await world.sleep(500);
      calls.push("end");
    });
    for (const value of [1, 2, 3]) await kv.put("a", value);
    await kv.put("b", 1);
    await kv.delete("b");
    await cache.waitFor();
    expect(cache.getValue("a")).toBe(3);
    await world.sleep(1_500);
    expect(calls).toEqual(["a undefined>1", "end", "a 1>3", "end"]);
  }));

it("reports a listener that hangs or fails, and does not call one that was removed", async () => {
  expectWarnings(/Changes have waited 10000 ms/, /An onChange listener of the cache "" failed.*mine/);
  await withCache(async (cache, kv, world) => {
    let calls = 0;
    const remove = cache.onChange(async () => {
      calls += 1;
      await world.sleep(11_000);
      remove();
      throw new Error("mine");
    });
    for (const value of [1, 2]) await kv.put("a", value);
    await world.sleep(12_000);
    expect(calls).toBe(1);
  });
});

it("refuses a prefix in list(), instead of returning all keys", () =>
  withCache(async (cache) => {
    expect(() => Reflect.apply(cache.list, cache, [{ prefix: "a/" }])).toThrow("takes no arguments");
  }));
