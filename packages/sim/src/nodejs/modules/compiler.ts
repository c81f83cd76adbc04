/**
 * Turns a file into a function that evaluates it. Oxc does the parsing and the rewriting.
 *
 * Node.js evaluates a module once and never frees it, but each start of a replica needs fresh modules. A function can
 * be compiled once, and called for every start.
 */

import { readFileSync } from "node:fs";
import { dirname } from "node:path";
import { compileFunction } from "node:vm";
import { errorText } from "@quorate/base";
import type * as Tsconfig from "get-tsconfig";
import type * as Oxc from "oxc-transform";
import { nativeRequire } from "../real.ts";

/** A native addon must be loaded by Node.js itself. */
const oxc: typeof Oxc = nativeRequire("oxc-transform");
const { getTsconfig }: typeof Tsconfig = nativeRequire("get-tsconfig");

/**
 * The variables of a compiled file. The first five shadow globals, and differ in each process. Oxc rewrites `import`,
 * `export` and `import.meta` to uses of the others, whose names come from Vite.
 */
const moduleScope = [
  "globalThis",
  "global",
  "Reflect",
  "process",
  "console",
  "__vite_ssr_dynamic_import__",
  "__vite_ssr_import__",
  "__vite_ssr_exportAll__",
  "__vite_ssr_exports__",
  "__vite_ssr_import_meta__",
] as const;
const commonJsVariables = ["exports", "require", "module", "__filename", "__dirname"] as const;

type Variable = (typeof moduleScope)[number] | (typeof commonJsVariables)[number];

const commonJsScope: readonly Variable[] = [...moduleScope, ...commonJsVariables];

export interface Compiled {
  /** The body of an ES module is a generator. Its first step links the module, and its second step evaluates it. */
  readonly kind: "commonjs" | "module" | "asyncModule";
  /** Takes the variables, and returns the body. */
  readonly bind: (variables: Readonly<Record<Variable, unknown>>) => () => unknown;
  /** The source maps of the transformations, the last one first. */
  readonly maps: readonly Oxc.SourceMap[];
}

type Text = Pick<Oxc.TransformResult, "code" | "map" | "errors">;

export const isTypeScript = (path: string): boolean => /\.([cm]?ts|tsx)$/.test(path);

/** Matches the statements that Oxc moves to the top of a module. */
const linkStatement =
  /^(const __vite_ssr_import_\d+__ = [\s\S]*?|__vite_ssr_exportAll__.*|Object\.defineProperty\(__vite_ssr_exports__[\s\S]*?^})\);$/gm;

/** `isModule` is true if the extension or `package.json` declares an ES module. Throws a `SyntaxError`. */
export function compile(path: string, isModule: boolean): Compiled {
  const maps: Oxc.SourceMap[] = [];
  // Returns the code of one transformation, and keeps its source map.
  const take = ({ code, errors, map }: Text): string => {
    const error = errors.find(({ severity }) => String(severity) === "Error");
    if (error) throw new SyntaxError(`${error.message} in ${path}\n${error.codeframe ?? ""}`);
    if (map) maps.unshift({ ...map, sourcesContent: [] });
    return code;
  };
  // A hashbang is valid only at the start of a file. A comment keeps the lines in place.
  let code = readFileSync(path, "utf8").replace(/^\uFEFF?#!/, "//");
  if (isTypeScript(path)) code = take(withoutTypes(path, code));
  // Like Node.js, treat a file of no declared type as CommonJS, unless it does not parse as that.
  const script = isModule ? undefined : tryToWrap(path, "function () {", code);
  if (script !== undefined) {
    // CommonJS needs the transformation only for `import()`, which would otherwise reach the test's own loader.
    const options = { sourcemap: true };
    const text = /\bimport\s*\(/.test(code) && oxc.moduleRunnerTransformSync(`${path}.cjs`, code, options);
    const isChanged = text !== false && text.code.includes("__vite_ssr_dynamic_import__");
    return { kind: "commonjs", bind: isChanged ? wrap(path, "function () {", take(text)) : script, maps };
  }
  // Oxc takes the type of a file from its extension.
  const name = /\.m?js$/.test(path) ? path : `${path}.mjs`;
  code = inTwoSteps(take(oxc.moduleRunnerTransformSync(name, code, { sourcemap: true })));
  // A function would read `await (x)` as a call, but a static block reserves the word.
  const isAsync =
    /\bawait\b/.test(code) && !tryToWrap(path, "class { static {", `${code.replace(linked, "")}\n}`);
  const head = `${isAsync ? "async " : ""}function* () { "use strict";`;
  // TypeScript that `tsc` would compile to CommonJS may use `require` and `__dirname` beside `import`.
  const scope = isTypeScript(path) && !isModule ? commonJsScope : moduleScope;
  return { kind: isAsync ? "asyncModule" : "module", bind: wrap(path, head, code, scope), maps };
}

const linked = 'yield "linked";';

/**
 * Puts a `yield` between the imports and exports, which Oxc has moved to the top, and the rest of the module. The
 * imports lose their `await`, because linking is synchronous. Every line and column keeps its place, so that the source
 * map stays valid.
 */
function inTwoSteps(code: string): string {
  const last = [...code.matchAll(linkStatement)].at(-1);
  const end = last === undefined ? 0 : last.index + last[0].length;
  const links = code.slice(0, end).replaceAll("await __vite_ssr_import__(", "      __vite_ssr_import__(");
  return links + linked + code.slice(end);
}

/** Compiles `code` as the body of a function that begins with `head`. */
function wrap(filename: string, head: string, code: string, scope = commonJsScope): Compiled["bind"] {
  try {
    // The offset takes the line of `head` out of stack traces.
    const options = { filename, lineOffset: -1 };
    const compiled = compileFunction(`return (${head}\n${code}\n})`, [...scope], options);
    return (variables) => compiled(...scope.map((name) => variables[name]));
  } catch (cause) {
    const remedy =
      "If Node.js lacks this syntax, such as standard decorators, use the compiled file as the entry.";
    throw new SyntaxError(`${errorText(cause)} in ${filename}. ${remedy}`, { cause });
  }
}

function tryToWrap(path: string, head: string, code: string): Compiled["bind"] | undefined {
  try {
    return wrap(path, head, code);
  } catch {
    // The caller tries another form, which reports any real error.
    return undefined;
  }
}

/** Compiles TypeScript with the settings of the nearest `tsconfig.json` that change what the code does. */
function withoutTypes(path: string, code: string): Text {
  const options = getTsconfig(dirname(path))?.config.compilerOptions ?? {};
  // Below the target ES2022, `tsc` assigns class fields in the constructor by default.
  const assignsFields = !(
    options.useDefineForClassFields ?? !/^es(\d|201\d|202[01])$/i.test(options.target ?? "")
  );
  return oxc.transformSync(path, code, {
    sourcemap: true,
    target: `node${process.versions.node}`,
    assumptions: { setPublicClassFields: assignsFields },
    typescript: {
      onlyRemoveTypeImports: options.verbatimModuleSyntax === true,
      removeClassFieldsWithoutInitializer: assignsFields,
    },
    decorator: {
      legacy: options.experimentalDecorators === true,
      emitDecoratorMetadata: options.emitDecoratorMetadata === true,
      strictNullChecks: options.strictNullChecks === true,
    },
    jsx: { importSource: options.jsxImportSource ?? "react" },
  });
}
