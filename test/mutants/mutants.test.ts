import { describe, expect, it } from "vitest";
import { mutants } from "./catalogue.ts";
import { pageFile, pageOf } from "./page.ts";
import { readSeedCache } from "./seedCache.ts";
import { occurrences } from "./sources.ts";

const cache = readSeedCache();
const searched = mutants.filter(({ search }) => search.kind === "seeds");

describe("the catalogue", () => {
  it.each(mutants)("has a patch that matches exactly once: $name", (mutant) => {
    expect(occurrences(mutant)).toBe(1);
  });

  it("has unique names and ids, and caches seeds only for searchable mutants", () => {
    expect(new Set(mutants.map(({ name }) => name)).size).toBe(mutants.length);
    expect(new Set(mutants.map(({ id }) => id)).size).toBe(mutants.length);
    expect(searched.map(({ id }) => id)).toEqual(expect.arrayContaining(Object.keys(cache)));
  });

  it("matches the reference page", async () => {
    await expect(pageOf(mutants)).toMatchFileSnapshot(pageFile);
  });
});
