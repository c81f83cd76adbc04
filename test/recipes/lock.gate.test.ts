import { virtualCluster } from "@quorate/sim";
import { expect, it, vi } from "vitest";
import { itUnderFaults } from "../harness/simulated/recipes.ts";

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

it("exitOnLossMs does not apply after the work has released its lease", () =>
  virtualCluster({ nodes: 1 }, async (world) => {
    using exit = vi.spyOn(process, "exit").mockReturnValue(undefined as never);
    await world
      .connect("a")
      .lock("x")
      .run((lease) => lease.release().then(() => world.sleep(1_000)), { exitOnLossMs: 100 });
    expect(exit).not.toHaveBeenCalled();
  }));

it("a virtual client reads getters again on each access", () =>
  virtualCluster({ nodes: 1 }, async (world) => {
    const election = world.connect("a").election("e");
    expect(election.isLeading).toBe(false);
    await election.campaign();
    expect(election.isLeading).toBe(true);
  }));
