import type { BatchOperation, BatchStore } from "@quorate/raft";
import { equalBytes } from "../log/bytes.ts";
import { bytes, type ConformanceCase, check, checkRejects } from "./check.ts";

/** An empty store. `reopen` closes it and opens it again, as a restart would. */
export interface BatchStoreUnderTest {
  readonly store: BatchStore;
  reopen(): Promise<BatchStore>;
}

/** Receives an empty store. The suite closes the store that it returns. */
type BatchStoreCase = (store: BatchStore, test: BatchStoreUnderTest) => Promise<BatchStore>;

export function batchStoreSuite(make: () => Promise<BatchStoreUnderTest>): readonly ConformanceCase[] {
  return batchStoreCases.map(([name, body]) => ({
    name,
    run: async () => {
      const test = await make();
      const last = await body(test.store, test);
      await last.close();
    },
  }));
}

const batchStoreCases: readonly (readonly [name: string, body: BatchStoreCase])[] = [
  [
    "returns stored values, and undefined for a missing key",
    async (store) => {
      await store.write([put([1], [10, 11]), put([2], [])]);
      await expectValue(store, [1], [10, 11]);
      await expectValue(store, [2], []);
      await expectValue(store, [3], undefined);
      return store;
    },
  ],
  [
    "applies the operations of a batch in order",
    async (store) => {
      await store.write([put([1], [1]), remove([1]), put([2], [1]), put([2], [2])]);
      await expectValue(store, [1], undefined);
      await expectValue(store, [2], [2]);
      return store;
    },
  ],
  [
    "deletes a key, and ignores a missing key",
    async (store) => {
      await store.write([put([1], [1])]);
      await store.write([remove([1]), remove([9])]);
      await expectValue(store, [1], undefined);
      return store;
    },
  ],
  [
    "lists a range in byte order, including its start and excluding its end",
    async (store) => {
      await store.write([[2], [1, 255], [1], [255], [1, 0], [128]].map((key) => put(key, key)));
      await expectKeys(store, [1], [128], 100, [[1], [1, 0], [1, 255], [2]]);
      await expectKeys(store, [3], [128], 100, []);
      await expectKeys(store, [128], [255], 100, [[128]]);
      return store;
    },
  ],
  [
    "returns as many pairs as the limit allows",
    async (store) => {
      const keys = Array.from({ length: 3000 }, (_, at) => [at >>> 8, at & 255]);
      await store.write(keys.map((key) => put(key, Array(100).fill(7))));
      await expectKeys(store, [0], [255], 2500, keys.slice(0, 2500));
      await expectKeys(store, [0], [255], 5000, keys);
      return store;
    },
  ],
  [
    "keeps every batch across a restart",
    async (store, { reopen }) => {
      for (let at = 0; at < 20; at += 1) await store.write([put([at], [at]), put([200], [at])]);
      const again = await reopen();
      for (let at = 0; at < 20; at += 1) await expectValue(again, [at], [at]);
      await expectValue(again, [200], [19]);
      return again;
    },
  ],
  [
    "copies the values that it stores",
    async (store) => {
      const value = bytes(1, 2, 3);
      await store.write([{ kind: "put", key: bytes(1), value }]);
      value.fill(9);
      await expectValue(store, [1], [1, 2, 3]);
      return store;
    },
  ],
  [
    "iterates over a batch once, and writes nothing if the iterator throws",
    async (store) => {
      const broken = function* (): Generator<BatchOperation, void> {
        yield put([1], [1]);
        throw new Error("the iterator failed");
      };
      await checkRejects(store.write(broken()), "an incomplete batch is rejected");
      await expectValue(store, [1], undefined);
      const many = function* (): Generator<BatchOperation, void> {
        for (let at = 0; at < 3_000; at += 1) yield put([at >>> 8, at & 255], [at & 255]);
      };
      await store.write(many());
      await expectValue(store, [0, 1], [1]);
      await expectValue(store, [11, 183], [183]);
      return store;
    },
  ],
  [
    "stores a 1 MiB value",
    async (store) => {
      const value = new Uint8Array(1024 * 1024).fill(5);
      await store.write([{ kind: "put", key: bytes(1), value }]);
      const found = await store.get(bytes(1));
      check(found !== undefined && equalBytes(found, value), "a 1 MiB value is read back unchanged");
      return store;
    },
  ],
  [
    "rejects calls after close, and can be closed twice",
    async (store) => {
      await store.close();
      await checkRejects(store.write([put([1], [1])]), "a closed store rejects writes");
      await checkRejects(store.get(bytes(1)), "a closed store rejects reads");
      return store;
    },
  ],
];

function put(key: readonly number[], value: readonly number[]): BatchOperation {
  return { kind: "put", key: bytes(...key), value: bytes(...value) };
}

function remove(key: readonly number[]): BatchOperation {
  return { kind: "delete", key: bytes(...key) };
}

async function expectValue(
  store: BatchStore,
  key: readonly number[],
  value: readonly number[] | undefined,
): Promise<void> {
  const found = await store.get(bytes(...key));
  const same =
    value === undefined ? found === undefined : found !== undefined && equalBytes(found, bytes(...value));
  check(same, `key ${key} has the value ${value} (found ${found})`);
}

async function expectKeys(
  store: BatchStore,
  from: readonly number[],
  to: readonly number[],
  limit: number,
  keys: readonly (readonly number[])[],
): Promise<void> {
  const found = await store.range(bytes(...from), bytes(...to), limit);
  const listed = found.map(([key]) => key.join(" ")).join("; ");
  check(
    listed === keys.map((key) => key.join(" ")).join("; "),
    `the range from ${from} to ${to} has ${keys.length} keys`,
  );
}
