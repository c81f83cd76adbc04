/** The mutants are sharded over several test files, so that they run in parallel. */
import { beforeAll, describe, expect, it } from "vitest";
import { mutants } from "./catalogue.ts";
import { survivalReason } from "./killed.ts";
import { runKillingTests, type TestOutcome } from "./killingTests.ts";

/** Tests shard `part` of `parts`, counting from 1. */
export function testShard(part: number, parts: number): void {
  const shard = mutants.filter((_, at) => at % parts === part - 1);

  describe("a mutant is killed by its test", () => {
    let outcomes: readonly TestOutcome[] = [];
    beforeAll(async () => {
      outcomes = await runKillingTests(shard);
    }, 660_000);

    it.each(shard)("$name", (mutant) => {
      const outcome = outcomes.find((each) => each.mutant === mutant);
      expect(outcome && survivalReason(outcome)).toBeUndefined();
      expect(outcome?.state).toBe("failed");
    });
  });
}
