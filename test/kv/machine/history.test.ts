import {
  applyEntry,
  createStore,
  hashState,
  pairOf,
  restoreContent,
  revisionStatus,
  type StoreState,
  viewOf,
  writeContent,
} from "@quorate/kv/machine";
import {
  encodeProposal,
  type KeyRange,
  type Proposal,
  type StoredKeyValue,
  singleKeyRange,
} from "@quorate/protocol";
import fc from "fast-check";
import { describe, expect, it } from "vitest";
import { hasFixedSeeds } from "../../harness/settings.ts";
import { longHistories } from "./harness/histories.ts";
import { createLog, put, read, recordsAfter, remove, restoredCopy } from "./harness/log.ts";
import { StoreModel } from "./harness/storeModel.ts";

const ranges: readonly KeyRange[] = [
  { from: "", to: "" },
  { from: "a", to: "b" },
  { from: "a\0", to: "" },
  { from: "b", to: "b\0" },
];

function expectHistory(state: StoreState, model: StoreModel): void {
  expect(state.history.oldestRevision).toBe(model.oldestRevision);
  for (let revision = 0; revision <= model.revision + 1; revision += 1) {
    const kind =
      revision > model.revision ? "future" : revision < model.oldestRevision ? "compacted" : "kept";
    expect(revisionStatus(state, revision).kind).toBe(kind);
    if (kind === "kept") expectRevision(state, model, revision);
  }
}

function getPairAt(state: StoreState, key: string, revision: number): StoredKeyValue | undefined {
  return read(state, { range: singleKeyRange(key), revision }).pairs[0];
}

function expectRevision(state: StoreState, model: StoreModel, revision: number): void {
  for (const key of ["a", "b", "a\0", "\u00ff"]) {
    expect(getPairAt(state, key, revision)).toEqual(model.states[revision]?.get(key));
  }
  for (const range of ranges) {
    const all = model.list(revision, range);
    expect(read(state, { range, revision, limit: 3 })).toEqual({
      pairs: all.slice(0, 3),
      more: all.length > 3,
    });
    const reversed = read(state, { range, revision, limit: 2, reverse: true });
    expect(reversed.pairs).toEqual(all.reverse().slice(0, 2));
    expect(read(state, { range, revision, limit: 0, count: true }).count).toBe(all.length);
  }
}

