/** Style rules that Biome lacks. Each violation has a location and a remedy. */
import type { ESTree } from "vite";
import type { RepoFile } from "./repoFiles.ts";
import { syntaxOf } from "./syntax.ts";

/** The limit for comments. The formatter limits code to 110 columns. */
const maxColumns = 120;

/** Folders without clocks, randomness, I/O or asynchronous code. */
const pure = /^packages\/(base\/src\/pure|raft\/src\/core|kv\/src\/machine|protocol\/src)\//;

/** Leaves out the file that implements the replacements for `instanceof` and `Object(x)`. */
const product = /^packages\/(?!base\/src\/pure\/values\.ts)[^/]+\/src\//;

const builtIn = new RegExp(
  `^(${[
    "(Type|Range|Syntax|Reference|Aggregate)?Error|DOMException|Object|Function|Promise|Date|RegExp|URL",
    "(Weak)?(Map|Set)|((Big)?(Int|Uint|Float)\\w+)?Array|(Shared)?ArrayBuffer|DataView|Buffer",
    "AbortSignal|EventTarget|Headers|Request|Response",
  ].join("|")})$`,
);

/** Returns the name of an identifier, or the last name of `a.b.c`. */
function nameOf(node: ESTree.Node | null): string {
  if (node?.type === "MemberExpression") return nameOf(node.property);
  return node?.type === "Identifier" || node?.type === "PrivateIdentifier" ? node.name : "";
}

/** Each realm has its own built-in classes. Jest runs the packages in one realm, and `node:` modules in another. */
function dependsOnRealm(node: ESTree.Node): boolean {
  if (node.type !== "BinaryExpression") return false;
  const { left, operator, right } = node;
  const isEquality = operator === "===" || operator === "!==";
  if (isEquality && right.type === "MemberExpression" && nameOf(right) === "prototype") {
    return builtIn.test(nameOf(right.object));
  }
  const comparesClass = operator === "instanceof" || (isEquality && nameOf(left) === "constructor");
  return comparesClass && right.type === "Identifier" && builtIn.test(right.name);
}

function logsErrorField(node: ESTree.Node): boolean {
  if (node.type !== "CallExpression" || node.callee.type !== "MemberExpression") return false;
  const [fields] = node.arguments;
  return (
    nameOf(node.callee.object) === "logger" &&
    fields?.type === "ObjectExpression" &&
    fields.properties.some((field) => field.type === "Property" && nameOf(field.key) === "error")
  );
}

interface Rule {
  /** The paths that the rule applies to. Default: all. */
  readonly paths?: RegExp;
  readonly forbids: (node: ESTree.Node) => boolean;
  readonly advice: string;
}

const rules: readonly Rule[] = [
  {
    forbids: (node) => "id" in node && /(Manager|Impl|Helpers?|Utils?)$/.test(nameOf(node.id)),
    advice: "use a specific name",
  },
  {
    // `private constructor` and `declare private` have no `#` form.
    forbids: (node) =>
      "accessibility" in node &&
      node.accessibility === "private" &&
      !("declare" in node && node.declare) &&
      !("kind" in node && node.kind === "constructor"),
    advice: "mark a private member with #",
  },
  { forbids: logsErrorField, advice: "log an error as err, which pino serializes" },
  {
    paths: pure,
    forbids: (node) =>
      ("async" in node && node.async) ||
      node.type === "AwaitExpression" ||
      (node.type === "Identifier" && node.name.startsWith("toLocale")),
    advice: "pure code must be synchronous and deterministic",
  },
  {
    paths: product,
    forbids: dependsOnRealm,
    advice: "it fails in another realm: use pure/values.ts or util.types",
  },
  {
    paths: product,
    forbids: (node) =>
      node.type === "CallExpression" && node.callee.type === "Identifier" && node.callee.name === "Object",
    advice: "use isRecord or propertiesOf",
  },
];

const commentRules: readonly (readonly [RegExp, string])[] = [
  [new RegExp(`^.{${maxColumns + 1}}`, "mu"), `a comment has at most ${maxColumns} columns`],
  [/@ts-(nocheck|expect-error)\b/, "fix the type error"],
  [/\b(TODO|FIXME|XXX|HACK)\b/, "do it now, or open an issue"],
];

export function fileViolations(file: RepoFile): string[] {
  const { path, text } = file;
  const { nodes, comments } = syntaxOf(file);
  const at = (start: number, advice: string): string =>
    `${path}:${text.slice(0, start).split("\n").length}: ${advice}`;
  const found = rules
    .filter(({ paths }) => paths?.test(path) ?? true)
    .flatMap(({ forbids, advice }) => nodes.filter(forbids).map(({ start }) => at(start, advice)));
  for (const { start, end } of comments) {
    const before = text.slice(text.lastIndexOf("\n", start) + 1, start);
    const comment = (before.trim() === "" ? before : "") + text.slice(start, end);
    for (const [pattern, advice] of commentRules) if (pattern.test(comment)) found.push(at(start, advice));
  }
  if (/(utils?|helpers?|misc|common)\.ts$/i.test(path)) found.push(at(0, "name the file after its contents"));
  return found;
}

/** The codes in `docs/reference/errors.md` are its third-level headings. */
export function documentedCodes(markdown: string): string[] {
  return [...markdown.matchAll(/^### `([A-Z_]+)`$/gm)].map((match) => match[1] as string);
}
