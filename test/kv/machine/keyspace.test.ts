import type { StoredKeyValue } from "@quorate/protocol";
import fc from "fast-check";
import { describe, expect, it } from "vitest";
// The package does not export this class.
import { Keyspace } from "../../../packages/kv/src/machine/mvcc/keyspace.ts";
import { checkKeyspace } from "./harness/consistency.ts";

function pairOf(key: string, length: number, mark: number, session?: number): StoredKeyValue {
  const value = new Uint8Array(length).fill(mark);
  const pair = {
    key,
    value,
    format: "text",
    createRevision: 1,
    modRevision: mark + 1,
    version: 2 ** 40,
  } as const;
  return session === undefined ? pair : { ...pair, session };
}

type Step =
  | { readonly kind: "set"; readonly key: string; readonly length: number; readonly session?: number }
  | { readonly kind: "delete"; readonly key: string }
  | { readonly kind: "clone" };

const keys = fc.constantFrom("a", "b", "c\u0000", "\u00ff", "dd", "e".repeat(40));
const lengths = fc.oneof(
  { arbitrary: fc.integer({ min: 0, max: 300 }), weight: 20 },
  { arbitrary: fc.constantFrom(5_000, 131_000, 200_000, 1_572_864), weight: 1 },
);
const step: fc.Arbitrary<Step> = fc.oneof(
  {
    arbitrary: fc.record(
      { kind: fc.constant("set" as const), key: keys, length: lengths, session: fc.integer({ min: 1 }) },
      { requiredKeys: ["kind", "key", "length"] },
    ),
    weight: 8,
  },
  { arbitrary: fc.record({ kind: fc.constant("delete" as const), key: keys }), weight: 2 },
  { arbitrary: fc.constant({ kind: "clone" as const }), weight: 1 },
);

/** The number selects the original or one of its clones. */
const steps = fc.array(fc.tuple(step, fc.nat()), { minLength: 20, maxLength: 200 });

/** Converts the value to a string, because the test runner takes seconds to compare large arrays. */
function shown(pair: StoredKeyValue | undefined): unknown {
  return pair && { ...pair, value: Buffer.from(pair.value).toString("latin1") };
}

function expectSame(map: Keyspace, model: ReadonlyMap<string, StoredKeyValue>): void {
  checkKeyspace(map);
  const sorted = [...model.values()].sort((a, b) => (a.key < b.key ? -1 : 1));
  expect([...map.pairs()].map(shown)).toEqual(sorted.map(shown));
  expect([...map.pairsBackwards()].map(shown)).toEqual(sorted.toReversed().map(shown));
  for (const key of ["a", "b", "none"]) {
    const from = sorted.filter((pair) => pair.key >= key && pair.key < "dd").map((pair) => pair.key);
    expect(map.count({ from: key, to: "dd" })).toBe(from.length);
    expect(map.count({ from: key, to: "" })).toBe(sorted.filter((pair) => pair.key >= key).length);
    expect(shown(map.get(key))).toEqual(shown(model.get(key)));
    expect(map.modRevisionOf(key)).toBe(model.get(key)?.modRevision ?? 0);
  }
}

describe("the keyspace", () => {
  it("matches a Map, with independent clones", () => {
    fc.assert(
      fc.property(steps, (taken) => {
        const maps = [{ map: new Keyspace(), model: new Map<string, StoredKeyValue>() }];
        for (const [at, [one, which]] of taken.entries()) {
          const { map, model } = maps[which % maps.length]!;
          if (one.kind === "clone") {
            if (maps.length < 4) maps.push({ map: map.clone(), model: new Map(model) });
          } else if (one.kind === "delete") expect(map.delete(one.key)).toBe(model.delete(one.key));
          else {
            const pair = pairOf(one.key, one.length, at % 256, one.session);
            map.set(one.key, pair);
            model.set(one.key, pair);
          }
        }
        for (const { map, model } of maps) expectSame(map, model);
      }),
      { numRuns: 60 },
    );
  });

  it("keeps garbage near a quarter of the live data during inserts, overwrites and deletes", () => {
    const map = new Keyspace();
    const bound = (): number => map.memory.live * 1.25 + 300_000;
    let most = 0;
    for (let n = 0; n < 60_000; n += 1) {
      const at = (n * 7_919) % 5_000;
      const key = `key/${at}`;
      if (n < 50_000 || at % 10 === 0) map.set(key, pairOf(key, 100 + ((n * 31) % 200), n % 256));
      else map.delete(key);
      if (map.memory.held > bound()) expect.fail(`${map.memory.held} bytes for ${map.memory.live}`);
      most = Math.max(most, map.memory.held);
    }
    expect(most).toBeGreaterThan(1_000_000);
    expect(map.memory.held).toBeLessThan(most / 2);
    checkKeyspace(map);
    for (const { key } of [...map.pairs()]) map.delete(key);
    expect(map.size).toBe(0);
    expect(map.memory.held).toBeLessThan(bound());
  });

  it("frees a clone's slabs while draining it, without affecting the original", () => {
    const map = new Keyspace();
    const all: StoredKeyValue[] = [];
    for (let n = 0; n < 20_000; n += 1) all.push(pairOf(`key/${String(n).padStart(5, "0")}`, 300, n % 256));
    for (const pair of all) map.set(pair.key, pair);
    const view = map.clone();
    const { live, held } = view.memory;
    let taken = 0;
    for (const pair of view.drain()) {
      expect(pair.key).toBe(all[taken]?.key);
      if (taken === 10_000) {
        expect(shown(pair)).toEqual(shown(all[taken]));
        expect(view.memory.live).toBeLessThan(0.51 * live);
        expect(view.memory.held).toBeLessThan(0.6 * held);
      }
      taken += 1;
    }
    expect(taken).toBe(all.length);
    expect(view.memory).toEqual({ live: 0, held: 0 });
    expect(map.memory).toEqual({ live, held });
    checkKeyspace(map);
  });

  it("returns values that later writes do not change", () => {
    const map = new Keyspace();
    for (let n = 0; n < 50; n += 1) map.set(`k${n}`, pairOf(`k${n}`, 100, n));
    const given = map.get("k7")!;
    for (let n = 0; n < 5_000; n += 1) map.set(`k${n % 50}`, pairOf(`k${n % 50}`, 100, 99));
    expect(given).toEqual(pairOf("k7", 100, 7));
  });
});
