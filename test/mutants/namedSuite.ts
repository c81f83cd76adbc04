/** The mutants are sharded over several test files, so that they run in parallel. */
import { beforeAll, describe, expect, it } from "vitest";
import { mutants } from "./catalogue.ts";
import { survivesCase } from "./killed.ts";
import { type CaseOutcome, runNamedCases } from "./namedCases.ts";

/** Tests shard `part` of `parts`, counting from 1. */
export function failTheirNamedCases(part: number, parts: number): void {
  const dealt = mutants.filter((_, at) => at % parts === part - 1);

  describe("a mutant is killed by its test", () => {
    let outcomes: readonly CaseOutcome[] = [];
    beforeAll(async () => {
      outcomes = await runNamedCases(dealt);
    }, 660_000);

    it.each(dealt)("$name", (mutant) => {
      const outcome = outcomes.find((each) => each.mutant === mutant);
      expect(outcome && survivesCase(outcome)).toBeUndefined();
      expect(outcome?.state).toBe("failed");
    });
  });
}
