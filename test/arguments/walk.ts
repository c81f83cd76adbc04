/**
 * Calls each method of an object with valid arguments, and then with one part of those arguments replaced by junk. The
 * names of the options come from the error for an unknown option, so a new option is covered without a change here.
 */
import { inspect, types } from "node:util";
import { isPlainObject, QuorateError } from "@quorate/base";

const symbol = Symbol("junk");
const junkValues: readonly unknown[] = [
  undefined,
  null,
  true,
  -1,
  0.5,
  Number.NaN,
  Infinity,
  1n,
  symbol,
  "",
  "\0",
  {},
  Object.create(null),
  [],
  [null],
  [symbol],
  () => {},
  new Date(Number.NaN),
  new Uint8Array(1),
];

/** An argument that is replaced only as a whole. */
class Leaf {
  readonly make: (target: never) => unknown;
  readonly accepts: "anything" | "undefined" | undefined;

  constructor(make: Leaf["make"], accepts?: Leaf["accepts"]) {
    this.make = make;
    this.accepts = accepts;
  }
}

/** An argument that is made for each call, and whose fields are not the caller's business. */
export const made = (make: (target: never) => unknown): unknown => new Leaf(make);
/** An argument for which every value is valid. */
export const anything = (value: unknown): unknown => new Leaf(() => value, "anything");
/** A function that may be omitted. */
export const optional = (value: () => unknown): unknown => new Leaf(() => value, "undefined");

type Method = (...given: never[]) => unknown;
type Slots<Given> = { [At in keyof Given]: unknown };
type Arguments<F> = F extends (...given: infer Given) => unknown
  ? readonly [...Slots<Required<Given>>, ...unknown[]]
  : never;

/** Valid arguments for every parameter of every method. The code does not compile if a method is missing. */
export type Calls<T> = {
  readonly [Name in keyof T & string as T[Name] extends Method ? Name : never]:
    | Arguments<T[Name]>
    | { readonly each: readonly (readonly unknown[])[] };
};

export interface Scope<T> {
  readonly target: T;
  /** Resolves when a call that is still pending counts as hanging. */
  deadline(): Promise<unknown>;
  /** Uses the result of a call that accepted its arguments, because a bad value may fail only then. */
  use?(result: unknown, method: string): unknown;
}

export interface Subject<T> {
  readonly calls: Calls<T>;
  /** Runs `body` with a new target. A target is used until a call accepts its arguments. */
  open(body: (scope: Scope<T>) => Promise<void>): Promise<unknown>;
  /** Methods that only the library calls, or that another subject covers. */
  readonly except?: readonly string[];
  /** Whether each method must refuse an unknown property of its last argument. */
  readonly endsWithOptions?: boolean;
}

type Path = readonly string[];
type Outcome =
  | { readonly kind: "returned"; readonly isAsync: boolean }
  | { readonly kind: "threw" | "rejected"; readonly error: unknown }
  | { readonly kind: "hangs" };

interface Case {
  readonly path: Path;
  readonly junk: unknown;
  readonly mustFail: boolean;
}

/** Returns a copy of `value` that has `junk` at `path`. */
function build(value: unknown, target: unknown, path: Path | undefined, junk: unknown): unknown {
  if (path?.length === 0) return junk;
  if (value instanceof Leaf) return value.make(target as never);
  if (!Array.isArray(value) && !isPlainObject(value)) return value;
  const copy = (Array.isArray(value) ? [] : {}) as Record<string, unknown>;
  for (const key of new Set([...Object.keys(value), ...(path?.slice(0, 1) ?? [])])) {
    copy[key] = build(Reflect.get(value, key), target, path?.[0] === key ? path.slice(1) : undefined, junk);
  }
  return copy;
}

function* partsOf(value: unknown, path: Path = []): Generator<readonly [Path, unknown]> {
  if (path.length > 0) yield [path, value];
  if (!Array.isArray(value) && !isPlainObject(value)) return;
  for (const [key, part] of Object.entries(value)) yield* partsOf(part, [...path, key]);
}

/** No parameter takes a symbol, and nothing else can stand for a function. */
function casesAt(path: Path, valid: unknown): Case[] {
  const accepts = valid instanceof Leaf ? valid.accepts : undefined;
  const needsFunction = typeof valid === "function" || accepts === "undefined";
  return junkValues.map((junk) => {
    const isOmitted = junk === undefined && (accepts === "undefined" || path.length > 1);
    const isWrong = junk === symbol || (needsFunction && typeof junk !== "function" && !isOmitted);
    return { path, junk, mustFail: isWrong && accepts !== "anything" };
  });
}

async function outcomeOf(scope: Scope<object>, method: string, given: unknown[]): Promise<Outcome> {
  let result: unknown;
  try {
    result = Reflect.apply(Reflect.get(scope.target, method), scope.target, given);
  } catch (error) {
    return { kind: "threw", error };
  }
  const isAsync = types.isPromise(result);
  let outcome: Outcome | undefined;
  // Only a promise is awaited, because a transaction has a method named `then`.
  const settled = (async () => void (await scope.use?.(isAsync ? await result : result, method)))()
    .then(() => (isAsync ? result : undefined))
    .then(
      (): Outcome => ({ kind: "returned", isAsync }),
      (error: unknown): Outcome => ({ kind: "rejected", error }),
    )
    .then((found) => (outcome = found));
  for (let turn = 0; turn < 30 && outcome === undefined; turn += 1) await undefined;
  return outcome ?? Promise.race([settled, scope.deadline().then((): Outcome => ({ kind: "hangs" }))]);
}

