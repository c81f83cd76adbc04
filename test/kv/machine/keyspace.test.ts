import { isDeepStrictEqual } from "node:util";
import type { StoredKeyValue } from "@quorate/protocol";
import { describe, expect, it } from "vitest";
// The package does not export these modules.
import { hashOfKey } from "../../../packages/kv/src/machine/mvcc/digest.ts";
import { Keyspace } from "../../../packages/kv/src/machine/mvcc/keyspace.ts";
import { type PairRecord, pairOf, recordOf } from "../../../packages/kv/src/machine/mvcc/pairRecord.ts";

function pair(key: string, value: Uint8Array = new Uint8Array(0)): StoredKeyValue {
  return { key, value, format: "bytes", createRevision: 1, modRevision: 2, version: 2 ** 40 };
}

let seed = 1;
function random(below: number): number {
  seed = (seed * 48_271) % 2_147_483_647;
  return seed % below;
}

/** There are enough different keys for dozens of pages. */
const anyKey = (): string => String.fromCharCode(random(64) * 4, random(64) * 4).slice(0, random(50) ? 2 : 1);

function anyRecord(): PairRecord {
  const value = new Uint8Array([0, 1, 65, 300, 2_048, 2_049][random(20)] ?? 8).fill(random(256));
  const owner = [{ session: 7 }, { session: 2 ** 40, alias: -9n }][random(8)];
  return recordOf({ ...pair(anyKey(), value), modRevision: 1 + random(2 ** 30), ...owner });
}

type Model = Map<string, PairRecord>;

function inRange(model: Model, from: string, to: string): PairRecord[] {
  const keys = [...model.keys()].filter((key) => key >= from && (to === "" || key < to));
  return keys.sort().map((key) => model.get(key)!);
}

function expectSame(keyspace: Keyspace, model: Model): void {
  expect(keyspace.size).toBe(model.size);
  for (let n = 0; n < 12; n += 1) {
    const range = { from: n % 3 ? anyKey() : "", to: n % 4 ? anyKey() : "" };
    const expected = inRange(model, range.from, range.to);
    const matches = (found: readonly PairRecord[]): boolean =>
      found.length === expected.length &&
      found.every((record, at) => isDeepStrictEqual(record, expected[at]));
    expect(matches([...keyspace.records(range)])).toBe(true);
    expect(matches([...keyspace.records(range, true)].reverse())).toBe(true);
    expect(keyspace.count(range)).toBe(expected.length);
    expect(keyspace.record(range.from)).toStrictEqual(model.get(range.from));
  }
}

