/** The work of a node must not depend on which keys or ids a caller chooses. */

import {
  type Command,
  isInRange,
  type Transaction,
  type TransactionOp,
  writesKeyTwice,
} from "@quorate/protocol";
import { virtualCluster } from "@quorate/sim";
import { requestFrames } from "@quorate/transport/links";
import fc from "fast-check";
import { expect, it, vi } from "vitest";
import { runTransaction } from "../../../packages/kv/src/machine/keys/transaction.ts";
import { createContext, createStore, finish } from "../../../packages/kv/src/machine/state/store.ts";
import { IntervalTree } from "../../../packages/kv/src/server/watches/watchIndex.ts";
import { callNode } from "../../etcd/virtual.ts";
import { settle } from "../../transport/harness.ts";
import { Fixture, inSession } from "../access/fixture.ts";
import { createLog, recordsAfter, restoredCopy } from "./harness/log.ts";

const times = <Item>(length: number, make: (at: number) => Item) =>
  Array.from({ length }, (_, at) => make(at));
const put = (key: string) => ({ kind: "put", key, value: Uint8Array.of(), format: "bytes" }) as const;
const deleteRange = (from: string, to: string) => ({ kind: "deleteRange", range: { from, to } }) as const;

function transaction(onSuccess: TransactionOp[], onFailure: TransactionOp[] = []): Transaction {
  return { kind: "transaction", compares: [], onSuccess, onFailure };
}

/** Returns a key that counts how often it is an operand of `<`, `>`, `<=` or `>=`. */
function counted(key: string, count: { operands: number }): string {
  return Object.assign(Object(key), { valueOf: () => ++count.operands && key });
}

it("finds the same conflicting writes as running every path through a transaction", () => {
  const key = fc.constantFrom("a", "a\0", "b", "c", "d", "\xff");
  const { nested } = fc.letrec<{ nested: Transaction; op: TransactionOp }>((tie) => ({
    nested: fc
      .tuple(fc.array(tie("op"), { maxLength: 3 }), fc.array(tie("op"), { maxLength: 2 }))
      .map((branches) => transaction(...branches)),
    op: fc.oneof(
      { maxDepth: 2 },
      key.map(put),
      key.map((key) => ({ kind: "delete", key }) as const),
      fc.tuple(key, fc.oneof(key, fc.constant(""))).map((bounds) => deleteRange(...bounds)),
      tie("nested"),
    ),
  }));
  const pathsOf = (op: TransactionOp): TransactionOp[][] =>
    op.kind !== "transaction"
      ? [[op]]
      : [op.onSuccess, op.onFailure].flatMap((ops) =>
          ops.reduce<TransactionOp[][]>(
            (paths, each) => paths.flatMap((path) => pathsOf(each).map((rest) => [...path, ...rest])),
            [[]],
          ),
        );
  const writes = (op: TransactionOp, key: string) =>
    op.kind === "deleteRange" ? isInRange(key, op.range) : "key" in op && op.key === key;
  fc.assert(
    fc.property(nested, (given) => {
      const expected = pathsOf(given).some((path) =>
        path.some((a) => a.kind === "put" && path.filter((b) => writes(b, a.key)).length > 1),
      );
      expect(writesKeyTwice(given)).toBe(expected);
    }),
    { numRuns: 1_000 },
  );
});

it("does not compare every put of a transaction with every range delete", () => {
  const count = { operands: 0 };
  const deletes = times(128, (at) => deleteRange(counted(`b${at}`, count), "c"));
  const puts = times(128, (at) => put(`a${at}`));
  expect(writesKeyTwice(transaction([transaction(puts), transaction(deletes)]))).toBe(false);
  const sequential = puts.map((op) => ({ ...op, sequential: true }) as const);
  const entry = { index: 1, term: 1, kind: "command", data: Uint8Array.of() };
  const result = finish(
    runTransaction(
      createContext(createStore(), entry, undefined),
      transaction([transaction(sequential), transaction(deletes)]),
    ),
  );
  expect(result.kind).toBe("transacted");
  expect(count.operands).toBeLessThan(128 * 40);
});

it("counts the length of the keys that a transaction has written towards each later list", () => {
  const list = {
    kind: "list",
    range: { from: "b", to: "c" },
    limit: 1,
    reverse: false,
    keysOnly: true,
  } as const;
  const run = (length: number) => {
    const puts = times(128, (at) => put(String(at).padStart(length, "a")));
    return createLog().run(transaction([transaction(puts), transaction(times(128, () => list))])).kind;
  };
  expect([run(100), run(4_000)]).toEqual(["transacted", "tooLarge"]);
});

it("finds the previous change of a key without scanning its revision", () => {
  const log = createLog();
  const write = transaction(
    times(3, (part) => transaction(times(128, (at) => put(`${(at * 37) % 128}/${part}`)))),
  );
  log.run(write);
  using reads = vi.spyOn(DataView.prototype, "getInt32");
  log.run(write);
  expect(reads.mock.calls.length).toBeLessThan(384 * 20);
  for (const { history } of [log.state, restoredCopy(log.state)]) {
    const [first] = recordsAfter(history, 0);
    expect(new Set(first?.changes.map(({ after }) => after?.version))).toEqual(new Set([1]));
  }
});

it("uses no integer that a caller chose as the key of a Map", async () => {
  const id = 123_456_789;
  using set = vi.spyOn(Map.prototype, "set");
  const fixture = new Fixture();
  fixture.node.startTerm(2, true);
  await settle();
  const bodies = [
    { kind: "watch", range: { from: "a", to: "b" }, from: 1, filter: "all", previous: false },
    { kind: "awaitLease", name: "a", changed: 0 },
    { kind: "keepAlive", session: id },
    { kind: "renewAll", sessions: [id], versions: [0] },
  ] as const;
  const wire = fixture.connect("peer");
  for (const frame of requestFrames(bodies.map((body, at) => ({ id: id + at, timeoutMs: 1_000, body })))) {
    wire.raw(frame);
  }
  await settle();
  wire.hangUp();
  await virtualCluster({}, async (world) => {
    await callNode(world, "n1", "Watch", { create_request: { key: "k", watch_id: BigInt(id) } });
  });
  const keys = set.mock.calls.map(([key]) => key);
  expect(keys).toContain(`#${id + 3}`);
  expect(
    keys.filter((key) => ["number", "bigint"].includes(typeof key) && key >= id && key < id + 4),
  ).toEqual([]);
});

it("wakes only the requests that wait for a prefix of a changed lease, and then forgets the prefixes", async () => {
  const fixture = new Fixture();
  const wire = fixture.connect("admin");
  const changed = fixture.node.status().appliedIndex;
  using removed = vi.spyOn(IntervalTree.prototype, "remove");
  const ids = ["", "a", "ab", "abc", "b"].map((prefix) =>
    wire.request({ kind: "awaitLeases", prefix, changed }),
  );
  await settle();
  const acquire = {
    names: ["ab"],
    holder: "",
    data: Uint8Array.of(),
    format: "bytes",
    priority: 0,
    lockDelayMs: 0,
  };
  fixture.commit(
    { kind: "acquireLease", ...acquire, wait: false, requestHandover: false } as Command,
    inSession(fixture.session),
  );
  await settle();
  expect(ids.map((id) => wire.of(id).length)).toEqual([1, 1, 1, 0, 0]);
  wire.hangUp();
  await settle();
  expect(new Set(removed.mock.calls.map(([, prefix]) => prefix)).size).toBe(5);
});
