/**
 * Readers of text as people save or type it, one for each kind of setting. Options, variables, flags and files share
 * them. A reader ignores white space around the text, and the case of its letters.
 */
import { closeSync, existsSync, openSync, readSync } from "node:fs";
import { invalidArgument } from "./errors.ts";
import { showValue } from "./pure/values.ts";

/** Reads a file or a pipe. The `stat` in `readFileSync` would break how Node.js resolves links (nodejs/node#51142). */
export function readBytes(path: string): Buffer {
  const file = openSync(path, "r");
  try {
    const chunks: Buffer[] = [];
    for (;;) {
      const chunk = Buffer.alloc(16_384);
      const length = readSync(file, chunk);
      if (length === 0) return Buffer.concat(chunks);
      chunks.push(chunk.subarray(0, length));
    }
  } finally {
    closeSync(file);
  }
}

/** Decodes a text file, and drops its byte order mark. `what` starts the message of the `INVALID_ARGUMENT` error. */
export function decodeText(bytes: Uint8Array, what: string): string {
  try {
    return new TextDecoder("utf-8", { fatal: true }).decode(bytes);
  } catch {
    throw invalidArgument(`${what} is not UTF-8 text. Save it with the encoding UTF-8`);
  }
}

/** How a value is written in a variable, a flag or the config file. */
export interface TextFormat<Value = unknown> {
  /** Completes the phrase "must be". */
  readonly expected: string;
  /** Returns undefined if the text is invalid. */
  parse(text: string): Value | undefined;
}

/** Reads the text of the variable, flag or field `name`. Throws `INVALID_ARGUMENT` if it does not have the format. */
export function readText<Value>({ expected, parse }: TextFormat<Value>, text: string, name: string): Value {
  const value = parse(text);
  if (value !== undefined) return value;
  throw invalidArgument(`${name} must be ${expected}, but is ${showValue(text)}`);
}

export const integerFormat: TextFormat<number> = {
  expected: "an integer",
  parse: (text) => (/^\d+$/.test(text.trim()) ? Number(text) : undefined),
};

export const booleanFormat: TextFormat<boolean> = {
  expected: "true or false",
  parse(text) {
    const match = /^(?:(true|yes|on|1)|false|no|off|0)$/i.exec(text.trim());
    return match === null ? undefined : match[1] !== undefined;
  },
};

export function choiceFormat<const Choice extends string | number>(
  choices: readonly Choice[],
): TextFormat<Choice> {
  return {
    expected: `one of ${choices.join(", ")}`,
    parse: (text) => choices.find((choice) => String(choice).toLowerCase() === text.trim().toLowerCase()),
  };
}

/** A comma may stand at either end. Two commas in a row are invalid, because they show that a template lost an item. */
export const listFormat: TextFormat<string[]> = {
  expected: "a list with one comma between its items",
  parse(text) {
    const items = text.trim().replace(/^,|,$/g, "").split(",");
    return items.some((item) => item.trim() === "") ? undefined : items.map((item) => item.trim());
  },
};

const durationShape =
  /^(?:([\d.]+) ?d)? ?(?:([\d.]+) ?h)? ?(?:([\d.]+) ?m)? ?(?:([\d.]+) ?s)? ?(?:([\d.]+) ?ms)?$/i;
const unitsMs = [86_400_000, 3_600_000, 60_000, 1_000, 1];

/** Returns milliseconds. A number without a unit is invalid, and so is `3M`, which other programs read as months. */
export const durationFormat: TextFormat<number> = {
  expected: "a duration such as 500ms, 5s or 1h30m, with a small m for minutes",
  parse(text) {
    const [whole, ...amounts] = durationShape.exec(text.trim()) ?? [];
    if (!whole || /^[\d. ]+M$/.test(whole)) return undefined;
    const ms = unitsMs.reduce((sum, unitMs, at) => sum + unitMs * Number(amounts[at] ?? 0), 0);
    return Number.isNaN(ms) ? undefined : Math.round(ms);
  },
};

/** For a setting whose name ends in `Ms`, which gives a bare number its unit. */
export const millisecondsFormat: TextFormat<number> = {
  expected: `milliseconds, or ${durationFormat.expected}`,
  parse: (text) => integerFormat.parse(text) ?? durationFormat.parse(text),
};

/** Returns bytes. `64M` is invalid, because programs disagree on whether it counts in 1,000 or in 1,024. */
export const sizeFormat: TextFormat<number> = {
  expected: "bytes, or a size such as 64MiB or 2GB, whose unit says if it counts in 1,024 or 1,000",
  parse(text) {
    const [, amount, prefix, unit = ""] = /^(\d+(?:\.\d+)?) ?(?:([kmgt])(ib?|b)|b)$/i.exec(text.trim()) ?? [];
    if (amount === undefined) return integerFormat.parse(text);
    const power = prefix === undefined ? 0 : "kmgt".indexOf(prefix.toLowerCase()) + 1;
    return Math.round(Number(amount) * (/i/i.test(unit) ? 1_024 : 1_000) ** power);
  },
};

/**
 * Says what a path must be, if it is invalid or would name another file than its author meant. A valid path is used
 * without the white space around it. The answer omits the path, which may be a credential that was given in its place.
 */
export function pathProblem(given: unknown): string | undefined {
  if (typeof given !== "string" || !/^[^\0]+$/.test(given.trim())) return "a path";
  const path = given.trim();
  if (/^["'“”‘’]/.test(path)) return "a path without quotes, which only a shell removes";
  const [sign] = /^(~|\$|%\w+%)/.exec(path) ?? [];
  if (sign !== undefined) return `a path that does not start with ${sign}, which only a shell expands`;
  if (/\$[{(]/.test(path)) return "a path without a variable, which only a shell expands";
  if (path === given || !existsSync(given)) return undefined;
  return "a path without white space around it. A file or folder has that white space in its name, so rename it";
}
