import {
  type Model,
  noResponse,
  type Operation,
  type RegisterInput,
  type RegisterOutput,
} from "@quorate/sim";
import type { OperationEnd } from "../../../packages/sim-cluster/src/linearizability/operation.ts";

/** A call that ends now, at line `at`. */
export interface Pending<I> {
  readonly input: I;
  readonly at: number;
}

export type LogLine<I, O> =
  | { readonly kind: "call"; readonly client: string; readonly input: I }
  | { readonly kind: "end"; readonly client: string; readonly end: (call: Pending<I>) => OperationEnd<O> };

/**
 * Pairs each return in a log with its client's open call. A call without a return has an unknown outcome. The
 * line number is the time.
 */
export function pairUp<I, O>(text: string, read: (line: string) => LogLine<I, O>): Operation<I, O>[] {
  const operations: Operation<I, O>[] = [];
  /** The index in `operations` of each client's open call. */
  const open = new Map<string, number>();
  for (const [at, written] of text.trimEnd().split("\n").entries()) {
    const line = read(written);
    const index = open.get(line.client);
    if (line.kind === "call") {
      if (index !== undefined) throw new Error(`line ${at + 1}: client ${line.client} has a call open`);
      open.set(line.client, operations.length);
      operations.push({ client: line.client, input: line.input, calledAt: at, end: { kind: "unknown" } });
    } else {
      const called = index === undefined ? undefined : operations[index];
      if (index === undefined || called === undefined) throw new Error(`line ${at + 1}: no call is open`);
      operations[index] = { ...called, end: line.end({ input: called.input, at }) };
      open.delete(line.client);
    }
  }
  return operations;
}

export type TextInput =
  | { readonly kind: "get"; readonly key: string }
  | { readonly kind: "put" | "append"; readonly key: string; readonly text: string };

/** One string per key, initially empty. Only a get returns a value. */
export const textStore: Model<string, TextInput, string | null> = {
  name: "text",
  initial: "",
  step(state: string, input: TextInput, output) {
    if (input.kind === "get") return output === noResponse || output === state ? state : undefined;
    return input.kind === "put" ? input.text : state + input.text;
  },
  key: (state: string) => state,
  isRead: (input: TextInput) => input.kind === "get",
  objectOf: (input: TextInput) => input.key,
};

/**
 * Parses a key-value history with one EDN map per line. Supports only keywords, integers, strings and `nil`.
 * The line number is the time.
 *
 *   {:process 9, :type :invoke, :f :append, :key "0", :value "x"}
 */
export function readEdnLog(text: string): Operation<TextInput, string | null>[] {
  return pairUp(text, (written) => {
    const { f, key, process, type, value } = readMap(written);
    const client = String(process);
    if (type === ":invoke") return { kind: "call", client, input: textInputOf(f, String(key), value) };
    return {
      kind: "end",
      client,
      end({ at, input }) {
        if (type === ":fail") return { kind: "failed" };
        if (type === ":info") return { kind: "unknown" };
        return { kind: "ok", output: input.kind === "get" ? String(value) : null, at };
      },
    };
  });
}

function textInputOf(f: unknown, key: string, value: unknown): TextInput {
  if (f === ":get") return { kind: "get", key };
  if (f === ":put" || f === ":append") {
    return { kind: f === ":put" ? "put" : "append", key, text: String(value) };
  }
  throw new Error(`unknown operation: ${String(f)}`);
}

function readMap(written: string): Readonly<Record<string, unknown>> {
  const fields = [...written.matchAll(/:([a-z]+) ("(?:[^"\\]|\\.)*"|:[a-z]+|-?\d+|nil)/g)];
  if (fields.length < 5) throw new Error(`not an EDN map with five fields: ${written}`);
  return Object.fromEntries(fields.map(([, name, value]) => [name, readValue(value as string)]));
}

function readValue(written: string): unknown {
  if (written === "nil") return null;
  return written.startsWith(":") ? written : (JSON.parse(written) as unknown);
}

const jepsenLine = /^INFO\s+jepsen\.util - (\d+)\t:(invoke|ok|fail|info)\t:(read|write|cas)\t(.*)$/;

/**
 * Parses a log of Jepsen's etcd register test, with tab-separated lines such as `INFO jepsen.util - 3 :invoke
 * :cas [1 2]`. For a compare-and-set, `:fail` means that the value did not match. `:info` and `:timed-out`
 * are unknown outcomes. The line number is the time.
 */
export function readJepsenLog(text: string): Operation<RegisterInput, RegisterOutput>[] {
  return pairUp(text, (written) => {
    const match = jepsenLine.exec(written);
    if (match === null) throw new Error(`not a line of a Jepsen log: ${written}`);
    const [, client, type, verb, value] = match as unknown as [string, string, string, string, string];
    if (type === "invoke") return { kind: "call", client, input: inputOf(verb, value) };
    return { kind: "end", client, end: (call) => endOf(call, type, value) };
  });
}

function inputOf(verb: string, value: string): RegisterInput {
  if (verb === "read") return { kind: "get" };
  if (verb === "write") return { kind: "put", value: Number(value) };
  const [expected, next] = value.slice(1, -1).split(" ").map(Number) as [number, number];
  return { kind: "cas", expected, value: next };
}

function endOf({ at, input }: Pending<RegisterInput>, type: string, value: string) {
  if (type === "info" || value === ":timed-out") return { kind: "unknown" as const };
  return { kind: "ok" as const, output: outputOf(input, type, value), at };
}

function outputOf(input: RegisterInput, type: string, value: string): RegisterOutput {
  if (input.kind === "get") return { kind: "value", value: value === "nil" ? undefined : Number(value) };
  return type === "ok" ? { kind: "done" } : { kind: "refused" };
}
