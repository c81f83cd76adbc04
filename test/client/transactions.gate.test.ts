import { expect } from "vitest";
import { itUnderFaults } from "../harness/simulated/recipes.ts";

itUnderFaults(
  "a nested transaction reads its own writes, and the history agrees with it despite compaction",
  ({ random, observer, progress }) => {
    const all = { prefix: "t/" };
    const options = { sortBy: "modRevision", order: "descending" } as const;
    let newest = 0;
    return {
      async client({ cluster, sleep }) {
        const { kv } = cluster;
        await sleep(random.below(600));
        const key = `t/${random.below(4)}`;
        const toggle = {
          if: [{ key, version: 0 }],
          then: [{ put: key, value: 1 }],
          else: [{ delete: key }],
        };
        const done = await kv.txn({
          then: [toggle, { list: all, ...options, count: true }, { increment: "n" }],
        });
        if (!done.succeeded) throw new Error("A transaction without compares must succeed.");
        const {
          revision,
          results: [{ succeeded }, { entries, count }],
        } = done;
        expect(entries.findIndex((entry) => entry.key === key)).toBe(succeeded ? 0 : -1);
        newest = Math.max(newest, revision);
        try {
          expect(await kv.list(all, { ...options, revision })).toMatchObject({ entries });
          expect(await kv.count(all, { revision })).toBe(count);
          progress();
          if (random.happens(0.2)) await cluster.compact(revision);
        } catch (error) {
          // Only a client that has written since can have compacted this revision.
          if ((error as { code?: string }).code !== "COMPACTED" || newest === revision) throw error;
        }
      },
      async check() {
        const { results } = await observer.kv.txn({ then: [{ get: "n" }, { list: all }] });
        expect(Number(results[0]?.entry?.value) % 2).toBe(Number(results[1]?.entries.length) % 2);
      },
    };
  },
  { faultsMs: 4_000 },
);
