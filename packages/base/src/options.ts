/**
 * @quorate/base/options: declares each set of options once, as a valibot schema. The schema validates the options and
 * applies their defaults. A node's flags, variables, config file and reference table also derive from it.
 *
 * The message of each schema is the phrase that completes "must be". This is a separate entry point, so that a program
 * without options does not load valibot.
 */

import * as v from "valibot";
import { invalidArgument } from "./errors.ts";
import { type AcceptedOptions, rejectUnknownOptions } from "./optionNames.ts";
import { isRecord, propertiesOf, showValue } from "./pure/values.ts";
import {
  booleanFormat,
  choiceFormat,
  integerFormat,
  listFormat,
  millisecondsFormat,
  pathProblem,
  readText,
  sizeFormat,
  type TextFormat,
} from "./text.ts";

export interface AnySchema<Value = unknown> extends v.GenericSchema<unknown, Value> {
  readonly byDefault?: unknown;
  /** True if the option is present after parsing, because it is required or has a default. */
  readonly isPresent?: true;
  /** Default: the text, without the white space around it. */
  readonly format?: TextFormat | undefined;
  /** The options of a nested set. */
  readonly entries?: Readonly<Record<string, AnySchema>>;
  /** See `setting`. */
  readonly setting?: { readonly flag: string | undefined; readonly help: string };
}

export interface Schema<Value> extends AnySchema<Value> {
  /** Never set. It makes the compiler also reject a schema that accepts fewer values than its option's type. */
  readonly accepts?: (value: Value) => void;
}

export interface PresentSchema<Value> extends Schema<Value> {
  readonly isPresent: true;
}

/** One schema for each option. A missing name, an extra name or a different type is a compile error. */
export type Entries<Options, Defaulted extends keyof Options = never> = {
  readonly [Name in keyof Options]-?: Name extends Defaulted
    ? PresentSchema<NonNullable<Options[Name]>>
    : undefined extends Options[Name]
      ? Schema<Exclude<Options[Name], undefined>>
      : PresentSchema<Options[Name]>;
};

/** The options after parsing. `Defaulted` names the options that have a default. */
export type Parsed<Options, Defaulted extends keyof Options> = Options & {
  readonly [Name in Defaulted]-?: NonNullable<Options[Name]>;
};

export interface AnyOptionSet extends AnySchema {
  readonly entries: Readonly<Record<string, AnySchema>>;
  /** The result for a call without options, which most requests are. Absent if an option is required. */
  readonly whenEmpty?: unknown;
}

export interface OptionSet<Options, Defaulted extends keyof Options = never> extends Schema<Options> {
  readonly entries: Entries<Options, Defaulted> & AnyOptionSet["entries"];
  /** Never set. It carries the type that `parseOptions` returns. */
  readonly parsed?: Parsed<Options, Defaulted>;
}

const anObject = "an object";
/** Rejects arrays, which valibot's own object schemas accept. */
const plainObject = v.custom<Record<string, unknown>>(isRecord, anObject);

/** Declares a set of options. An option is optional unless it is `required`, and `undefined` counts as omitted. */
export function optionSet<Options, Defaulted extends keyof Options = never>(
  entries: NoInfer<Entries<Options, Defaulted>>,
): OptionSet<Options, Defaulted> {
  const names: AnyOptionSet["entries"] = entries;
  const hasKnownNames = (given: Record<string, unknown>): boolean =>
    Object.keys(given).every((name) => Object.hasOwn(names, name) || given[name] === undefined);
  const fields = Object.entries(names).map(([name, schema]): [string, v.GenericSchema] => [
    name,
    schema.isPresent && schema.byDefault === undefined ? schema : v.optional(schema, schema.byDefault),
  ]);
  const schema = v.pipe(
    plainObject,
    v.check(Object.assign(hasKnownNames, { names })),
    v.transform((given) => definedOptions(given, names)),
    v.object(Object.fromEntries(fields)),
    v.transform((parsed) => Object.freeze(parsed)),
  );
  const empty = v.safeParse(schema, {});
  return { ...schema, entries, whenEmpty: empty.success ? empty.output : undefined } as unknown as OptionSet<
    Options,
    Defaulted
  >;
}