describe("the history", () => {
  it("reads every retained revision and classifies the others, before and after a restore", () => {
    let cut = 0;
    fc.assert(
      fc.property(
        longHistories,
        fc.integer({ min: 1, max: 12 }),
        ({ proposals, entries }, historyRevisions) => {
          const state = createStore();
          const model = new StoreModel();
          const limit: Proposal = {
            origin: { kind: "anonymous" },
            command: { kind: "setLimits", limits: { historyRevisions } },
          };
          const limiting = { index: 0, term: 1, kind: "command", data: encodeProposal(limit) };
          applyEntry(state, limiting);
          model.apply(limiting, limit);
          for (const [at, entry] of entries.entries()) {
            applyEntry(state, entry);
            model.apply(entry, proposals[at] as Proposal);
          }
          expectHistory(state, model);
          const restoration = restoreContent();
          for (const chunk of writeContent(viewOf(state), 30)) restoration.add(chunk);
          const restored = restoration.finish();
          expect(hashState(restored)).toBe(hashState(state));
          expect([restored.bytes, restored.digest, restored.history.bytes]).toEqual([
            state.bytes,
            state.digest,
            state.history.bytes,
          ]);
          expectHistory(restored, model);
          if (model.oldestRevision > 0) cut += 1;
        },
      ),
      { numRuns: 150 },
    );
    if (!hasFixedSeeds) return;
    expect(cut).toBeGreaterThan(30);
  });

  it("replays from the oldest revision to the current state", () => {
    fc.assert(
      fc.property(longHistories, ({ proposals, entries }) => {
        const state = createStore();
        const model = new StoreModel();
        for (const [at, entry] of entries.entries()) {
          applyEntry(state, entry);
          model.apply(entry, proposals[at] as Proposal);
        }
        const { oldestRevision } = state.history;
        const pairs = new Map<string, StoredKeyValue>(model.states[oldestRevision]);
        let last = oldestRevision;
        for (const { revision, changes } of recordsAfter(state.history, oldestRevision)) {
          expect(revision).toBe(last + 1);
          last = revision;
          for (const { key, before, after } of changes) {
            expect(pairs.get(key)).toEqual(before && pairOf(before));
            if (after === undefined) pairs.delete(key);
            else pairs.set(key, after);
          }
          expect(pairs).toEqual(model.states[revision]);
        }
        expect(last).toBe(model.revision);
      }),
      { numRuns: 100 },
    );
  });

  it("is compacted to its byte limit, keeps the newest revision and frees the rest", () => {
    const log = createLog();
    log.run({ kind: "setLimits", limits: { historyBytes: 10_000 } });
    for (let n = 0; n < 2_000; n += 1) log.run(put("k", new Uint8Array(900)));
    const { history } = log.state;
    expect(history.bytes).toBeLessThanOrEqual(10_000);
    expect(history.size).toBe(10);
    expect(history.oldestRevision).toBe(1_990);
    expect(
      history.pages.flatMap(({ changes }) => changes).filter((change) => change !== undefined),
    ).toHaveLength(10);
    log.run(put("k", new Uint8Array(1_000_000)));
    log.run(remove("k"));
    expect([history.size, history.oldestRevision]).toEqual([1, 2_001]);
    expect(getPairAt(log.state, "k", 2_001)?.value.length).toBe(1_000_000);
  });

  it("shares its records with the keyspace, before and after a restore", () => {
    const log = createLog();
    for (const value of ["1", "2"]) log.run(put("k", value));
    for (const { history, pairs } of [log.state, restoredCopy(log.state)]) {
      const [first, second] = history.pages.flatMap(({ changes }) => changes);
      expect(first?.after).toBe(second?.before);
      expect(second?.after).toBe(pairs.record("k"));
    }
  });

  it("of a view is unaffected by later writes and compaction", () => {
    const log = createLog();
    for (let n = 1; n <= 2_500; n += 1) log.run(put(`k${n % 5}`, `v${n}`));
    const view = viewOf(log.state);
    const digest = hashState(view);
    log.run({ kind: "setLimits", limits: { historyRevisions: 3 } });
    for (let n = 1; n <= 2_500; n += 1) log.run(put(`k${n % 5}`, `w${n}`));
    expect(hashState(view)).toBe(digest);
    expect(getPairAt(view, "k0", 5)?.version).toBe(1);
    expect(view.history.size).toBe(2_500);
  });

  it("returns the correct values in both forks of a state", () => {
    const log = createLog();
    for (let n = 1; n <= 20; n += 1) log.run(put(`k${n % 5}`, `v${n}`));
    const other = viewOf(log.state);
    const text = (state: StoreState): string[] =>
      [...recordsAfter(state.history, 0)].flatMap(({ changes }) =>
        changes.map(({ key, after }) => `${key}=${after && Buffer.from(after.value).toString()}`),
      );
    const before = text(log.state);
    for (const [state, mark] of [
      [log.state, "w"],
      [other, "x"],
      [log.state, "y"],
    ] as const) {
      for (let n = 1; n <= 3; n += 1) {
        const command = mark === "x" ? put(`k${4 - n}`, `x${n}`) : put(`k${n}`, `${mark}${n}`);
        const data = encodeProposal({ origin: { kind: "anonymous" }, command });
        applyEntry(state, { index: 100, term: 1, kind: "command", data });
      }
    }
    const mine = ["w", "y"].flatMap((mark) => [1, 2, 3].map((n) => `k${n}=${mark}${n}`));
    expect(text(log.state)).toEqual([...before, ...mine]);
    expect(text(other)).toEqual([...before, ...[1, 2, 3].map((n) => `k${4 - n}=x${n}`)]);
  });
});

it("a revision that spans several history pages is compacted as a whole", () => {
  const { state, run } = createLog();
  for (let n = 0; n < 2_500; n += 1) run(put(`k${n}`, ""));
  const all = { kind: "deleteRange", range: { from: "", to: "" } } as const;
  run({ kind: "transaction", compares: [], onSuccess: [all], onFailure: [] });
  run({ kind: "setLimits", limits: { historyBytes: 4_096 } });
  for (const { history } of [state, restoredCopy(state)]) {
    expect([...recordsAfter(history, 0)].map(({ changes }) => changes.length)).toEqual([2_500]);
  }
  run(put("k", ""));
  expect(state.history).toMatchObject({ size: 1, bytes: 65, oldestRevision: 2_501 });
});

describe("a key with more changes than fit in one history page", () => {
  it("has the correct value at every revision, including page boundaries", () => {
    const { state, run } = createLog();
    for (let revision = 1; revision <= 2_100; revision += 1) run(put("a", `${revision}`));
    for (const { revision, changes } of recordsAfter(state.history, 0)) {
      expect(changes.map(({ after }) => after?.modRevision)).toEqual([revision]);
    }
  });
});

it.for([
  { limits: {}, MiB: [8, 16] },
  { limits: { quotaBytes: 2 ** 28 }, MiB: [32, 32] },
  { limits: { historyBytes: 2 ** 20 }, MiB: [1, 1] },
])("with the limits $limits, holds $MiB MiB at cluster versions 1 and 2", ({ limits, MiB }) => {
  const log = createLog();
  log.run({ kind: "setLimits", limits: { historyRevisions: 50, ...limits } });
  const before = log.state.limits.historyBytes;
  log.run({ kind: "raiseVersion", leaderTerm: 1, version: 2, release: "0.2.0" });
  log.run({ kind: "setLimits", limits: { historyRevisions: 60 } });
  expect([before, log.state.limits.historyBytes].map((bytes) => bytes / 2 ** 20)).toEqual(MiB);
});
