/**
 * A minimal TypeScript scanner that finds comments, strings and imports. It exists because the
 * compiler has no programmatic API. Ambiguous syntax must never hide a violation.
 */

export interface Masked {
  /** The source with spaces in place of comments and the contents of strings and regular expressions. */
  readonly code: string;
  /** The source with spaces in place of comments. */
  readonly withStrings: string;
}

export interface Import {
  readonly specifier: string;
  /** True if the compiler removes the import: `import type` and `export type … from`. */
  readonly erased: boolean;
  /** True for a dynamic `import(…)`. */
  readonly lazy: boolean;
}

const wordsBeforeRegex =
  /(?:^|[^\w$.])(?:return|typeof|case|in|of|delete|void|throw|new|else|do|await|yield)$/;

function startsRegex(before: string): boolean {
  const trimmed = before.trimEnd();
  return trimmed === "" || /[(,=:[!&|?{};+\-*%<>~^]$/.test(trimmed) || wordsBeforeRegex.test(trimmed);
}

function blank(text: string): string {
  return text.replace(/[^\n]/g, " ");
}

/** The end (exclusive) of the quoted string, or the regular expression, that starts at `start`. */
function endOfQuoted(source: string, start: number, quote: string): number {
  let inClass = false;
  for (let i = start + 1; i < source.length; i += 1) {
    const char = source[i];
    if (char === "\\") i += 1;
    else if (char === "\n" && quote !== "`") return i;
    else if (quote === "/" && char === "[") inClass = true;
    else if (quote === "/" && char === "]") inClass = false;
    else if (char === quote && !inClass) return i + 1;
  }
  return source.length;
}

/** Finds the end of the template, or its next `${`, from `start`. */
function endOfTemplatePart(source: string, start: number): { end: number; hole: boolean } {
  for (let i = start; i < source.length; i += 1) {
    if (source[i] === "\\") i += 1;
    else if (source[i] === "`") return { end: i + 1, hole: false };
    else if (source[i] === "$" && source[i + 1] === "{") return { end: i + 2, hole: true };
  }
  return { end: source.length, hole: false };
}

export function mask(source: string): Masked {
  let code = "";
  let withStrings = "";
  /** The brace depth at which each open template resumes. */
  const templates: number[] = [];
  let depth = 0;
  let i = 0;
  const take = (end: number, kind: "code" | "comment" | "string"): void => {
    const part = source.slice(i, end);
    if (kind === "string") code += part[0] + blank(part.slice(1, -1)) + (part.length > 1 ? part.at(-1) : "");
    else code += kind === "code" ? part : blank(part);
    withStrings += kind === "comment" ? blank(part) : part;
    i = end;
  };
  const takeTemplate = (): void => {
    const part = endOfTemplatePart(source, i + 1);
    if (part.hole) templates.push(depth);
    if (part.hole) depth += 1;
    take(part.end, "string");
  };
  while (i < source.length) {
    const two = source.slice(i, i + 2);
    const char = source[i] as string;
    if (two === "//" || (two === "#!" && i === 0)) {
      const end = source.indexOf("\n", i);
      take(end < 0 ? source.length : end, "comment");
    } else if (two === "/*") {
      const end = source.indexOf("*/", i + 2);
      take(end < 0 ? source.length : end + 2, "comment");
    } else if (char === '"' || char === "'") take(endOfQuoted(source, i, char), "string");
    else if (char === "`") takeTemplate();
    else if (char === "}" && templates.at(-1) === depth - 1) {
      templates.pop();
      depth -= 1;
      takeTemplate();
    } else if (char === "/" && startsRegex(code)) take(endOfQuoted(source, i, "/"), "string");
    else {
      if (char === "{") depth += 1;
      if (char === "}") depth -= 1;
      take(i + 1, "code");
    }
  }
  return { code, withStrings };
}

const staticImport = /(?:^|[;\n}])\s*(import|export)(\s+type\b(?!\s*(?:,|from\b)))?([^;"'`()=]*?)(["'])/g;
const calledImport = /\b(import|require)\s*\(\s*(["'])/g;

function stringAt(text: string, quoteIndex: number): string {
  return text.slice(quoteIndex + 1, endOfQuoted(text, quoteIndex, text[quoteIndex] as string) - 1);
}

export function importsOf(masked: Masked): Import[] {
  const found: Import[] = [];
  for (const match of masked.code.matchAll(staticImport)) {
    const clause = match[3] as string;
    if (clause.trim() !== "" && !/\bfrom\s*$/.test(clause)) continue;
    if (clause.trim() === "" && match[1] === "export") continue;
    const quoteIndex = match.index + match[0].length - 1;
    found.push({
      specifier: stringAt(masked.withStrings, quoteIndex),
      erased: match[2] !== undefined,
      lazy: false,
    });
  }
  for (const match of masked.code.matchAll(calledImport)) {
    const quoteIndex = match.index + match[0].length - 1;
    // This repository calls `require` only at the top level, so it counts as a static import.
    const lazy = match[1] === "import";
    found.push({ specifier: stringAt(masked.withStrings, quoteIndex), erased: false, lazy });
  }
  return found;
}
