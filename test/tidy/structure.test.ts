import { describe, expect, it } from "vitest";
import { upwardImports } from "./layers.ts";
import type { RepoFile } from "./repoFiles.ts";
import { importCycles, oversizedFolders } from "./structure.ts";

function filesIn(folder: string, texts: Record<string, string>): RepoFile[] {
  return Object.entries(texts).map(([name, text]) => ({ path: `${folder}/${name}`, text }));
}

describe("importCycles", () => {
  describe.each(["packages/x/src", "jepsen-lite/src"])("in %s", (folder) => {
    it.each([
      'import { a } from "../a.ts";',
      'import type { A } from "../a.ts";',
      'export type { A } from "../a.ts";',
      'export * from "../a.ts";',
      'type A = import("../a.ts").A;',
      'await import("../a.ts");',
    ])("finds a cycle that is closed by %s", (statement) => {
      const files = filesIn(folder, {
        "index.ts": 'import "./a.ts";',
        "a.ts": 'import "./b.ts";',
        "b.ts": 'import "./sub/c.ts";',
        "sub/c.ts": statement,
      });
      const cycle = ["a", "b", "sub/c", "a"].map((name) => `${folder}/${name}.ts`);
      expect(importCycles(files)).toEqual([cycle.join(" → ")]);
    });
  });

  it("finds a cycle between packages", () => {
    const importing = (name: string, other: string): RepoFile[] =>
      filesIn(`packages/${name}`, {
        "package.json": JSON.stringify({ name, exports: { ".": { "quorate-source": "./a.ts" } } }),
        "a.ts": `import type { A } from "${other}";`,
      });
    expect(importCycles([...importing("x", "y"), ...importing("y", "x")])).toEqual([
      "packages/x/a.ts → packages/y/a.ts → packages/x/a.ts",
    ]);
  });

  it("accepts shared dependencies, external modules and imports in comments", () => {
    const files = filesIn("packages/x/src", {
      "a.ts": 'import "./b.ts";\nimport "./c.ts";',
      "b.ts": 'import "./c.ts";',
      "c.ts": 'import "node:fs";\n// import "./a.ts";',
    });
    expect(importCycles(files)).toEqual([]);
  });
});

describe("upwardImports", () => {
  const check = (texts: Record<string, string>, order = "low high"): string[] =>
    upwardImports(filesIn("packages/x/src", { "low/a.ts": "", "high/b.ts": "", ...texts }), {
      "x/src": order,
    }).map((chain) => chain.replaceAll("packages/x/src/", ""));

  it("accepts imports of lower folders, of the same folder and of shared files", () => {
    const texts = {
      "high/c.ts": 'import "../low/a.ts";\nimport "./b.ts";\nimport "../between.ts";',
      "between.ts": 'import "./low/a.ts";',
      "index.ts": 'import "./high/c.ts";',
    };
    expect(check(texts)).toEqual([]);
  });

  it("finds an import of a higher folder, even of a type", () => {
    expect(check({ "low/a.ts": 'import type { B } from "../high/b.ts";' })).toEqual(["low/a.ts → high/b.ts"]);
  });

  it.each(["high/b.ts", "low/a.ts"])("finds an import that reaches %s through a shared file", (target) => {
    expect(check({ "low/c.ts": 'import "../shared.ts";', "shared.ts": `import "./${target}";` })).toEqual([
      `low/c.ts → shared.ts → ${target}`,
    ]);
  });

  it("checks nested folders too", () => {
    expect(
      check({ "low/a.ts": 'import "./sub/c.ts";', "low/sub/c.ts": "", "low/sub/d.ts": 'import "../a.ts";' }),
    ).toEqual(["low/sub/d.ts → low/a.ts → low/sub/c.ts"]);
  });

  it("requires every folder to have a place in the order", () => {
    expect(check({}, "low")).toEqual([expect.stringContaining("high low")]);
  });
});

describe("oversizedFolders", () => {
  const fill = (folder: string, count: number): RepoFile[] =>
    Array.from({ length: count }, (_, n) => ({ path: `${folder}/${n}.ts`, text: "" }));

  it.each(["packages/x/src", "packages/x/src/sub", "jepsen-lite/src"])("rejects 23 files in %s", (folder) => {
    expect(oversizedFolders(fill(folder, 23))).toEqual([expect.stringContaining(`${folder}: 23 files`)]);
  });

  it("accepts 22 files, counts subfolders separately, and ignores tests", () => {
    const files = [...fill("packages/x/src", 22), ...fill("packages/x/src/sub", 22), ...fill("test/x", 23)];
    expect(oversizedFolders(files)).toEqual([]);
  });
});
