/** Generates command logs with few keys, sessions, sequence numbers and terms, so that commands often interact. */

import type { AppliedEntry } from "@quorate/kv/machine";
import {
  bytesOf,
  type Command,
  type Compare,
  compareOperators,
  encodeProposal,
  type Proposal,
  sessionWindow,
  type TransactionOp,
  transactionProblem,
} from "@quorate/protocol";
import fc from "fast-check";
import { selectionFields, withOptional } from "../../../protocol/storeArbitraries.ts";

export interface History {
  readonly proposals: readonly Proposal[];
  /** The proposals, encoded as entries from index 1. */
  readonly entries: readonly AppliedEntry[];
}

// Revisions are near those that the store reaches.
const key = fc.constantFrom("a", "b", "a\0", "quorate/a", "\u00ff");
const condition = fc.oneof(
  fc.constantFrom({ kind: "none" } as const, { kind: "absent" } as const),
  fc.record({ kind: fc.constant("revision" as const), revision: fc.nat(12) }),
);
const session = fc.integer({ min: 1, max: 4 });
/** As text, these numbers have another order. */
const number = fc
  .constantFrom("0", "-0", "9", "10", "010", "9.5", "1e1", "-2", "-10")
  .map((text) => bytesOf(text));
const value = fc.oneof(number, fc.uint8Array({ maxLength: 3 }));
const range = fc.constantFrom(
  { from: "a", to: "b" },
  { from: "", to: "" },
  { from: "a\0", to: "a" },
  { from: "quorate/", to: "quorate0" },
);
const operator = fc.constantFrom(...compareOperators);
const compare: fc.Arbitrary<Compare> = fc.oneof(
  fc.record({
    kind: fc.constantFrom("version", "createRevision", "modRevision"),
    key,
    operator,
    number: fc.integer({ min: -1, max: 6 }),
  }),
  withOptional(fc.record({ kind: fc.constant("value" as const), key, operator, value }), {
    format: fc.constantFrom("bytes", "text", "json"),
  }),
  fc.record({
    kind: fc.constant("value" as const),
    key,
    operator,
    value: number,
    format: fc.constant("json"),
  }),
);
const previous = { previous: fc.constant(true) };
const list = fc.record({
  kind: fc.constant("list" as const),
  range,
  limit: fc.nat(4),
  reverse: fc.boolean(),
  keysOnly: fc.boolean(),
});
const selection = selectionFields(fc.integer({ min: 1, max: 6 }));
const op: fc.Arbitrary<TransactionOp> = fc.oneof(
  withOptional(
    fc.record({ kind: fc.constant("put" as const), key, value, format: fc.constantFrom("text", "json") }),
    previous,
  ),
  fc.record({ kind: fc.constant("get" as const), key }),
  withOptional(fc.record({ kind: fc.constant("delete" as const), key }), previous),
  withOptional(fc.record({ kind: fc.constant("deleteRange" as const), range }), previous),
  withOptional(list, selection),
  withOptional(list, { sortBy: selection.sortBy, count: selection.count }),
);
const transactionsOf = (each: fc.Arbitrary<TransactionOp>) =>
  fc
    .record({
      kind: fc.constant("transaction" as const),
      compares: fc.array(withOptional(compare, { to: fc.constantFrom("", "b") }), { maxLength: 2 }),
      onSuccess: fc.array(each, { maxLength: 4 }),
      onFailure: fc.array(each, { maxLength: 4 }),
    })
    .filter((made) => transactionProblem(made) === undefined);
const transaction = transactionsOf(fc.oneof({ weight: 8, arbitrary: op }, transactionsOf(op)));
const command: fc.Arbitrary<Command> = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.record({
      kind: fc.constant("put" as const),
      key,
      value,
      format: fc.constant("bytes" as const),
      condition,
    }),
  },
  { weight: 3, arbitrary: fc.record({ kind: fc.constant("delete" as const), key, condition }) },
  { weight: 4, arbitrary: transaction },
  {
    weight: 3,
    arbitrary: fc.record({
      kind: fc.constant("setLimits" as const),
      limits: fc.record({ historyRevisions: fc.integer({ min: 1, max: 5 }) }, { requiredKeys: [] }),
    }),
  },
  {
    weight: 2,
    arbitrary: fc.record({ kind: fc.constant("openSession" as const), ttlMs: fc.constant(5_000) }),
  },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("closeSession" as const), session }) },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant("expireSession" as const),
      session,
      term: fc.integer({ min: 1, max: 3 }),
    }),
  },
);
const origin = fc.oneof(
  fc.constant({ kind: "anonymous" } as const),
  fc.record({
    kind: fc.constant("session" as const),
    session,
    sequence: fc.oneof(
      fc.integer({ min: 1, max: 6 }),
      fc.constantFrom(sessionWindow, sessionWindow + 1, 1_030),
    ),
    ackedBelow: fc.oneof({ weight: 8, arbitrary: fc.integer({ min: 0, max: 4 }) }, fc.constant(8)),
  }),
);
const step = fc.tuple(fc.record({ origin, command }), fc.integer({ min: 0, max: 1 }));

export const histories: fc.Arbitrary<History> = historiesOf({});
/** Most of these have dozens of commands. */
export const longHistories: fc.Arbitrary<History> = historiesOf({ size: "medium" });

/** Opens three sessions first, so that most commands have a live session. */
function historiesOf(size: fc.ArrayConstraints): fc.Arbitrary<History> {
  return fc.array(step, { ...size, maxLength: 60 }).map((steps) => {
    const open: Proposal = { origin: { kind: "anonymous" }, command: { kind: "openSession", ttlMs: 5_000 } };
    const proposals: Proposal[] = [open, open, open, ...steps.map(([proposal]) => proposal)];
    let term = 1;
    const entries = proposals.map((proposal, at): AppliedEntry => {
      if (at % 9 === 8) term += steps[at - 3]?.[1] ?? 0;
      return { index: at + 1, term, kind: "command", data: encodeProposal(proposal) };
    });
    return { proposals, entries };
  });
}
