import { virtualCluster } from "@quorate/sim";
import { expect, it } from "vitest";
import { itUnderFaults } from "./harness.ts";

itUnderFaults(
  "a counter applies each update once and returns no number twice",
  ({ random, observer, progress }) => {
    const numbers: number[] = [];
    let attempts = 0;
    return {
      async client({ cluster, sleep }) {
        const counter = cluster.counter("n");
        const floor = Math.max(0, ...numbers);
        const expected = random.happens(0.5) ? await counter.get() : undefined;
        await sleep(random.below(600));
        attempts += 1;
        if (expected !== undefined && !(await counter.compareAndSet(expected, expected + 1))) {
          attempts -= 1;
          return;
        }
        const number = expected === undefined ? await counter.increment() : expected + 1;
        expect(number).toBeGreaterThan(floor);
        expect(number).toBeLessThanOrEqual(attempts);
        expect(numbers).not.toContain(number);
        numbers.push(number);
        progress();
      },
      check: async () =>
        expect(await observer.counter("n").get()).toBeGreaterThanOrEqual(Math.max(...numbers)),
    };
  },
  { faultsMs: 4_000 },
);

it("reports changes, rejects invalid and stale writes, and deletes its key at 0", async () => {
  await virtualCluster({ nodes: 1 }, async (world) => {
    const cluster = world.connect("app");
    const counter = cluster.counter("n");
    const values = counter.watch()[Symbol.asyncIterator]();
    expect((await values.next()).value).toBe(0);
    expect(await Promise.all([counter.compareAndSet(0, 5), counter.compareAndSet(0, 6)])).toEqual([
      true,
      false,
    ]);
    await counter.set(Number.MIN_SAFE_INTEGER + 1);
    expect(await counter.decrement()).toBe(Number.MIN_SAFE_INTEGER);
    await expect(counter.decrement()).rejects.toThrow("is not a safe integer");
    await expect(counter.add(0.5)).rejects.toThrow("must be a safe integer");
    await expect(counter.increment({ fence: { name: "l", term: 1 } })).rejects.toMatchObject({
      code: "STALE_TERM",
    });
    await counter.set(0);
    for (const value of [5, Number.MIN_SAFE_INTEGER + 1, Number.MIN_SAFE_INTEGER, 0])
      expect((await values.next()).value).toBe(value);
    await counter.close();
    expect((await values.next()).done).toBe(true);
    expect((await cluster.kv.count({ prefix: "" })).count).toBe(0);
    expect(cluster.metrics().recipes).toMatchObject([{ events: { updated: 4 }, gauges: { value: 0 } }]);
  });
});
