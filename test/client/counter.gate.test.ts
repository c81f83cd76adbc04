import { virtualCluster } from "@quorate/sim";
import { expect, it } from "vitest";
import { itUnderFaults } from "../harness/simulated/recipes.ts";

itUnderFaults(
  "a counter applies each update once and returns no number twice",
  ({ random, observer, progress }) => {
    const numbers: number[] = [];
    let attempts = 0;
    return {
      async client({ cluster: { kv }, sleep }) {
        const floor = Math.max(0, ...numbers);
        await sleep(random.below(600));
        attempts += 1;
        const number = await (random.happens(0.5)
          ? kv.increment("n")
          : kv.update<number>("n", (value = 0) => value + 1).then(({ value }) => value));
        expect(number).toBeGreaterThan(floor);
        expect(number).toBeLessThanOrEqual(attempts);
        expect(numbers).not.toContain(number);
        numbers.push(number);
        progress();
      },
      check: async () =>
        expect((await observer.kv.get("n"))?.value).toBeGreaterThanOrEqual(Math.max(...numbers)),
    };
  },
  { faultsMs: 4_000 },
);

it("an increment rejects an unsafe sum, a fraction and a stale fence", () =>
  virtualCluster({ nodes: 1 }, async (world) => {
    const { kv } = world.connect("app");
    await kv.put("n", Number.MIN_SAFE_INTEGER + 1);
    expect(await kv.increment("n", { by: -1 })).toBe(Number.MIN_SAFE_INTEGER);
    await expect(kv.increment("n", { by: -1 })).rejects.toThrow("is not a safe integer");
    await expect(kv.increment("n", { by: 0.5 })).rejects.toThrow("integer");
    await expect(kv.increment("n", { fence: { name: "l", term: 1 } })).rejects.toMatchObject({
      code: "STALE_TERM",
    });
  }));
