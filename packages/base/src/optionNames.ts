/**
 * Rejects unknown options, so that a typo is not silently ignored. TypeScript can miss an unknown option in an object
 * that is built outside the call, and it does not check JavaScript code. An option that is set to `undefined` counts
 * as omitted, unless it is a condition.
 */
import { invalidArgument, QuorateError } from "./errors.ts";
import { errorCode, isRecord } from "./pure/values.ts";

export interface AcceptedOptions {
  /** Name of the call in error messages, such as `election.lead()`. */
  readonly call: string;
  /** An object whose keys are the valid option names. */
  readonly names: object;
  /** Returns a hint for the error message if the option belongs to another call. */
  readonly hintFor?: ((name: string) => string | undefined) | undefined;
}

/** Throws `INVALID_ARGUMENT` for the first unknown option, with a suggestion. */
export function rejectUnknownOptions(
  given: unknown,
  { call, names, hintFor = () => undefined }: AcceptedOptions,
): void {
  if (given === undefined) return;
  if (!isRecord(given)) {
    const found = Array.isArray(given) ? "an array" : given === null ? "null" : `a ${typeof given}`;
    throw invalidArgument(`The options of ${call} must be an object, but got ${found}`);
  }
  for (const [name, value] of Object.entries(given)) {
    if (value === undefined || Object.hasOwn(names, name)) continue;
    const known = Object.keys(names);
    const near = nearestOf(name, known);
    const all = known.length === 0 ? "it accepts no options" : `valid options are ${known.join(", ")}`;
    const advice = hintFor(name) ?? (near === undefined ? all : `the closest match is ${near}`);
    throw invalidArgument(`Unknown option ${name} for ${call}: ${advice}`);
  }
}

/**
 * Throws `INVALID_ARGUMENT` if a condition is present but undefined, because the call would run without it.
 * `conditions` maps each name to a phrase that completes "Pass".
 */
export function rejectUndefinedConditions(
  given: unknown,
  accepted: AcceptedOptions,
  conditions: Readonly<Record<string, string>>,
): void {
  if (!isRecord(given)) return;
  for (const name in conditions) {
    if (!(name in given) || given[name] !== undefined) continue;
    rejectUnknownOptions({ [name]: null }, accepted);
    throw invalidArgument(
      `${name} is undefined in ${accepted.call}. Pass ${conditions[name]}. If the call needs no ${name}, omit the property`,
    );
  }
}

type Variables = Readonly<Record<string, string | undefined>>;

/** `node --env-file` keeps a file's byte order mark, and the comments after it, in the name of its first variable. */
export function findVariable(env: Variables, name: string): string | undefined {
  if (env[name] !== undefined) return env[name];
  const marked = Object.keys(env).find((each) => each.startsWith("\ufeff") && lastLineOf(each) === name);
  return marked && env[marked];
}

export function lastLineOf(name: string): string {
  return name.slice(name.lastIndexOf("\n") + 1).replace(/^\s*(export\s+)?/, "");
}

/** Throws `INVALID_ARGUMENT` if the variable is empty, as it is if a template or a shell expands it to nothing. */
export function readVariable(env: Variables, name: string): string | undefined {
  const value = findVariable(env, name);
  if (value === undefined) return value;
  // A configuration library may have converted the text.
  if (!["string", "number", "boolean"].includes(typeof value)) {
    throw invalidArgument(`${name} must be a string, but has type ${typeof value}`);
  }
  if (String(value).trim() !== "") return String(value);
  throw new QuorateError("INVALID_ARGUMENT", `${name} is set, but is empty. Give it a value, or unset it.`);
}

/**
 * Reports that the credential file of `option` cannot be read. The error has neither the path nor `cause`, which quotes
 * the path, because a user may have given the credential in place of its path.
 */
export function unreadableCredential(option: string, cause: unknown): QuorateError {
  return invalidArgument(
    `Cannot read the file that ${option} names (${String(errorCode(cause))}). Give the path of a readable file, not its content.`,
  );
}

/** Returns the name that is most similar to `given`. A name qualifies only if at most a third of its letters differ. */
function nearestOf(given: string, names: readonly string[]): string | undefined {
  const [best] = names
    .map((name) => ({ name, edits: edits(given.toLowerCase(), name.toLowerCase()) }))
    .filter(({ name, edits }) => edits <= Math.floor(name.length / 3))
    .toSorted((a, b) => a.edits - b.edits);
  return best?.name;
}

/** Returns the Levenshtein distance. */
export function edits(from: string, to: string): number {
  let row = Array.from({ length: to.length + 1 }, (_, at) => at);
  for (const [line, letter] of [...from].entries()) {
    const next = [line + 1];
    for (let at = 0; at < to.length; at += 1) {
      const replaced = (row[at] as number) + (to[at] === letter ? 0 : 1);
      next.push(Math.min(replaced, (row[at + 1] as number) + 1, (next[at] as number) + 1));
    }
    row = next;
  }
  return row[to.length] as number;
}
