import { InFlightList, InFlightMap } from "@quorate/base";
import fc from "fast-check";
import { expect, it } from "vitest";

it("InFlightMap behaves like a Map, also after a burst", () => {
  const steps = fc.array(fc.tuple(fc.boolean(), fc.nat(5)), { minLength: 20 });
  fc.assert(
    fc.property(fc.constantFrom(0, 3, 300), steps, (burst, changes) => {
      const actual = new InFlightMap<number, object>();
      const model = new Map<number, object>();
      for (let key = 0; key < burst; key += 1) actual.set(key, {});
      for (const [key] of actual) actual.delete(key);
      for (const [at, [isSet, key]] of changes.entries()) {
        if (isSet) for (const map of [actual, model]) map.set(key, { at });
        else expect(actual.delete(key)).toBe(model.delete(key));
        const [got, expected] = [actual, model].map((map) => [
          map.size,
          map.has(key),
          map.get(key),
          [...map],
          [...map.values()],
        ]);
        expect(got).toEqual(expected);
      }
    }),
    { numRuns: 30 },
  );
});

it("InFlightList keeps its order, and a second removal spares the value that took the place", () => {
  const list = new InFlightList<number[]>();
  const remove = list.add([1]);
  list.add([2]);
  remove();
  list.add([3]);
  remove();
  expect([list.size, ...list]).toEqual([2, [2], [3]]);
});