const errorOf = (outcome: Outcome): unknown => ("error" in outcome ? outcome.error : undefined);

function isRefusal(outcome: Outcome): boolean {
  const error = errorOf(outcome);
  return error instanceof QuorateError && error.code === "INVALID_ARGUMENT";
}

/** Matches a `QuorateError` that only passes on an accident, or that blames the cluster for a malformed request. */
const accident =
  /is not a function|is not iterable|Cannot (read prop|convert|destructure|use 'in')|Invariant violated|malformed|\[object /;

function problemOf(outcome: Outcome, mustFail: boolean, isAsync: boolean): string | undefined {
  if (outcome.kind === "hangs") return "hangs";
  if (outcome.kind === "returned") return mustFail ? "is accepted" : undefined;
  const { error } = outcome;
  if (!(error instanceof QuorateError) || accident.test(error.message)) return `fails with ${String(error)}`;
  if (mustFail && !isRefusal(outcome)) return `fails with ${error.code}`;
  return outcome.kind === "threw" && isAsync ? "throws instead of rejecting" : undefined;
}

async function walkCall(subject: Subject<object>, method: string, valid: readonly unknown[]) {
  const problems = new Map<string, string>();
  const parts = [...partsOf(valid)];
  const cases = parts.flatMap(([path, part]) => casesAt(path, part));
  const call = (scope: Scope<object>, path?: Path, junk?: unknown): Promise<Outcome> =>
    outcomeOf(scope, method, build(valid, scope.target, path, junk) as unknown[]);
  let isAsync = false;
  await subject.open(async (scope) => {
    const outcome = await call(scope);
    isAsync = outcome.kind === "returned" ? outcome.isAsync : outcome.kind === "rejected";
    // A call that names something absent has passed the client's checks.
    const isInvalid = isRefusal(outcome) && !/There is no|has no|exist/.test(String(errorOf(outcome)));
    const problem = isInvalid ? String(errorOf(outcome)) : problemOf(outcome, false, false);
    if (problem !== undefined) problems.set("", `${method}: the valid call: ${problem}`);
  });
  if (problems.size > 0) return [...problems.values()];
  for (const [path, part] of parts.filter(([, part]) => isPlainObject(part))) {
    await subject.open(async (scope) => {
      const refusal = String(errorOf(await call(scope, [...path, "qqqq"], 1)));
      const isOptions = subject.endsWithOptions && String(path) === String(valid.length - 1);
      if (isOptions && !refusal.includes("Unknown option qqqq")) {
        problems.set(String(path), `${method}: ${path} accepts an unknown option`);
      }
      const names = /valid options are ([\w, ]+)/.exec(refusal)?.[1]?.split(", ") ?? [];
      for (const name of names) {
        if (!(name in (part as object))) cases.push(...casesAt([...path, name], undefined));
      }
    });
  }
  let current = cases[0];
  const report = (problem: string): void => {
    const where = `${method}: ${current?.path.join(".")}`;
    const key = `${where} ${problem.slice(0, 12)}`;
    if (!problems.has(key)) {
      problems.set(key, `${where} = ${inspect(current?.junk)} ${problem.slice(0, 160)}`);
    }
  };
  const onRejection = (error: unknown): void => report(`leaves a rejection unhandled: ${String(error)}`);
  process.on("unhandledRejection", onRejection);
  while (cases.length > 0) {
    const left = cases.length;
    const opened = subject.open(async (scope) => {
      for (let isClean = true; isClean && cases.length > 0; ) {
        current = cases.shift() as Case;
        const outcome = await call(scope, current.path, current.junk);
        const problem = problemOf(outcome, current.mustFail, isAsync);
        if (problem !== undefined) report(problem);
        isClean = isRefusal(outcome);
      }
    });
    await opened.catch((error: unknown) => {
      if (cases.length === left) throw error;
      if (!(error instanceof QuorateError) || accident.test(error.message)) {
        report(`fails later with ${String(error)}`);
      }
    });
  }
  process.off("unhandledRejection", onRejection);
  return [...problems.values()];
}

/** Returns the problems that junk causes, and the methods that `subject` does not cover. */
export async function walk<T extends object>(typed: Subject<T>): Promise<string[]> {
  const subject = typed as unknown as Subject<object>;
  const calls = subject.calls as Record<string, readonly unknown[] | { each: unknown[][] }>;
  const problems: string[] = [];
  await subject.open(async ({ target }) => {
    for (const [name, member] of Object.entries(target)) {
      const isMethod = typeof member === "function" && !/^[A-Z]/.test(name);
      if (isMethod && !(name in calls) && !subject.except?.includes(name)) {
        problems.push(`${name}: not covered`);
      }
    }
  });
  for (const [method, call] of Object.entries(calls)) {
    for (const valid of "each" in call ? call.each : [call]) {
      problems.push(...(await walkCall(subject, method, valid)));
    }
  }
  return problems;
}
