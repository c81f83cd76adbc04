import { expect } from "vitest";
import { itUnderFaults } from "./harness.ts";

itUnderFaults("a lock with fenced writes loses no update", ({ observer, progress }) => {
  const written: number[] = [];
  return {
    client: ({ cluster, signal, sleep }) =>
      cluster.lock("total").run(
        async (lease) => {
          const next = Number((await cluster.kv.get("total"))?.value ?? 0) + 1;
          await sleep(200);
          await cluster.kv.put("total", next, { fence: lease });
          written.push(next);
          progress();
        },
        { signal },
      ),
    async check() {
      expect(written).toEqual([...new Set(written)]);
      expect((await observer.kv.get("total"))?.value).toBeGreaterThanOrEqual(written.length);
    },
  };
});
