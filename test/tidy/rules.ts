/** Style rules for a single file. Each rule returns violations with a location and a remedy. */
import type { RepoFile } from "./repoFiles.ts";
import { functionsOf, type Masked, mask } from "./sourceText.ts";

export type Rule = (file: RepoFile, masked: Masked) => string[];

const maxFileLines = 700;
const maxFunctionLines = 70;
/** The limit for comments. The formatter limits code to 110 columns. */
const maxColumns = 120;

/** Folders without clocks, randomness, I/O or asynchronous code. */
export const pureFolders: readonly string[] = [
  "packages/base/src/pure/",
  "packages/raft/src/core/",
  "packages/kv/src/machine/",
  "packages/protocol/src/",
];

function lineAt(text: string, index: number): number {
  return text.slice(0, index).split("\n").length;
}

/** Returns one violation for each match of the global `pattern`. */
function matches(file: RepoFile, text: string, pattern: RegExp, advice: string): string[] {
  return [...text.matchAll(pattern)].map(
    (match) => `${file.path}:${lineAt(text, match.index)}: ${match[0].trim()}: ${advice}`,
  );
}

export const fileLength: Rule = (file) => {
  const lines = file.text.replace(/\n$/, "").split("\n").length;
  if (lines <= maxFileLines) return [];
  return [`${file.path}: ${lines} lines, at most ${maxFileLines}: split the file`];
};

export const functionLength: Rule = (file, masked) =>
  functionsOf(masked.code)
    .filter((span) => span.lines > maxFunctionLines)
    .map(
      (span) =>
        `${file.path}:${span.firstLine}: ${span.name} has ${span.lines} lines, at most ${maxFunctionLines}`,
    );

/** Checks only comments. The formatter wraps code, and long strings are allowed. */
export const lineWidth: Rule = (file, masked) => {
  const code = masked.withStrings.split("\n");
  return file.text
    .split("\n")
    .map((line, index) => ({ columns: [...line].length, index }))
    .filter(({ columns, index }) => columns > maxColumns && code[index]?.trim() === "")
    .map(({ columns, index }) => `${file.path}:${index + 1}: ${columns} columns, at most ${maxColumns}`);
};

export const names: Rule = (file, masked) => [
  ...(/(?:utils?|helpers?|misc|common)\.ts$/i.test(file.path)
    ? [`${file.path}: name the file after its contents`]
    : []),
  ...matches(
    file,
    masked.code,
    /\b(?:class|interface|type|function|const)\s+\w*(?:Manager|Impl|Helpers?|Utils?)\b/g,
    "use a specific name",
  ),
];

export const language: Rule = (file, masked) => [
  ...matches(file, masked.code, /\bexport\s+default\b/g, "no default exports"),
  ...matches(file, masked.code, /\b(?:const\s+)?enum\s+\w+\s*\{/g, "no enums: use a union of literals"),
  ...matches(file, masked.code, /\bas\s+any\b|<any>/g, "no any: use unknown and narrow it"),
  ...matches(file, masked.code, /\bAbortSignal\.any\b/g, "it leaks in Node.js 20: use AbortScope"),
  ...matches(file, masked.code, /\bdebugger\b/g, "remove it"),
  ...matches(file, masked.code, /\b(?:describe|it|test)\.(?:only|skip|todo)\b/g, "every test must run"),
  ...matches(file, file.text, /@ts-(?:ignore|nocheck|expect-error)\b/g, "fix the type error"),
  ...matches(file, file.text, /\b(?:TO[D]O|FIX[M]E|XX[X]|HAC[K])\b/g, "do it now, or open an issue"),
];

export const purity: Rule = (file, masked) => {
  if (!pureFolders.some((folder) => file.path.startsWith(folder))) return [];
  const advice = "pure code must be synchronous and deterministic";
  const impure = new RegExp(
    [
      /\basync\b|\bawait\b|\bPromise\b|\bDate\b|\bMath\s*\.\s*random\b|\bglobalThis\b/,
      /\b(?:setTimeout|setInterval|setImmediate|queueMicrotask|performance|process|console|crypto)\b/,
      /\b(?:WeakRef|FinalizationRegistry|localeCompare|Intl|toLocale\w+)\b/,
    ]
      .map((part) => part.source)
      .join("|"),
    "g",
  );
  return matches(file, masked.code, impure, advice);
};

const builtIn = `(?:${[
  "(?:Type|Range|Syntax|Reference|Aggregate)?Error|DOMException|Object|Function|Promise|Date|RegExp|URL",
  "(?:Weak)?(?:Map|Set)|(?:(?:Big)?(?:Int|Uint|Float)\\w+)?Array|(?:Shared)?ArrayBuffer|DataView|Buffer",
  "AbortSignal|EventTarget|Headers|Request|Response",
].join("|")})`;
const realmCheck = new RegExp(
  `\\binstanceof\\s+${builtIn}\\b|[=!]==\\s*${builtIn}\\.prototype\\b|\\bconstructor\\s*[=!]==\\s*${builtIn}\\b`,
  "g",
);

/** Each realm has its own built-in classes. Jest runs the packages in one realm, and `node:` modules in another. */
export const realms: Rule = (file, masked) => {
  if (!/^packages\/[^/]+\/src\//.test(file.path) || file.path === "packages/base/src/pure/values.ts")
    return [];
  return matches(
    file,
    masked.code,
    realmCheck,
    "it fails in another realm: use pure/values.ts or util.types",
  );
};

const codeRules: readonly Rule[] = [fileLength, functionLength, lineWidth, names, language, purity, realms];

export function fileViolations(file: RepoFile): string[] {
  const masked = mask(file.text);
  return codeRules.flatMap((rule) => rule(file, masked));
}

/** The codes in `docs/reference/errors.md` are its third-level headings. */
export function documentedCodes(markdown: string): string[] {
  return [...markdown.matchAll(/^### `([A-Z_]+)`$/gm)].map((match) => match[1] as string);
}
