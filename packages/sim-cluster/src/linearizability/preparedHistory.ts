/**
 * Prepares a history for the search: splits it by object and sorts its events.
 *
 * Operations that definitely failed are dropped, and so are reads without a response. Neither kind constrains the
 * order. An operation with an unknown outcome never returns, so it overlaps everything after its call.
 */
import { serialize } from "node:v8";
import { QuorateError } from "@quorate/base";
import { type Model, type NoResponse, noResponse } from "./model.ts";
import { type Operation, validateTimes } from "./operation.ts";

/** The maximum number of operations that a cache key can represent. */
const maxOperations = 1_000_000;

/**
 * The operations on one object. Each operation is identified by its index in `operations`. Completed operations come
 * before those with an unknown outcome. Each group is in call order. A position is an index into the time-ordered list
 * of all calls and returns.
 */
export interface PreparedPart<I, O> {
  readonly name: string;
  readonly operations: readonly Operation<I, O>[];
  readonly completed: number;
  readonly outputs: readonly (O | NoResponse)[];
  readonly isRead: readonly boolean[];
  readonly callPosition: Int32Array;
  /** The position of each completed operation's return. */
  readonly returnPosition: Int32Array;
  /** Operations with the same input and output share a class, because a model cannot distinguish them. */
  readonly operationClass: Int32Array;
}

export function prepare<S, I, O>(
  model: Model<S, I, O>,
  operations: readonly Operation<I, O>[],
): PreparedPart<I, O>[] {
  operations.forEach(validateTimes);
  if (operations.length > maxOperations) {
    throw new QuorateError(
      "TOO_LARGE",
      `The history has ${operations.length} operations, but the limit is ${maxOperations}. Check each object separately.`,
    );
  }
  const relevant = operations.filter(
    ({ end, input }) => end.kind === "ok" || (end.kind === "unknown" && model.isRead?.(input) !== true),
  );
  return [...split(model, relevant)].map(([name, part]) => preparePart(model, name, part));
}

/** Groups operations by object. If any operation accesses several objects, returns a single group. */
function split<S, I, O>(
  model: Model<S, I, O>,
  operations: readonly Operation<I, O>[],
): Map<string, Operation<I, O>[]> {
  const parts = new Map<string, Operation<I, O>[]>();
  for (const operation of operations) {
    const object = model.objectOf?.(operation.input);
    if (object === undefined) return new Map([["", [...operations]]]);
    const part = parts.get(object);
    if (part === undefined) parts.set(object, [operation]);
    else part.push(operation);
  }
  return parts;
}

function preparePart<S, I, O>(
  model: Model<S, I, O>,
  name: string,
  part: readonly Operation<I, O>[],
): PreparedPart<I, O> {
  const byCall = [...part].sort((left, right) => left.calledAt - right.calledAt);
  const operations = [
    ...byCall.filter((operation) => operation.end.kind === "ok"),
    ...byCall.filter((operation) => operation.end.kind !== "ok"),
  ];
  const completed = byCall.filter((operation) => operation.end.kind === "ok").length;
  return {
    name,
    operations,
    completed,
    outputs: operations.map(({ end }) => (end.kind === "ok" ? end.output : noResponse)),
    isRead: operations.map(({ input }) => model.isRead?.(input) ?? false),
    ...positions(operations, completed),
    operationClass: classesOf(operations),
  };
}

function positions(
  operations: readonly Operation<unknown, unknown>[],
  completed: number,
): { callPosition: Int32Array; returnPosition: Int32Array } {
  const events: { at: number; isReturn: boolean; operation: number }[] = [];
  for (const [operation, { calledAt, end }] of operations.entries()) {
    events.push({ at: calledAt, isReturn: false, operation });
    if (end.kind === "ok") events.push({ at: end.at, isReturn: true, operation });
  }
  events.sort(
    (left, right) =>
      compareTimes(left.at, right.at) ||
      Number(left.isReturn) - Number(right.isReturn) ||
      left.operation - right.operation,
  );
  const callPosition = new Int32Array(operations.length);
  const returnPosition = new Int32Array(completed);
  for (const [position, { isReturn, operation }] of events.entries()) {
    (isReturn ? returnPosition : callPosition)[operation] = position;
  }
  return { callPosition, returnPosition };
}

/** Unlike subtraction, this also works for infinite times. */
function compareTimes(left: number, right: number): number {
  return left === right ? 0 : left < right ? -1 : 1;
}

function classesOf(operations: readonly Operation<unknown, unknown>[]): Int32Array {
  const classes = new Map<string, number>();
  return Int32Array.from(operations, ({ input, end }, operation) => {
    const text = plainText([input, end.kind === "ok" ? [end.output] : []]) ?? `operation ${operation}`;
    const operationClass = classes.get(text) ?? classes.size;
    classes.set(text, operationClass);
    return operationClass;
  });
}

/** Serializes plain data for comparison. Returns `undefined` for other values, which are treated as unique. */
function plainText(value: unknown): string | undefined {
  try {
    return serialize(value).toString("latin1");
  } catch {
    return undefined;
  }
}
