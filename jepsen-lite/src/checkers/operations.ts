/** Queries on a history, and constructors for the results of checkers. */
import { inspect } from "node:util";
import type { CheckResult, History, HistoryEvent, ObservationEvent, Step } from "../history.ts";

/** An invocation paired with its completion. */
export interface Operation<Value = unknown> {
  readonly workload: string;
  readonly client: string;
  readonly actor: string;
  readonly f: string;
  readonly type: "ok" | "fail" | "info";
  readonly start: number;
  readonly end: number;
  readonly value: Value;
  readonly error?: string | undefined;
}

export interface Violation {
  readonly message: string;
  readonly steps?: readonly Step[];
}

type EventOf<Kind> = Extract<HistoryEvent, { kind: Kind }>;

export function eventsOf<Kind extends HistoryEvent["kind"]>(history: History, kind: Kind): EventOf<Kind>[] {
  return history.filter((event): event is EventOf<Kind> => event.kind === kind);
}

export function observationsOf<Value>(
  history: History,
  f: string,
): (Omit<ObservationEvent, "value"> & { readonly value: Value })[] {
  return eventsOf(history, "observation")
    .filter((event) => event.f === f)
    .map((event) => ({ ...event, value: event.value as Value }));
}

/**
 * Returns the operations whose `f` is one of `functions` (default: all), sorted by start time. An invocation without a
 * completion has an unknown outcome. Throws if invocations and completions do not alternate.
 */
export function operationsOf<Value>(history: History, ...functions: string[]): Operation<Value>[] {
  const operations: Operation[] = [];
  const inFlight = new Map<number, Operation>();
  const end = history.at(-1)?.time ?? 0;
  for (const { process, client, workload, f, type, time, value, error } of eventsOf(history, "operation")) {
    const invoked = inFlight.get(process);
    if (type === "invoke" && invoked === undefined) {
      const actor = `${client}, process ${process}`;
      const operation: Operation = { workload, client, actor, f, type: "info", start: time, end, value };
      inFlight.set(process, operation);
      if (functions.length === 0 || functions.includes(f)) operations.push(operation);
    } else if (type !== "invoke" && invoked !== undefined) {
      Object.assign(invoked, { type, end: time, value, error });
      inFlight.delete(process);
    } else {
      throw new Error(`Invalid history: unexpected "${type}" event of process ${process} at ${time} ms.`);
    }
  }
  return operations as Operation<Value>[];
}

export function isOk(operation: Operation): boolean {
  return operation.type === "ok";
}

export function groupBy<Item, Key>(items: readonly Item[], keyOf: (item: Item) => Key): Map<Key, Item[]> {
  const groups = new Map<Key, Item[]>();
  for (const item of items) {
    const group = groups.get(keyOf(item)) ?? [];
    group.push(item);
    groups.set(keyOf(item), group);
  }
  return groups;
}

export function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(3)} s`;
}

/** Converts an operation to a step of a counterexample. */
export function step(operation: Operation, note: string, text?: string): Step {
  const { actor, start, end, f, type, value } = operation;
  const outcome = { ok: "", fail: " (failed)", info: " (outcome unknown)" }[type];
  const shown = text ?? `${f} ${inspect(value, { breakLength: Infinity, compact: true, maxArrayLength: 5 })}`;
  return { actor, start, end, text: shown + outcome, note, illegal: false };
}

export function illegalStep(operation: Operation, note: string, text?: string): Step {
  return { ...step(operation, note, text), illegal: true };
}

/** Reports the first violation, or a valid result with `summary` if there is none. */
export function resultOf(checker: string, violations: Iterable<Violation>, summary: string): CheckResult {
  const [first] = violations;
  if (first === undefined) return { checker, valid: true, summary };
  const counterexample = (first.steps ?? []).toSorted((a, b) => a.start - b.start);
  return { checker, valid: false, summary: first.message, counterexample };
}

/** Makes a valid result unknown if the history has no successful final read. */
export function requireFinalRead(history: History, result: CheckResult): CheckResult {
  if (result.valid !== true || operationsOf(history, "final-read").some(isOk)) return result;
  return { ...result, valid: "unknown", summary: "No final read succeeded." };
}

/** Returns a function that tells when a client was killed, or Infinity. A client holds nothing after that time. */
export function killTimesOf(history: History): (client: string) => number {
  const times = new Map(eventsOf(history, "exit").map(({ name, killTime }) => [name, killTime]));
  return (client) => times.get(client) ?? Infinity;
}
