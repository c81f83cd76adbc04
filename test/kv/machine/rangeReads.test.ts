import {
  finish,
  hashState,
  type RangeRead,
  readOnlyTransaction,
  readRange,
  revisionStatus,
  type StoreState,
} from "@quorate/kv/machine";
import { type Compare, singleKeyRange, type Transaction, type TransactionOp } from "@quorate/protocol";
import { describe, expect, it, vi } from "vitest";
import { createLog, type Log, put, read, recordsAfter, remove, restoredCopy } from "./harness/log.ts";

const list = {
  kind: "list",
  range: { from: "", to: "" },
  limit: 1,
  reverse: false,
  keysOnly: false,
} as const;
const counting = { range: { from: "k2", to: "k7" }, limit: 0, count: true };
const txn = (...onSuccess: TransactionOp[]): Transaction => ({
  kind: "transaction",
  compares: [],
  onSuccess,
  onFailure: [],
});

function withKeys(count: number, prefix = "k"): Log {
  const log = createLog();
  for (let n = 0; n < count; n += 1) log.run(put(`${prefix}${n}`, "v"));
  return log;
}

/** Counts the changes and the pairs that `run` examines, plus one. */
function workOf({ history, pairs }: StoreState, run: (state: Partial<StoreState>) => void): number {
  let work = 1;
  const pages = new Proxy(history.pages, {
    get(target, name) {
      work += 1;
      return Reflect.get(target, name);
    },
  });
  const records = pairs.records.bind(pairs);
  const scans = vi.spyOn(pairs, "records").mockImplementation(function* (...range) {
    for (const record of records(...range)) {
      work += 1;
      yield record;
    }
  });
  run({ history: { ...history, pages } });
  scans.mockRestore();
  return work;
}

describe("historical reads", () => {
  it("need less than twice the work in a store with 16 times the keys and history", () => {
    const [small = [], large = []] = [512, 8_192].map((size) => {
      const log = withKeys(size);
      log.run(remove("k0"));
      const queries = [counting, { ...counting, revision: 5 }, { range: singleKeyRange("k0"), revision: 5 }];
      for (let n = 0; n < 5; n += 1) read(log.state, { ...counting, revision: 5 });
      return queries.map((query) =>
        workOf(log.state, (counted) =>
          read({ ...log.state, ...counted }, query, () => expect.unreachable("a second step")),
        ),
      );
    });
    for (const [at, work] of large.entries()) expect(work).toBeLessThan(2 * (small[at] ?? 0));
  });

  it("list a page without examining the rest of the prefix, or the later writes of other keys", () => {
    const range = { from: "a", to: "b" };
    const [small = [], large = []] = [256, 4_096].map((size) => {
      const log = createLog();
      for (const prefix of ["a", "a", "z"]) {
        for (let n = 0; n < size; n += 1) log.run(put(`${prefix}${10_000 + n}`, "v"));
      }
      const queries: Partial<RangeRead>[] = [
        { range, limit: 10, revision: 2 * size },
        // Every key of the prefix has changed since this revision.
        { range, limit: 10, revision: size },
        { range, limit: 10, revision: size, reverse: true },
        // The read of `cache.waitFor()`.
        { range, limit: 1, sortBy: "modRevision", reverse: true, minModRevision: 2 * size - 1 },
      ];
      return queries.map((query) => {
        for (let n = 0; n < 8; n += 1) expect(read(log.state, query).more).toBe(true);
        return workOf(log.state, (counted) =>
          finish(readRange({ ...log.state, ...counted }, { ...list, ...query })),
        );
      });
    });
    for (const [at, work] of large.entries()) expect(work).toBeLessThan(2 * (small[at] ?? 0));
  });

  it("are correct while the index is built, the store changes and the history is compacted", () => {
    const log = createLog();
    log.run({ kind: "setLimits", limits: { historyRevisions: 1_500 } });
    const states = [new Map<string, number>()];
    let seed = 1;
    const random = (below: number): number => {
      seed = (seed * 48_271) % 2_147_483_647;
      return seed % below;
    };
    const anyKey = (): string => `k${random(1 + random(150))}`;
    const write = (): void => {
      const next = new Map(states.at(-1));
      const key = anyKey();
      const isDelete = random(2) === 0 && next.delete(key);
      log.run(isDelete ? remove(key) : put(key, "v"));
      states.push(isDelete ? next : next.set(key, states.length));
    };
    const check = (state: StoreState): void => {
      for (let n = 0; n < 300; n += 1) {
        const revision = state.revision - random(1_400);
        const key = anyKey();
        const keys = [...(states[revision]?.keys() ?? [])].filter((each) => each >= key && each < "k7");
        const { pairs } = read(state, { range: singleKeyRange(key), revision }, write);
        expect(pairs[0]?.modRevision).toBe(states[revision]?.get(key));
        expect(read(state, { ...counting, range: { from: key, to: "k7" }, revision }, write).count).toBe(
          keys.length,
        );
        const page = { range: { from: key, to: "k7" }, revision, limit: 3, reverse: n % 2 === 0 };
        const firstOf = (sorted: string[]) => (page.reverse ? sorted.toReversed() : sorted).slice(0, 3);
        const listed = (query: Partial<RangeRead>) => read(state, query, write).pairs.map((pair) => pair.key);
        expect(listed(page)).toEqual(firstOf(keys.toSorted()));
        const newest = Math.max(revision, state.revision - random(20));
        const minModRevision = newest - random(40);
        const recent = [...(states[newest] ?? [])]
          .filter(([each, modRevision]) => each >= key && each < "k7" && modRevision >= minModRevision)
          .sort((a, b) => a[1] - b[1]);
        expect(listed({ ...page, revision: newest, sortBy: "modRevision", minModRevision })).toEqual(
          firstOf(recent.map(([each]) => each)),
        );
        write();
      }
    };
    while (states.length < 2_000) write();
    check(log.state);
    check(restoredCopy(log.state));
  });
});

