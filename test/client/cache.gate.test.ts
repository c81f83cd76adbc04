import { expect } from "vitest";
import { itUnderFaults } from "../harness/simulated/recipes.ts";

itUnderFaults(
  "a cache shows only whole transactions, and catches up",
  async ({ observer, progress, world, random }) => {
    await observer.setLimits({ historyRevisions: 3 });
    let isWhole = true;
    world.always("a cache shows exactly one token", () => isWhole);
    await observer.kv.put("token/0", 0);
    return {
      async client({ cluster: { kv }, signal, sleep }) {
        await using cache = await kv.cache("token/", { signal });
        cache.onChange(() => {
          isWhole &&= cache.size === 1;
        });
        while (!signal.aborted) {
          const { key = "", modRevision = 0 } = cache.list()[0] ?? {};
          const then = [{ delete: key }, { put: `token/${random.uint32()}`, value: 0 }];
          const { succeeded, revision } = await kv.txn(
            { if: [{ key, modRevision }], then },
            { timeoutMs: 30_000 },
          );
          await cache.waitFor(revision, { timeoutMs: 30_000 });
          expect(cache.getEntry(key)).toBeUndefined();
          if (succeeded) progress();
          await sleep(300);
        }
      },
    };
  },
);

itUnderFaults("kv.update loses no update", ({ observer, progress }) => {
  const acknowledged: string[] = [];
  let next = 0;
  return {
    async client({ cluster, sleep }) {
      next += 1;
      const item = String(next);
      await cluster.kv.update<string[]>("list", (list = []) => sleep(30).then(() => [...list, item]));
      acknowledged.push(item);
      progress();
      await sleep(300);
    },
    async check() {
      const list = (await observer.kv.get<string[]>("list"))?.value;
      expect(list).toEqual([...new Set(list)]);
      expect(list).toEqual(expect.arrayContaining(acknowledged));
    },
  };
});
