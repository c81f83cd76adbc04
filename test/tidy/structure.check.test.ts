import { describe, expect, it } from "vitest";
import { upwardImports } from "./layers.ts";
import type { RepoFile } from "./repoFiles.ts";

function filesIn(folder: string, texts: Record<string, string>): RepoFile[] {
  return Object.entries(texts).map(([name, text]) => ({ path: `${folder}/${name}`, text }));
}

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
