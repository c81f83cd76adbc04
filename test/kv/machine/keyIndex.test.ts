import type { StoredKeyValue } from "@quorate/protocol";
import fc from "fast-check";
import { describe, expect, it } from "vitest";
// The package does not export these internals.
import type { KeyCursor } from "../../../packages/kv/src/machine/mvcc/keyIndex.ts";
import { KeyIndex } from "../../../packages/kv/src/machine/mvcc/keyIndex.ts";
import { modRevisionAt, packedKeyAt } from "../../../packages/kv/src/machine/mvcc/packedPair.ts";
import { SlabAllocator } from "../../../packages/kv/src/machine/mvcc/slabs.ts";
import { checkIndex } from "./harness/consistency.ts";

/** The mark identifies a value independently of its address. */
type Entry = readonly [key: string, mark: number];

const noBytes = new Uint8Array(0);

function pairOf(key: string, mark: number): StoredKeyValue {
  return { key, value: noBytes, format: "bytes", createRevision: 1, modRevision: mark, version: 1 };
}

function inOrder(entries: Iterable<Entry>): Entry[] {
  return [...entries].sort(([a], [b]) => (a < b ? -1 : 1));
}

/** An index, its slabs, and a reference map. */
class IndexFixture {
  readonly slabs: SlabAllocator;
  readonly index: KeyIndex;
  readonly model: Map<string, number>;

  constructor(slabs: SlabAllocator, index: KeyIndex, model: Map<string, number>) {
    this.slabs = slabs;
    this.index = index;
    this.model = model;
  }

  clone(): IndexFixture {
    const slabs = this.slabs.clone();
    return new IndexFixture(slabs, this.index.clone(slabs), new Map(this.model));
  }

  put(key: string, mark: number): void {
    const before = this.index.find(key);
    this.index.put(key, this.slabs.add(pairOf(key, mark)));
    if (before !== undefined) this.slabs.release(before);
    this.model.set(key, mark);
  }

  delete(key: string): void {
    const before = this.index.find(key);
    expect(this.index.delete(key)).toBe(this.model.delete(key));
    if (before !== undefined) this.slabs.release(before);
  }

  /** Moves a pair as slab compaction does. */
  move(key: string): void {
    const before = this.index.find(key);
    if (before === undefined) return;
    this.index.put(key, this.slabs.copy(before));
    this.slabs.release(before);
  }

  append(ends: readonly string[], mark: number): void {
    const last = inOrder(this.model).at(-1)?.[0] ?? "";
    const keys = [...new Set(ends)].sort((a, b) => (a < b ? -1 : 1)).map((end) => last + end);
    this.index.append(keys.map((key) => this.slabs.add(pairOf(key, mark))));
    for (const key of keys) this.model.set(key, mark);
  }

  taken(cursor: KeyCursor): Entry[] {
    const entries: Entry[] = [];
    for (let address = cursor.next(); address !== undefined; address = cursor.next()) {
      const [slab, at] = [this.slabs.slabAt(address), this.slabs.byteAt(address)];
      entries.push([packedKeyAt(slab, at), modRevisionAt(slab, at)]);
    }
    expect(cursor.next()).toBeUndefined();
    return entries;
  }

  expectValid(bounds: Iterable<string>): void {
    const { index, model } = this;
    checkIndex(index);
    expect(index.size).toBe(model.size);
    const entries = inOrder(model);
    expect(this.taken(index.from())).toEqual(entries);
    expect(this.taken(index.before())).toEqual(entries.toReversed());
    for (const bound of bounds) {
      expect(this.taken(index.from(bound))).toEqual(entries.filter(([key]) => key >= bound));
      expect(this.taken(index.before(bound))).toEqual(entries.filter(([key]) => key < bound).toReversed());
      expect(index.find(bound) !== undefined).toBe(model.has(bound));
    }
  }
}

type Step =
  | { readonly kind: "put" | "delete" | "move"; readonly key: string }
  | { readonly kind: "append"; readonly ends: readonly string[] }
  | { readonly kind: "deleteAll"; readonly from: string; readonly to: string }
  | { readonly kind: "clone" };

