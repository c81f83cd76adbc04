import { existsSync, readFileSync } from "node:fs";
import { parseSync } from "vite";
import { describe, expect, it } from "vitest";
import { mutantByGuarantee, mutants } from "./catalogue.ts";
import { occurrences, patched, root } from "./sources.ts";

describe("the catalogue", () => {
  it.each(mutants)("has a patch that matches exactly once, and a test file: $id", (mutant) => {
    expect(occurrences(mutant)).toBe(1);
    if (mutant.also !== undefined) expect(occurrences({ ...mutant, ...mutant.also })).toBe(1);
    expect(existsSync(`${root}/${mutant.killedBy}`), mutant.killedBy).toBe(true);
  });

  // Any test would detect a syntax error, so such a mutant would prove nothing.
  it("has no patch that causes a syntax error", () => {
    const broken = mutants.filter((mutant) => {
      const code = patched(readFileSync(`${root}/${mutant.file}`, "utf8"), mutant);
      return parseSync(mutant.file, code).errors.length > 0;
    });
    expect(broken.map(({ id }) => id)).toEqual([]);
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
