import { describe, expect, it } from "vitest";
import { mutants } from "./catalogue.ts";
import { pageFile, pageOf } from "./page.ts";
import { recordedSeeds } from "./search.ts";
import { occurrences } from "./sources.ts";

const searched = mutants.filter(({ search }) => search.kind === "seeds");

describe("the catalogue", () => {
  it.each(mutants)("has a patch that matches exactly once: $name", (mutant) => {
    expect(occurrences(mutant)).toBe(1);
  });

  it("has unique names and ids, and a recorded seed for exactly the mutants that the simulator finds", () => {
    expect(new Set(mutants.map(({ name }) => name)).size).toBe(mutants.length);
    expect(new Set(mutants.map(({ id }) => id)).size).toBe(mutants.length);
    expect(searched.map(({ id }) => id)).toEqual(Object.keys(recordedSeeds));
  });

  it("matches the reference page", async () => {
    await expect(pageOf(mutants)).toMatchFileSnapshot(pageFile);
  });
});
