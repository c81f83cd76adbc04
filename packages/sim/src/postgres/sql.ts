/** Tells the code in SQL text from its literals and comments (PostgreSQL manual §4.1). It is not a parser. */

export const comment: string = String.raw`--[^\n]*|/\*[^]*?\*/`;
/** The three kinds of string: `E'…'` with escapes, `'…'`, and `$tag$…$tag$`. */
const literal = String.raw`\be'(?:[^'\\]+|\\[^]|'')*(?:'|\\?$)|(?:'[^']*')+|(?<!\w)(?<tag>\$(?:[a-z_]\w*)?\$)[^]*?\k<tag>`;
/** Text that is not code. A pattern that matches it first skips any keyword inside it. */
const opaque = `(?<comment>${comment})|(?<literal>${literal})|"[^"]*"`;
/** What precedes a literal that contains code. */
const beforeBody = /\b(as|do|execute|do\s+language\s+\w+|execute\s+format\s*\()\s*$/i;

type Groups = Readonly<Record<string, string | undefined>>;
export type Rewrite = (text: string) => string;

/** Returns a function that replaces `pattern` in code, including the bodies of functions and `DO` blocks. */
export function rewriting<Extra extends unknown[] = []>(
  pattern: string,
  replace: (groups: Groups, isInBody: boolean, ...extra: Extra) => string,
): (text: string, ...extra: Extra) => string {
  const anywhere = new RegExp(pattern, "i");
  const tokens = new RegExp(`(?<found>${pattern})|${opaque}`, "gi");
  const rewrite = (text: string, isInBody: boolean, extra: Extra): string =>
    replaceTokens(text, tokens, (token, groups, at) => {
      if (groups.found !== undefined) return replace(groups, isInBody, ...extra);
      return replaceBody(text, groups, at, (body) => rewrite(body, true, extra)) ?? token;
    });
  return (text, ...extra) => (anywhere.test(text) ? rewrite(text, false, extra) : text);
}

function replaceTokens(
  text: string,
  tokens: RegExp,
  replace: (token: string, groups: Groups, at: number) => string,
): string {
  // The last three arguments are the offset, the whole text and the named groups.
  return text.replace(tokens, (token, ...rest) => replace(token, rest.at(-1), rest.at(-3)));
}

/** Rewrites a literal that is the body of a function or a block. Returns undefined for any other token. */
function replaceBody(
  text: string,
  { literal, tag }: Groups,
  at: number,
  rewrite: Rewrite,
): string | undefined {
  if (literal === undefined || !beforeBody.test(text.slice(Math.max(0, at - 80), at))) return undefined;
  if (tag !== undefined) return tag + rewrite(literal.slice(tag.length, -tag.length)) + tag;
  return literal.startsWith("'") ? quoted(rewrite(unquoted(literal))) : undefined;
}

export function quoted(value: string): string {
  return `'${value.replaceAll("'", "''")}'`;
}

export function unquoted(token: string): string {
  const [quote = ""] = /^['"]/.exec(token) ?? [];
  return quote === "" ? token : token.slice(1, -1).replaceAll(quote + quote, quote);
}

export interface Statement {
  /** On one line, without comments, and with the values of its parameters. */
  readonly text: string;
  /** In lower case, without quotes around names, and with `?` for each value. */
  readonly code: string;
}

const layout = new RegExp(String.raw`(?<space>(?:\s|${comment})+)|${opaque}|;`, "gi");
const parameters = new RegExp(String.raw`${opaque}|\$(?<position>\d+)`, "gi");
const values = new RegExp(String.raw`${opaque}|\$\d+|-?\b\d[\d.]*`, "gi");

export function statementsOf(sql: string): readonly Statement[] {
  // The protocol cannot carry a zero byte in SQL, so that byte can mark the semicolons between statements.
  return replaceTokens(sql, layout, (token, { space }) => (space ? " " : token.replace(/^;/, "\0")))
    .split("\0")
    .map((text) => text.trim())
    .filter((text) => text !== "")
    .map((text) => ({ text, code: codeOf(text) }));
}

function codeOf(text: string): string {
  const code = replaceTokens(text, values, (token, groups, at) => {
    if (groups.comment !== undefined) return " ";
    return token.startsWith('"') ? unquoted(token) : (replaceBody(text, groups, at, codeOf) ?? "?");
  });
  return code.replace(/\s+/g, " ").toLowerCase();
}

/** `given` has the literal of each parameter. */
export function withValues({ text, code }: Statement, given: readonly string[]): Statement {
  return {
    text: replaceTokens(text, parameters, (token, { position }) => given[Number(position) - 1] ?? token),
    code,
  };
}

export interface Assignment {
  readonly name: string;
  /** Undefined for the default. */
  readonly value: string | undefined;
  readonly isLocal: boolean;
}

/** Returns the settings that a statement changes by name. `RESET ALL` has the name `all`. */
export function assignmentsOf({ text }: Statement): readonly Assignment[] {
  const command = /^(?:set|reset|discard) (?:session |(local ))?([\w."]+) ?(?:=|to\b)? ?(?:default$|(.+))?/i;
  const call = /\bset_config ?\( ?'([\w.]+)'[^,]*, ?('[^']*'|[^,]*)[^,]*, ?('?t)?/gi;
  const assignment = (name = "", value?: string, local?: string): Assignment => ({
    name: name.replaceAll('"', "").toLowerCase(),
    value: value && unquoted(value),
    isLocal: local !== undefined,
  });
  const found = command.exec(text);
  if (found !== null) return [assignment(found[2], found[3], found[1])];
  return [...text.matchAll(call)].map(([, name, value, local]) => assignment(name, value, local));
}
