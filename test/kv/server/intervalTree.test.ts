import { type KeyRange, prefixRange } from "@quorate/protocol";
import fc from "fast-check";
import { expect, it } from "vitest";
import { IntervalTree } from "../../../packages/kv/src/server/watches/watchIndex.ts";

it("an interval tree finds the same ranges as a linear scan", () => {
  const bound = fc.string({ unit: fc.constantFrom("a", "b", "c"), maxLength: 3 });
  const ranges = fc.array(fc.tuple(bound, bound, fc.boolean()), { maxLength: 40 });
  fc.assert(
    fc.property(ranges, fc.array(bound, { minLength: 1, maxLength: 8 }), (all, keys) => {
      const tree = new IntervalTree<number>();
      const kept = new Map<number, KeyRange>();
      for (const [at, [from, to, goes]] of all.entries()) {
        tree.add({ from, to }, at);
        kept.set(at, { from, to });
        const leaver = [...kept.keys()][at % kept.size];
        if (!goes || leaver === undefined) continue;
        tree.remove(kept.get(leaver) as KeyRange, leaver);
        kept.delete(leaver);
      }
      for (const key of keys) {
        const found: number[] = [];
        tree.visit(key, (item) => found.push(item));
        const expected = [...kept].filter(([, { from, to }]) => key >= from && (to === "" || key < to));
        expect(found.sort((a, b) => a - b)).toEqual(expected.map(([item]) => item));
      }
    }),
    { numRuns: 1_000 },
  );
});

it.each([
  ["ascending", (at: number) => at],
  ["descending", (at: number) => 9_999 - at],
  ["converging", (at: number) => (at % 2 === 0 ? at : 9_999 - at)],
])("an interval tree stays shallow if ranges are added and removed in %s order", (_, numberAt) => {
  const tree = new IntervalTree<number>();
  const rangeOf = (at: number) => prefixRange(String(numberAt(at)).padStart(4, "0"));
  for (let at = 0; at < 4_000; at += 1) tree.add(rangeOf(at), at);
  for (let at = 0; at < 4_000; at += 3) tree.remove(rangeOf(at), at);
  let deepest = 0;
  for (let at = 0; at < 4_000; at += 1) {
    const { from, to } = rangeOf(at);
    let reads = 0;
    const counted = Object.defineProperty({ from, to }, "from", { get: () => ++reads && from });
    tree.remove(counted, -1);
    deepest = Math.max(deepest, reads / 2);
  }
  // An AVL tree of 2,666 nodes has at most 16 levels.
  expect(deepest).toBeLessThanOrEqual(16);
});