/**
 * Reads each option by its name, so that an inherited, non-enumerable or proxied option is not ignored. Drops undefined
 * values, so that they do not replace other values in a spread.
 */
function definedOptions(given: Record<string, unknown>, names: object): Record<string, unknown> {
  const defined: Record<string, unknown> = {};
  for (const name in names) {
    const value = given[name];
    if (value !== undefined) defined[name] = value;
  }
  return defined;
}

function isEmpty(given: Record<string, unknown>, names: object): boolean {
  for (const _ in given) return false;
  for (const name in names) if (given[name] !== undefined) return false;
  return true;
}

/** Returns a frozen copy of the options, with their defaults. Throws `INVALID_ARGUMENT` if an option is invalid. */
export function parseOptions<Result>(
  set: AnyOptionSet & { readonly parsed?: Result },
  given: unknown,
  call: string,
  hintFor?: AcceptedOptions["hintFor"],
): Result {
  if (!isRecord(given)) {
    rejectUnknownOptions(given, { call, names: set.entries });
  } else if (typeof given.then === "function") {
    throw invalidArgument(`The options of ${call} are a promise. Await it first`);
  }
  if (set.whenEmpty !== undefined && (!isRecord(given) || isEmpty(given, set.entries))) {
    return set.whenEmpty as Result;
  }
  const result = v.safeParse(set, given ?? {}, firstIssueOnly);
  return result.success ? (result.output as Result) : reject(result.issues[0], [], call, hintFor);
}

/** Validates a single value, such as an argument or a flag. Throws `INVALID_ARGUMENT`. */
export function parseValue<Value>(schema: AnySchema<Value>, given: unknown, name: string): Value {
  const result = v.safeParse(schema, given, firstIssueOnly);
  return result.success ? result.output : reject(result.issues[0], [name], name);
}

/** Reads the text of the variable, flag or field `name`, and validates it. Throws `INVALID_ARGUMENT`. */
export function parseText<Value>(schema: AnySchema<Value>, text: string, name: string): Value {
  return parseValue(
    schema,
    schema.format === undefined ? text.trim() : readText(schema.format, text, name),
    name,
  );
}

const firstIssueOnly = { abortEarly: true };

function reject(
  issue: v.BaseIssue<unknown>,
  root: readonly string[],
  call: string,
  hintFor?: AcceptedOptions["hintFor"],
): never {
  const { input, message, requirement } = issue;
  const path = issue.path ?? [];
  const steps = path.map(({ key }) => (typeof key === "number" ? `[${key}]` : `.${String(key)}`));
  const name = [...root, ...steps].join("").replace(/^\./, "");
  if (typeof requirement === "function" && "names" in requirement) {
    const names = requirement.names as object;
    const isTop = path.length === 0;
    rejectUnknownOptions(input, isTop ? { call, names, hintFor } : { call: `${name} of ${call}`, names });
  }
  if (path.at(-1)?.origin === "key") throw invalidArgument(`${name} is missing. Set it in ${call}`);
  if (message.startsWith("a path")) throw invalidArgument(`${name} must be ${message}`);
  // A string in place of an object may be a credential, as in `tls: pem`.
  const isHidden = message === anObject && typeof input === "string";
  throw invalidArgument(`${name} must be ${message}, but is ${isHidden ? "a string" : showValue(input)}`);
}

export function required<Given extends AnySchema>(schema: Given): Given & { readonly isPresent: true } {
  return { ...schema, isPresent: true };
}

export function withDefault<Value>(schema: Schema<Value>, byDefault: NoInfer<Value>): PresentSchema<Value> {
  return { ...schema, isPresent: true, byDefault };
}

/**
 * Makes an option available as a `QUORATE_*` variable, and a node's option as a config field too. If `flag` is given,
 * as in `--priority N`, the option is also a flag of `quorate node`, which `help` describes.
 */
export function setting<Given extends AnySchema>(schema: Given, flag?: string, help = ""): Given {
  return { ...schema, setting: { flag, help } };
}

