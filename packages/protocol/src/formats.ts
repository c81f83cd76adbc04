/**
 * Decides whether bytes that a person or another language has written can be stored as text or JSON. The state machine
 * uses these rules, so a change needs a cluster version.
 */
import { exactText } from "./bytes.ts";
import { maxJsonDepth } from "./limits.ts";
import type { Format } from "./types.ts";

/** Returns the format of a key that had the format `before`, and is overwritten with `bytes`. */
export function keptFormat(before: Format | undefined, bytes: Uint8Array): Format {
  if (before === undefined || before === "bytes") return "bytes";
  const text = exactText(bytes);
  return text !== undefined && (before === "text" || jsonProblem(text) === undefined) ? before : "bytes";
}

/** Returns why a program would not read `text` as the JSON value that it spells. The result continues "The value". */
export function jsonProblem(text: string): string | undefined {
  if (isDeepJson(text)) return `is nested more than ${maxJsonDepth} levels deep`;
  try {
    JSON.parse(text);
  } catch (error) {
    return `is not valid JSON (${(error as Error).message})`;
  }
  const literal = inexactNumberIn(text);
  if (literal === undefined) return undefined;
  return `has the number ${literal.slice(0, 100)}, which JavaScript would read as ${Number(literal)}. Write it as a string`;
}

/** Does not parse the text. */
export function isDeepJson(text: string): boolean {
  let depth = 0;
  let isInString = false;
  for (let at = 0; at < text.length && depth <= maxJsonDepth; at += 1) {
    const char = text[at];
    if (char === "\\") {
      at += 1;
    } else if (char === '"') {
      isInString = !isInString;
    } else if (!isInString) {
      depth += Number(char === "[" || char === "{") - Number(char === "]" || char === "}");
    }
  }
  return depth > maxJsonDepth;
}

/** Finds an integer in valid JSON that `JSON.parse` would round, such as a 64-bit id, or a number that overflows. */
function inexactNumberIn(text: string): string | undefined {
  const withoutStrings = text.replace(/\\./g, "").replace(/"[^"]*"/g, "");
  for (const match of withoutStrings.match(/\d[\d.eE+-]*/g) ?? []) {
    const literal = match.replace(/\.0+$/, "");
    const number = Number(literal);
    if (/\D/.test(literal) ? !Number.isFinite(number) : String(number) !== literal) return literal;
  }
  return undefined;
}