/** A small alphabet produces duplicates and common prefixes. */
const ends = fc.string({ unit: fc.constantFrom("\u0000", "a", "b", "\u00ff"), minLength: 1, maxLength: 7 });
const keys = fc.oneof(
  ends,
  ends.map((end) => `long/beginning/${end}`),
);
const arbitraries = {
  put: fc.record({ kind: fc.constant("put" as const), key: keys }),
  append: fc.record({
    kind: fc.constant("append" as const),
    ends: fc.array(ends, { maxLength: 30 }),
  }),
  delete: fc.record({ kind: fc.constantFrom("delete" as const, "move" as const), key: keys }),
  deleteAll: fc.record({ kind: fc.constant("deleteAll" as const), from: keys, to: keys }),
  clone: fc.constant({ kind: "clone" as const }),
};
const step: fc.Arbitrary<Step> = fc.oneof(
  { arbitrary: arbitraries.put, weight: 30 },
  { arbitrary: arbitraries.append, weight: 1 },
  { arbitrary: arbitraries.delete, weight: 10 },
  { arbitrary: arbitraries.deleteAll, weight: 1 },
  { arbitrary: arbitraries.clone, weight: 2 },
);

function take(fixture: IndexFixture, one: Exclude<Step, { kind: "clone" }>, mark: number): void {
  if (one.kind === "put") fixture.put(one.key, mark);
  else if (one.kind === "append") fixture.append(one.ends, mark);
  else if (one.kind === "deleteAll") {
    for (const key of fixture.model.keys()) if (key >= one.from && key < one.to) fixture.delete(key);
  } else fixture[one.kind](one.key);
}

/** Small nodes produce deep trees from few keys. */
function withSmallNodes(maxItems: number): IndexFixture {
  const slabs = new SlabAllocator();
  return new IndexFixture(slabs, new KeyIndex(slabs, maxItems), new Map());
}

describe("the key index", () => {
  it("matches a Map in both directions, with independent clones", () => {
    const steps = fc.array(fc.tuple(step, fc.nat()), { minLength: 50, maxLength: 300 });
    fc.assert(
      fc.property(steps, fc.constantFrom(2, 3, 4, 8), fc.array(keys), (taken, maxItems, bounds) => {
        const all = [withSmallNodes(maxItems)];
        for (const [at, [one, which]] of taken.entries()) {
          const fixture = all[which % all.length]!;
          if (one.kind !== "clone") take(fixture, one, at + 1);
          else if (all.length < 4) all.push(fixture.clone());
        }
        for (const fixture of all)
          fixture.expectValid(["", ...bounds, ...[...fixture.model.keys()].slice(0, 20)]);
      }),
      { numRuns: 150 },
    );
  });

  it("handles random inserts, bulk loads and deletes at the production node size", () => {
    const fixture = withSmallNodes(64);
    const keyOf = (n: number): string => `key/${String((n * 7_919) % 10_000).padStart(5, "0")}`;
    for (let n = 0; n < 10_000; n += 1) fixture.put(keyOf(n), 1);
    for (let run = 0; run < 5; run += 1) {
      fixture.append(
        Array.from({ length: 1_000 }, (_, n) => `/${n}`),
        2,
      );
    }
    const view = fixture.clone();
    for (let n = 0; n < 9_990; n += 1) fixture.delete(keyOf(n));
    fixture.expectValid(["key/05000", "key/09999/", "l"]);
    view.expectValid(["key/05000", "key/09999/", "l"]);
    for (const key of [...fixture.model.keys()]) fixture.delete(key);
    fixture.put("a", 3);
    fixture.expectValid(["", "a", "b"]);
  });

  it("rejects appended keys that are not above its last key", () => {
    const fixture = withSmallNodes(4);
    fixture.put("b", 1);
    const address = fixture.slabs.add(pairOf("b", 2));
    expect(() => fixture.index.append([address])).toThrow(
      "Appended keys must be greater than all keys in the index.",
    );
  });
});
