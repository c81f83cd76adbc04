/**
 * Pairs each return in a log with its client's open call. A call without a return has an unknown outcome. The
 * line number is the time.
 */
import type { Operation, OperationEnd } from "@quorate/sim";

/** A call that ends now, at line `at`. */
export interface Pending<I> {
  readonly input: I;
  readonly at: number;
}

export type LogLine<I, O> =
  | { readonly kind: "call"; readonly client: string; readonly input: I }
  | { readonly kind: "end"; readonly client: string; readonly end: (call: Pending<I>) => OperationEnd<O> };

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
