/** Style rules that Biome lacks. Each rule returns violations with a location and a remedy. */
import { posix } from "node:path";
import { isCode, type RepoFile } from "./repoFiles.ts";
import { type Masked, mask } from "./sourceText.ts";

export type Rule = (file: RepoFile, masked: Masked) => string[];

const maxFolderFiles = 22;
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

export const comments: Rule = (file) => [
  ...matches(file, file.text, /@ts-(?:nocheck|expect-error)\b/g, "fix the type error"),
  ...matches(file, file.text, /\b(?:TO[D]O|FIX[M]E|XX[X]|HAC[K])\b/g, "do it now, or open an issue"),
];

export const purity: Rule = (file, masked) => {
  if (!pureFolders.some((folder) => file.path.startsWith(folder))) return [];
  const impure = /\b(?:async|await|toLocale\w+)\b/g;
  return matches(file, masked.code, impure, "pure code must be synchronous and deterministic");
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

/** Leaves out the file that implements the replacements for `instanceof` and `Object(x)`. */
function isProduct({ path }: RepoFile): boolean {
  return /^packages\/[^/]+\/src\//.test(path) && path !== "packages/base/src/pure/values.ts";
}

/** Each realm has its own built-in classes. Jest runs the packages in one realm, and `node:` modules in another. */
export const realms: Rule = (file, masked) =>
  isProduct(file)
    ? matches(file, masked.code, realmCheck, "it fails in another realm: use pure/values.ts or util.types")
    : [];

/** Allows `private constructor` and `declare private`, which have no `#` form. */
export const privateMembers: Rule = (file, masked) =>
  matches(file, masked.code, /(?<=^ *)private (?!constructor\b)\w+/gm, "mark a private member with #");

/** Returns the index after the bracket that closes the one at `start`. */
function afterBrackets(code: string, start: number): number {
  let depth = 0;
  for (let at = start; at < code.length; at += 1) {
    if ("([{".includes(code[at]!)) depth += 1;
    if (")]}".includes(code[at]!)) depth -= 1;
    if (depth === 0) return at + 1;
  }
  return code.length;
}

/** Biome's rule would also forbid a body on the line of its condition. The formatter keeps a brace on that line. */
export const braces: Rule = (file, { code }) => {
  const heads = [...code.matchAll(/(?<![.\w])(?:(?:if|for|for await|while) (?=\()|else\b|do\b)/g)];
  return heads
    .map(({ 0: head, index }) =>
      head.endsWith(" ") ? afterBrackets(code, index + head.length) : index + head.length,
    )
    .filter((end) => /^ *\n/.test(code.slice(end, end + maxColumns)))
    .map((end) => `${file.path}:${lineAt(code, end)}: put braces around a body on its own line`);
};

/** Patterns of code that have a preferred form. */
const spellings: readonly (readonly [RegExp, string])[] = [
  [/\bNumber\.(?:POSITIVE|NEGATIVE)_INFINITY\b/g, "write Infinity"],
  [
    /\b(?:const|let) \[[^\]]*\] = \[(?![^;]*(?:\.\.\.|\]\.))[^;]*\](?: as const)?;/g,
    "write separate declarations",
  ],
  [/\blogger\??\.\w+\(\s*\{(?:[^{}]*,)?\s*error\s*[,:}]/g, "log an error as err, which pino serializes"],
];

export const spelling: Rule = (file, masked) =>
  spellings.flatMap(([pattern, advice]) => matches(file, masked.code, pattern, advice));

export const unknownValues: Rule = (file, masked) =>
  isProduct(file) ? matches(file, masked.code, /(?<![.\w])Object\(/g, "use isRecord or propertiesOf") : [];

const codeRules: readonly Rule[] = [
  lineWidth,
  names,
  comments,
  purity,
  realms,
  privateMembers,
  braces,
  spelling,
  unknownValues,
];

export function fileViolations(file: RepoFile): string[] {
  const masked = mask(file.text);
  return codeRules.flatMap((rule) => rule(file, masked));
}

/** The codes in `docs/reference/errors.md` are its third-level headings. */
export function documentedCodes(markdown: string): string[] {
  return [...markdown.matchAll(/^### `([A-Z_]+)`$/gm)].map((match) => match[1] as string);
}

/** Returns the folders in any `src` tree that directly contain too many source files. */
export function oversizedFolders(files: readonly RepoFile[]): string[] {
  const counts = new Map<string, number>();
  for (const { path } of files.filter(isCode)) {
    const folder = posix.dirname(path);
    if (path.includes("/src/")) counts.set(folder, (counts.get(folder) ?? 0) + 1);
  }
  return [...counts]
    .filter(([, count]) => count > maxFolderFiles)
    .map(
      ([folder, count]) =>
        `${folder}: ${count} files, at most ${maxFolderFiles}: merge files or add subfolders`,
    );
}