/** A setting in milliseconds, whose text may have a unit. */
export function durationSetting<Given extends AnySchema<number>>(schema: Given): Given {
  return setting({ ...schema, format: millisecondsFormat });
}

/** A setting in bytes, whose text may have a unit. */
export function sizeSetting<Given extends AnySchema<number>>(schema: Given): Given {
  return setting({ ...schema, format: sizeFormat });
}

/** Accepts the values for which `isValid` returns true. `expected` completes the phrase "must be". */
export function satisfying<Value>(expected: string, isValid: (value: unknown) => boolean): Schema<Value> {
  return v.custom<Value>(isValid, expected);
}

/** For an option that is validated where it is used, or whose value must not appear in an error message. */
export const unchecked = v.unknown() as AnySchema<never>;

/** Converts a value that has passed `schema`. */
export function converted<Value>(schema: Schema<Value>, convert: (value: Value) => Value): Schema<Value> {
  return v.pipe(schema, v.transform(convert));
}

/** Lets the value decide which schema applies. Unlike a union, this reports the invalid field of a nested object. */
export function dependingOn<Value>(choose: (value: unknown) => AnySchema): Schema<Value> {
  return v.lazy(choose) as Schema<Value>;
}

export const text: Schema<string> = v.string("a string");

export const filePath: Schema<string> = {
  ...converted(
    v.custom<string>(
      (value) => pathProblem(value) === undefined,
      ({ input }) => String(pathProblem(input)),
    ),
    (path) => path.trim(),
  ),
  // The rule needs to see the white space.
  format: { expected: "a path", parse: (path) => path },
};

export const boolean: Schema<boolean> = { ...v.boolean(booleanFormat.expected), format: booleanFormat };

export const callback: AnySchema<never> = satisfying("a function", (value) => typeof value === "function");

/** Accepts an implementation of an interface. */
export function withMethods(...names: readonly string[]): AnySchema<never> {
  return satisfying(`an object with ${names.map((name) => `${name}()`).join(", ")}`, (value) =>
    names.every((name) => typeof propertiesOf(value)[name] === "function"),
  );
}

/** Avoids `instanceof`, which would reject a signal from another realm, as in Jest. */
export const abortSignal: Schema<AbortSignal> = satisfying(
  "an AbortSignal",
  (value) => typeof propertiesOf(value).addEventListener === "function",
);

export function oneOf<const Choice extends string | number>(choices: readonly Choice[]): Schema<Choice> {
  const format = choiceFormat(choices);
  return { ...v.picklist(choices, format.expected), format };
}

function range(min: number, max: number): string {
  return max === Infinity ? `of at least ${min}` : `from ${min} to ${max}`;
}

/** Rejects NaN. Accepts Infinity unless `max` is given. */
export function number(min: number, max: number = Infinity): Schema<number> {
  const isValid = (value: unknown): boolean => typeof value === "number" && value >= min && value <= max;
  return satisfying(`a number ${range(min, max)}`, isValid);
}

export function integer(min: number, max: number = Infinity): Schema<number> {
  const isValid = (value: unknown): boolean =>
    Number.isSafeInteger(value) && (value as number) >= min && (value as number) <= max;
  return { ...satisfying<number>(`an integer ${range(min, max)}`, isValid), format: integerFormat };
}

export function listOf<Item>(item: Schema<Item>, min = 0, max: number = Infinity): Schema<readonly Item[]> {
  const length = `a list with a length ${range(min, max)}`;
  return {
    ...v.pipe(v.array(item, "a list"), v.minLength(min, length), v.maxLength(max, length)),
    format: listFormat,
  };
}

/** Avoids valibot's `record`, which silently drops the keys `constructor` and `prototype`. */
export function recordOf<Item>(item: Schema<Item>): Schema<Readonly<Record<string, Item>>> {
  return v.pipe(
    plainObject,
    v.transform((given): unknown => new Map(Object.entries(given))),
    v.map(v.string(), item),
    v.transform((items) => Object.fromEntries(items)),
  );
}
