/** Runs each rule on input that violates it, to prove that the rule can fail. */
import { describe, expect, it } from "vitest";
import { layeringViolations, loadedWith } from "./layers.ts";
import { documentedCodes, fileViolations } from "./rules.ts";
import { importsOf } from "./syntax.ts";

function check(text: string, path = "packages/raft/src/node/a.ts"): string[] {
  return fileViolations({ path, text });
}

describe("the file rules", () => {
  it("accept a valid file", () => {
    expect(check("export const a: Date = new Date();\n")).toEqual([]);
  });

  it.each([
    ["a line of more than 120 columns", `// ${"x".repeat(118)}\n`, /120 columns/],
    ["a manager", "export class SessionManager {}\n", /a.ts:1: use a specific name/],
    ["instanceof with a built-in class", "a = b instanceof Uint8Array;\n", /another realm/],
    ["a comparison with a built-in prototype", "a = b === Object.prototype;\n", /another realm/],
    ["a comparison with a built-in constructor", "a = b.constructor !== Object;\n", /another realm/],
    ["the private keyword", "class A {\n  private b = 1;\n}\n", /with #/],
    ["a log field named error", 'logger.warn({ a, error: text(b) }, "Failed.");\n', /as err/],
    ["a conversion with Object()", "a = Object(b).c;\n", /propertiesOf/],
    ["a silenced compiler", "// @ts-nocheck\n", /fix the type error/],
    ["a task left for later", "// TODO: later\n", /open an issue/],
  ])("reject %s", (_title, text, violation) => {
    expect(check(text)).toEqual([expect.stringMatching(violation)]);
  });

  it.each([
    "class A {\n  declare private b: 1;\n  private constructor() {}\n}\n",
    'a = "b instanceof Error"; // Object(c)\n',
    'logger.warn({ err: error }, "Failed.");\n',
  ])("accept %j", (code) => {
    expect(check(code)).toEqual([]);
  });

  it("fail on a file that cannot be parsed", () => {
    expect(() => check("const = 1;")).toThrow(/a.ts: /);
  });

  it("reject a generic file name", () => {
    expect(check("", "packages/kv/src/utils.ts")).toEqual([expect.stringMatching(/its contents/)]);
  });

  it.each(["async () => 1", "b.toLocaleString()"])("reject %s only in a pure folder", (code) => {
    expect(check(`a = ${code};\n`, "packages/kv/src/machine/a.ts")).toHaveLength(1);
    expect(check(`a = ${code};\n`, "packages/kv/src/server/a.ts")).toEqual([]);
    expect(check(`// ${code}\nb = "${code}";\n`, "packages/raft/src/core/a.ts")).toEqual([]);
  });
});

it("finds every form of import, and marks type imports and lazy imports", () => {
  const text = `import a from "a"; import type { B } from "b"; import { type C } from "c"; import "d";
    export * from "e"; export type * from "f"; import("g"); type H = import("h").H; require("i"); // import "j";`;
  const found = importsOf({ path: "a.ts", text }).map(
    ({ specifier, erased, lazy }) => `${erased ? "type " : ""}${lazy ? "lazy " : ""}${specifier}`,
  );
  expect(new Set(found)).toEqual(new Set(["a", "type b", "c", "d", "e", "type f", "lazy g", "type h", "i"]));
});

describe("layering", () => {
  const imports = (path: string, specifier: string): string[] =>
    layeringViolations({ path: `packages/${path}`, text: `import type { A } from "${specifier}";\n` });

  it.each([
    ["raft/src/core/a.ts", "../errors.ts"],
    ["raft/src/core/a.ts", "node:fs"],
    ["raft/src/ports/a.ts", "../node/b.ts"],
    ["client/src/a.ts", "@quorate/raft"],
    ["recipes/src/a.ts", "@quorate/client/internal"],
    ["recipes/src/a.ts", "@quorate/transport"],
    ["client/src/lease/a.ts", "@quorate/recipes/internal"],
    ["kv/src/server/a.ts", "@quorate/client/internal"],
    ["kv/src/machine/a.ts", "@quorate/base"],
    ["raft/src/a.ts", "ws"],
    ["transport/src/a.ts", "@quorate/client"],
    ["storage/src/a.ts", "@quorate/transport"],
    ["client/src/a.ts", "@quorate/storage"],
    ["protocol/src/a.ts", "@quorate/client"],
    ["client/src/a.ts", "../../raft/src/core/types.ts"],
    ["client/src/a.ts", "@quorate/raft/dist/index.js"],
    ["kv/src/machine/a.ts", "../server/b.ts"],
    ["kv/src/machine/a.ts", "@quorate/client"],
    ["kv/src/server/a.ts", "@quorate/node"],
    ["sim/src/a.ts", "ws"],
    ["sim-cluster/src/a.ts", "level"],
    ["sim-cluster/src/a.ts", "@quorate/sim/internal"],
    ["sim-cluster/src/a.ts", "../../sim/src/nodejs/runtime/globals.ts"],
    ["cli/src/a.ts", "@quorate/sim"],
    ["cli/src/a.ts", "quorate"],
  ])("forbids packages/%s to import %s", (path, specifier) => {
    expect(imports(path, specifier)).toHaveLength(1);
  });

  it.each([
    ["raft/src/core/a.ts", "./b.ts"],
    ["raft/src/ports/a.ts", "../core/b.ts"],
    ["raft/src/node/a.ts", "../ports/b.ts"],
    ["raft/src/node/a.ts", "node:crypto"],
    ["raft/src/index.ts", "./node/b.ts"],
    ["kv/src/machine/a.ts", "@quorate/protocol"],
    ["kv/src/machine/a.ts", "sorted-btree"],
    ["node/src/join.ts", "@quorate/storage/internal"],
    ["sim/src/a.ts", "@quorate/sim-cluster"],
    ["cli/src/a.ts", "@quorate/sim/internal"],
    ["cli/src/a.ts", "commander"],
    ["cli/src/a.ts", "@quorate/client/fencing/sql"],
  ])("allows packages/%s to import %s", (path, specifier) => {
    expect(imports(path, specifier)).toEqual([]);
  });

  it.each([
    ["@quorate/sim-cluster/random", 0],
    ["@quorate/sim-cluster", 1],
    ["@quorate/sim", 1],
  ])("finds in an import of %s by jepsen-lite %d violations", (specifier, count) => {
    const text = `import { a } from "${specifier}";\n`;
    expect(layeringViolations({ path: "jepsen-lite/src/a.ts", text })).toHaveLength(count);
  });

  it("follows imports across packages, except type imports and lazy imports", () => {
    const manifest = { name: "@quorate/kv", exports: { "./node": { "quorate-source": "./src/node.ts" } } };
    const files = [
      { path: "packages/kv/package.json", text: JSON.stringify(manifest) },
      { path: "packages/kv/src/node.ts", text: 'import "./b.ts";\nimport type { A } from "level";\n' },
      { path: "packages/kv/src/b.ts", text: 'import { WebSocket } from "ws";\nimport("level");\n' },
      { path: "packages/sim/src/index.ts", text: 'export * from "@quorate/kv/node";\n' },
    ];
    expect(loadedWith("packages/sim/src/index.ts", new Set(["ws", "level"]), files)).toEqual([
      "packages/sim/src/index.ts → @quorate/kv/node → ./b.ts → ws",
    ]);
  });
});

describe("documented codes", () => {
  it("are the headings that name a code", () => {
    expect(documentedCodes("# `NOT_THIS`\n### `CLOSED`\ntext `ABORTED`\n### `TIMED_OUT`\n")).toEqual([
      "CLOSED",
      "TIMED_OUT",
    ]);
  });
});