describe("the keyspace", () => {
  it.each([1_500, undefined])(
    "matches a Map, with independent clones, if it packs above %s keys",
    (limit) => {
      const copies = [{ keyspace: new Keyspace(limit), model: new Map() as Model }];
      for (let round = 0; round < 30; round += 1) {
        const { keyspace, model } = copies[random(copies.length)]!;
        for (let n = random(2_000); n > 0; n -= 1) {
          const record = anyRecord();
          keyspace.set(record);
          model.set(record.key, record);
        }
        copies[round % 4] = { keyspace: keyspace.clone(), model: new Map(model) };
        const oneIn = [1, 3, 40][round % 3]!;
        const gone = inRange(model, anyKey(), round % 5 ? anyKey() : "").filter(() => random(oneIn) === 0);
        for (const { key } of round % 2 ? gone : gone.reverse()) {
          keyspace.delete(key);
          model.delete(key);
        }
        expectSame(keyspace, model);
      }
      for (const { keyspace, model } of copies) expectSame(keyspace, model);
    },
  );

  it.each([0, 1_000, undefined])(
    "loads sorted records and then takes writes, if it packs above %s keys",
    (limit) => {
      const model: Model = new Map(Array.from({ length: 3_000 }, anyRecord).map((one) => [one.key, one]));
      const keyspace = new Keyspace(limit);
      const loading = keyspace.load();
      for (const record of inRange(model, "", "")) {
        const borrowed = Uint8Array.from(pairOf(record).value);
        loading.add({ ...record, value: borrowed });
        borrowed.fill(0);
      }
      loading.end();
      expect([...model.keys()].filter((key) => !keyspace.has(key))).toEqual([]);
      const small = inRange(model, "", "").filter(
        ({ value }, at) => at >= (limit ?? Infinity) && value.length <= 2_048,
      );
      expect([...keyspace.stored()].filter((item) => item instanceof Uint8Array).length).toBe(small.length);
      for (const record of Array.from({ length: 1_000 }, anyRecord)) {
        keyspace.set(record);
        model.set(record.key, record);
      }
      expectSame(keyspace, model);
    },
  );

  it("keeps few records of a large store as objects", () => {
    const keyspace = new Keyspace(1_000);
    const written = new Set<PairRecord>();
    for (let n = 0; n < 40_000; n += 1) {
      const record = recordOf(pair(`k${n < 10_000 ? n : random(10_000)}`, new Uint8Array(100)));
      keyspace.set(record);
      written.add(record);
    }
    expect([...keyspace.records()].filter((record) => written.has(record)).length).toBeLessThan(100);
  });

  it("packs a store that has become large over many writes", () => {
    const keyspace = new Keyspace(20_000);
    const packed = (): number => [...keyspace.stored()].filter((item) => item instanceof Uint8Array).length;
    for (let n = 0; n <= 20_000; n += 1) keyspace.set(recordOf(pair(`k${n}`)));
    for (let n = 1; n <= 3_000; n += 1) {
      keyspace.set(recordOf(pair(`k${random(20_000)}`)));
      if (n === 100) expect(packed()).toBeLessThan(4_500);
    }
    expect(packed()).toBeGreaterThan(19_500);
  });

  it("merges a short page when its neighbour shrinks later", () => {
    const keyspace = new Keyspace(0);
    const keyOf = (n: number): string => String(n).padStart(6, "0");
    // Each page gets 256 keys, because the second pass doubles the halves that the first pass leaves.
    for (const odd of [0, 1]) for (let n = odd; n < 10_240; n += 2) keyspace.set(recordOf(pair(keyOf(n))));
    for (let n = 10_239; n >= 0; n -= 1) if (n % 256 > 0) keyspace.delete(keyOf(n));
    expect(new Set([...keyspace.stored()].map((item) => (item as Uint8Array).buffer)).size).toBe(1);
  });

  it("frees the memory of deleted and replaced records", () => {
    const keyspace = new Keyspace(0);
    const keys = Array.from({ length: 4_000 }, (_, n) => `k${n}`);
    const bufferBytes = (): number => {
      const buffers = new Set([...keyspace.stored()].map((item) => (item as Uint8Array).buffer));
      return [...buffers].reduce((sum, buffer) => sum + (buffer?.byteLength ?? 0), 0);
    };
    for (const remove of [
      (key: string) => keyspace.delete(key),
      (key: string) => keyspace.set(recordOf(pair(key, new Uint8Array(2_049)))),
    ]) {
      for (const [n, key] of keys.entries()) {
        keyspace.set(recordOf(pair(key, new Uint8Array(n % 2 ? 2_000 : 0))));
      }
      expect(bufferBytes()).toBeGreaterThan(4_000_000);
      for (const key of keys.filter((_, n) => n % 2)) remove(key);
      expect(bufferBytes()).toBeLessThan(200_000);
    }
  });

  it.each([0, undefined])("tells keys with the same hash apart, if it packs above %s keys", (limit) => {
    const keyOfHash = new Map<number, string>();
    let keys: string[] = [];
    while (keys.length === 0) {
      const key = random(2 ** 31).toString(36);
      const other = keyOfHash.get(hashOfKey(key)) ?? key;
      if (other !== key) keys = [other, key].sort();
      keyOfHash.set(hashOfKey(key), key);
    }
    const [low, high] = keys as [string, string];
    const keyspace = new Keyspace(limit);
    for (const key of ["0", low]) keyspace.set(recordOf(pair(key)));
    expect(keyspace.has(high)).toBe(false);
    keyspace.set(recordOf(pair(high)));
    expect(keys.map((key) => keyspace.record(key)?.key)).toEqual(keys);
    keyspace.delete(high);
    expect(keys.map((key) => keyspace.has(key))).toEqual([true, false]);
  });
});

describe("a record", () => {
  it("returns its pair unchanged, and shares no memory with its input or with later reads", () => {
    const owners = [{}, { session: 7 }, { session: 7, alias: -9n }];
    const lengths = [0, 1, 64, 65, 256, 2_048, 2_049, 20_000];
    const all = () =>
      owners.flatMap((owner) =>
        lengths.map((length) => {
          const frame = Uint8Array.from({ length: length + 3 }, (_, at) => at * 7 + length);
          return { ...pair("k", frame.subarray(3)), ...owner };
        }),
      );
    const inputs = all();
    const records = inputs.map((input) => recordOf(input));
    for (const { value } of inputs) value.fill(0);
    const read = records.map((record) => pairOf(record));
    for (let n = 0; n < 10; n += 1) for (const record of records) pairOf(record);
    expect(read).toStrictEqual(all());
  });
});
