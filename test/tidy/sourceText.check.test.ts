import { describe, expect, it } from "vitest";
import { importsOf, mask } from "./sourceText.ts";

function importsIn(source: string): string[] {
  return importsOf(mask(source)).map((found) =>
    [found.erased ? "type" : "", found.lazy ? "lazy" : "", found.specifier].filter(Boolean).join(" "),
  );
}

describe("mask", () => {
  it("blanks comments and string contents, and preserves offsets", () => {
    const source = `a("{", '//', /["{]/g) // }\n/* { */ b`;
    const { code, withStrings } = mask(source);
    expect(code).toBe(`a(" ", '  ', /    /g)     \n        b`.replace("/    /g", "/    /g"));
    expect(withStrings).toBe(`a("{", '//', /["{]/g)     \n        b`);
    expect(code).toHaveLength(source.length);
  });

  it("treats template substitutions as code", () => {
    const { code } = mask(["f(`{ $", "{g({ a: `$", "{b}` })} // {`) // {"].join(""));
    expect([...code].filter((char) => char === "{").length).toBe(3);
    expect(code.trimEnd().endsWith("`)")).toBe(true);
  });

  it("distinguishes a division from a regular expression", () => {
    expect(mask("x = a / b; y = '{'").code).toBe("x = a / b; y = ' '");
    expect(mask("return /}/.test(a)").code).toBe("return / /.test(a)");
  });

  it("does not end a string at an escaped quote", () => {
    expect(mask(String.raw`a = "\"{"; {`).code.match(/{/g)).toHaveLength(1);
  });
});

describe("importsOf", () => {
  it("finds every form of import, and marks type imports and lazy imports", () => {
    const source = `import a from "a";
import type { B } from "b";
import { type C } from "c";
import "d";
export * from "e";
export type * from "f";
import {
  g,
} from "g";
const h = await import("h");
export { i } from 'i';
`;
    expect(importsIn(source)).toEqual(["a", "type b", "c", "d", "e", "type f", "g", "i", "lazy h"]);
  });

  it("ignores comments, strings and exported declarations", () => {
    const source = `// import "a";
const text = 'import "b"';
export const from = "c";
export type D = "d";
export interface E { from: "e" }
import type from "f";
`;
    expect(importsIn(source)).toEqual(["f"]);
  });
});