describe("a read in a transaction", () => {
  it("ignores pending writes if it names a revision", () => {
    const log = withKeys(3);
    const reads = [{ revision: 2 }, { revision: 3 }, {}].map((at) => ({ ...list, ...at, count: true }));
    expect(log.run(txn({ kind: "deleteRange", range: list.range }, ...reads))).toMatchObject({
      results: [{ count: 3 }, { count: 2 }, { count: 3 }, { count: 0 }],
    });
  });

  it("is rejected without effect if it examines too much, or if an exact list does not fit", () => {
    const log = withKeys(600, "k".repeat(4_000));
    const compare = { kind: "version", key: "", to: "", operator: ">", number: -1 } as const;
    const ops: TransactionOp[] = [
      { ...list, sortBy: "version" },
      { ...list, revision: 300 },
      { ...txn(), compares: [compare] },
      { ...list, limit: 300, exact: true },
    ];
    for (const op of ops) {
      expect(readOnlyTransaction(log.state, txn(op)).kind).toBe("transacted");
      expect(log.run(txn({ kind: "increment", key: "z", by: 1 }, op, op)).kind).toBe("tooLarge");
    }
    expect(log.state.revision).toBe(600);
  });

  it("counts the visits that release 0.1.0 counts, with or without an index", () => {
    const log = createLog();
    for (let n = 0; n < 1_500; n += 1) {
      const key = `${"abc"[n % 3]}${(n * 7) % 200}`.padEnd(n % 5 === 0 ? 130 : 0, "x");
      log.run(n % 11 === 0 ? remove(key) : put(key, "v".repeat(n % 300)));
    }
    const queries: Partial<RangeRead>[] = [
      { revision: 700 },
      { revision: 700, reverse: true },
      { revision: 700, sortBy: "value" },
      { sortBy: "modRevision", minModRevision: log.state.revision - 5 },
    ];
    const visitsOf = (query: Partial<RangeRead>): number => {
      const meter = { visits: 0 };
      finish(readRange(log.state, { ...list, range: { from: "b", to: "c" }, limit: 5, ...query }, meter));
      return meter.visits;
    };
    for (let n = 0; n < 4; n += 1) expect(queries.map(visitsOf)).toEqual([1013, 1007, 1774, 256]);
  });

  it("counts a key 16 times if its value is compared with a number, and once otherwise", () => {
    const log = createLog();
    const value = Buffer.from("2.2250738585072011e-308");
    for (let n = 0; n < 512; n += 1) log.run(put(`k${n}`, value));
    const bytes = { kind: "value", key: "", to: "", operator: "=", value } as const;
    const number = { ...bytes, format: "json" } as const;
    const run = (count: number, compare: Compare) =>
      log.run({ ...txn(), compares: Array(count).fill(compare) });
    expect(run(128, bytes)).toMatchObject({ succeeded: true });
    expect(run(8, number)).toMatchObject({ succeeded: true });
    expect(run(9, number).kind).toBe("tooLarge");
  });
});

it("compaction keeps reads at its revision and the changes of that revision, also in a snapshot", () => {
  const log = withKeys(5);
  expect(log.run({ kind: "compact", revision: 6 })).toMatchObject({ reason: "futureRevision" });
  expect(log.run({ kind: "compact", revision: 3 })).toEqual({ kind: "done", revision: 5 });
  expect(log.run({ kind: "compact", revision: 3 })).toMatchObject({ reason: "compacted" });
  expect(log.run(txn({ ...list, revision: 2 }))).toEqual({
    kind: "rejected",
    reason: "compacted",
    bound: 3,
  });
  for (const state of [log.state, restoredCopy(log.state)]) {
    expect([2, 3].map((revision) => revisionStatus(state, revision).kind)).toEqual(["compacted", "kept"]);
    expect([...recordsAfter(state.history, 0)].map(({ revision }) => revision)).toEqual([3, 4, 5]);
  }
});

it("publishing an etcd URL starts a new store at revision 1, and compacts nothing", () => {
  const log = createLog();
  for (const node of ["a", "b"]) log.run({ kind: "publishEtcdUrl", node, url: `http://${node}` });
  const before = hashState(log.state);
  log.run({ kind: "publishEtcdUrl", node: "a", url: "" });
  expect(hashState(log.state)).not.toBe(before);
  const { revision, history, etcdUrls } = restoredCopy(log.state);
  expect([revision, history.oldestRevision, [...etcdUrls]]).toEqual([1, 0, [["b", "http://b"]]]);
});
