import { existsSync, readFileSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { mutantByGuarantee, mutants } from "./catalogue.ts";
import { occurrences, root } from "./sources.ts";

describe("the catalogue", () => {
  it.each(mutants)("has a patch that matches exactly once, and a test file: $id", (mutant) => {
    expect(occurrences(mutant)).toBe(1);
    if (mutant.also !== undefined) expect(occurrences({ ...mutant, ...mutant.also })).toBe(1);
    expect(existsSync(`${root}/${mutant.killedBy}`), mutant.killedBy).toBe(true);
  });

  it("has unique names and ids", () => {
    expect(new Set(mutants.map(({ name }) => name)).size).toBe(mutants.length);
    expect(new Set(mutants.map(({ id }) => id)).size).toBe(mutants.length);
  });

  it("has a mutant for every guarantee in docs/guarantees.md", () => {
    const page = readFileSync(`${root}/docs/guarantees.md`, "utf8");
    const guarantees = [...page.matchAll(/^- \**([^.*\n]+)/gm)].map(([, name]) => name);
    expect(Object.keys(mutantByGuarantee)).toEqual(guarantees);
    expect(mutants.map(({ id }) => id)).toEqual(expect.arrayContaining(Object.values(mutantByGuarantee)));
  });
});
