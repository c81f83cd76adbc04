import { assertNoViolation, simulate, virtualCluster } from "@quorate/sim";
import { describe, expect, it } from "vitest";
import { onStage } from "../harness/simulated/stage.ts";

describe("a scripted scenario", () => {
  it("partitions five nodes, writes on the majority side, and heals", () =>
    virtualCluster({ seed: 11, nodes: 5 }, async (world) => {
      const old = world.leader!;
      const majority = world.nodes.filter((name) => name !== old).slice(1);
      world.partition(majority);
      await world.until(() => majority.includes(world.leader ?? ""));
      await world.node(world.leader!).kv.put("k", 1);
      await expect(world.node(old).kv.put("lost", 1)).rejects.toMatchObject({ code: "TIMED_OUT" });
      world.heal();
      expect(await world.node(old).kv.get("k", { timeoutMs: 10_000 })).toMatchObject({ value: 1 });
    }));

  it("cuts every path between groups, both ways, and rejects invalid groups", () =>
    onStage({}, async (world, stage) => {
      expect(() => world.partition(["n1"], ["n2", "n5"])).toThrow(/n5/);
      expect(() => world.partition(["n1", "n2"], ["n2", "n3"])).toThrow(
        expect.objectContaining({ code: "INVALID_ARGUMENT", message: expect.stringContaining("n2") }),
      );
      world.partition(["n1"], ["n2"], ["n3"]);
      expect(stage.world.paths.cutCount).toBe(6);
      world.heal();
      expect(stage.world.paths.cutCount).toBe(0);
    }));

  it.each<[object, RegExp]>([
    [{ nodes: 8 }, /^nodes must be an integer from 1 to 7, but is 8\.$/],
    [{ nodes: 0 }, /^nodes must be/],
    [{ seed: -1 }, /^seed must be/],
    [{ layer: "disk" }, /^layer must be one of store, raft, but is "disk"\.$/],
    [{ durationMs: Number.NaN }, /^durationMs must be/],
    [{ durationMS: 10 }, /^Unknown option durationMS for this call: the closest match is durationMs\.$/],
  ])("rejects the options %o", async (wrong, pattern) => {
    await expect(simulate({ seed: 1, nodes: 1, durationMs: 10, ...wrong })).rejects.toMatchObject({
      code: "INVALID_ARGUMENT",
      message: expect.stringMatching(pattern),
    });
  });

  it("reports the violation in a simulation or a result", async () => {
    const run = onStage({ seed: 11 }, async (_, { history }) =>
      history.fail("durability", "write 7 is gone"),
    );
    await expect(run).rejects.toThrow(
      /^Seed 11 violates "durability" at [\d.]+ ms: write 7 is gone[\s\S]*!!/,
    );
    const result = await simulate({ seed: 2, nodes: 1, layer: "raft", durationMs: 200 });
    assertNoViolation(result);
    const violations = [{ invariant: "durability", atMs: 0, message: "write 7 is gone" }] as const;
    expect(() => assertNoViolation({ ...result, violations })).toThrow(/Seed 2/);
  });
});
