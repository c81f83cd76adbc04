/**
 * Conformance suites for the storage ports. Cases are plain data, so any test runner can run them. Each case
 * calls `make` to get a new store.
 */
import type { BatchOperation, BatchStore, SlotFile, SnapshotFiles } from "@quorate/raft";
import { equalBytes } from "../../packages/storage/src/bytes.ts";
import { emptySlot, slotBytes, slotCount } from "../../packages/storage/src/log/slots.ts";

export interface ConformanceCase {
  readonly name: string;
  /** Rejects if the store does not conform. */
  run(): Promise<void>;
}

function check(condition: boolean, message: string): void {
  if (!condition) throw new Error(`Conformance check failed. Expected: ${message}`);
}

async function checkRejects(promise: Promise<unknown>, message: string): Promise<void> {
  const rejected = await promise.then(
    () => false,
    () => true,
  );
  check(rejected, message);
}

function bytes(...values: readonly number[]): Uint8Array {
  return Uint8Array.from(values);
}

/** An empty store. `reopen` closes it and opens it again, as a restart would. */
export interface BatchStoreUnderTest {
  readonly store: BatchStore;
  reopen(): Promise<BatchStore>;
}

/** Each test case receives an empty store, and returns the store that the suite must close. */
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

/** A file that does not exist yet. `reopen` closes it and opens it again, as a restart would. */
export interface SlotFileUnderTest {
  readonly file: SlotFile;
  reopen(): Promise<SlotFile>;
}

export function slotFileSuite(make: () => Promise<SlotFileUnderTest>): readonly ConformanceCase[] {
  function withFile(
    name: string,
    body: (file: SlotFile, test: SlotFileUnderTest) => Promise<SlotFile>,
  ): ConformanceCase {
    const run = async (): Promise<void> => {
      const test = await make();
      const last = await body(test.file, test);
      await last.close();
    };
    return { name, run };
  }
  return [
    withFile("does not exist before the first write", async (file) => {
      check((await file.read()) === undefined, "reading a missing file returns undefined");
      return file;
    }),
    withFile("is created with empty slots", async (file) => {
      await file.write(1, slotsFilledWith(7));
      await expectSlots(file, { 1: 7 });
      return file;
    }),
    withFile("overwrites slots without changing the others", async (file) => {
      await file.write(2, slotsFilledWith(1, 2, 3, 4));
      await file.write(3, slotsFilledWith(5, 6));
      await expectSlots(file, { 2: 1, 3: 5, 4: 6, 5: 4 });
      return file;
    }),
    withFile("keeps its slots across a restart", async (file, { reopen }) => {
      await file.write(0, slotsFilledWith(4, 5));
      const again = await reopen();
      await expectSlots(again, { 0: 4, 1: 5 });
      await again.write(1, slotsFilledWith(6));
      await expectSlots(again, { 0: 4, 1: 6 });
      return again;
    }),
    withFile("accepts only whole slots within the file", async (file) => {
      await file.write(slotCount - 1, slotsFilledWith(7));
      await checkRejects(file.write(slotCount - 1, slotsFilledWith(8, 9)), "the file does not grow");
      await checkRejects(file.write(0, bytes(1)), "a part of a slot is rejected");
      await expectSlots(file, { [slotCount - 1]: 7 });
      return file;
    }),
  ];
}

function slotsFilledWith(...fillings: readonly number[]): Uint8Array {
  return Buffer.concat(fillings.map((filling) => Buffer.alloc(slotBytes, filling)));
}

/** The slots that have no filling must be empty. */
async function expectSlots(file: SlotFile, fillings: Readonly<Record<number, number>>): Promise<void> {
  const contents = (await file.read()) ?? [];
  check(contents.length === slotCount, "the file has all slots");
  for (const [slot, content] of contents.entries()) {
    const wanted = slot in fillings ? slotsFilledWith(fillings[slot]!) : emptySlot;
    check(equalBytes(content, wanted), `slot ${slot} contains the written bytes`);
  }
}

/** An empty set of files. `reopen` closes it and opens it again, as a restart would. */
export interface SnapshotFilesUnderTest {
  readonly files: SnapshotFiles;
  reopen(): Promise<SnapshotFiles>;
}

/** Each test case receives an empty set of files, and returns the set that the suite must close. */
type SnapshotFilesCase = (files: SnapshotFiles, test: SnapshotFilesUnderTest) => Promise<SnapshotFiles>;

export function snapshotFilesSuite(make: () => Promise<SnapshotFilesUnderTest>): readonly ConformanceCase[] {
  return snapshotFilesCases.map(([name, body]) => ({
    name,
    run: async () => {
      const test = await make();
      const last = await body(test.files, test);
      await last.close();
    },
  }));
}

const snapshotFilesCases: readonly (readonly [name: string, body: SnapshotFilesCase])[] = [
  [
    "starts empty",
    async (files) => {
      await expectFiles(files, {});
      await checkRejects(files.read("a", 0, 10), "reading a missing file is rejected");
      return files;
    },
  ],
  [
    "keeps the synced content of each file across a restart",
    async (files, { reopen }) => {
      await files.create("a.partial");
      await files.create("b.partial");
      await files.append("a.partial", bytes(1, 2));
      await files.append("b.partial", bytes(9));
      await files.append("a.partial", bytes(3));
      for (const name of ["a.partial", "b.partial"]) await files.sync(name);
      await files.syncNames();
      const again = await reopen();
      await expectFiles(again, { "a.partial": [1, 2, 3], "b.partial": [9] });
      return again;
    },
  ],
  [
    "reads a range, and stops at the end of the file",
    async (files) => {
      await files.create("a");
      await files.append("a", bytes(0, 1, 2, 3, 4));
      await expectPart(files, 1, 3, [1, 2, 3]);
      await expectPart(files, 3, 10, [3, 4]);
      await expectPart(files, 5, 10, []);
      await expectPart(files, 99, 10, []);
      return files;
    },
  ],
  [
    "truncates a file that is created again",
    async (files) => {
      await files.create("a");
      await files.append("a", bytes(1));
      await files.create("a");
      await files.append("a", bytes(2));
      await expectFiles(files, { a: [2] });
      return files;
    },
  ],
  [
    "replaces the target of a rename",
    async (files, { reopen }) => {
      for (const [name, content] of Object.entries({ old: [1], new: [2, 2] })) {
        await files.create(name);
        await files.append(name, bytes(...content));
        await files.sync(name);
      }
      await files.rename("new", "old");
      await files.syncNames();
      await expectFiles(files, { old: [2, 2] });
      const again = await reopen();
      await expectFiles(again, { old: [2, 2] });
      return again;
    },
  ],
  [
    "removes a file, and ignores a missing file",
    async (files, { reopen }) => {
      await files.create("a");
      await files.append("a", bytes(1));
      await files.remove("a");
      await files.remove("b");
      await files.syncNames();
      await expectFiles(files, {});
      const again = await reopen();
      await expectFiles(again, {});
      return again;
    },
  ],
  [
    "copies appended chunks of 1 MiB",
    async (files) => {
      const piece = new Uint8Array(1_048_576).fill(5);
      await files.create("a");
      await files.append("a", piece);
      piece.fill(6);
      await files.append("a", piece);
      const read = await files.read("a", 1_048_575, 2);
      check(equalBytes(read, bytes(5, 6)), "changing a buffer after an append does not change the file");
      return files;
    },
  ],
];

async function expectFiles(files: SnapshotFiles, wanted: Readonly<Record<string, number[]>>): Promise<void> {
  const found = await files.list();
  const sizes = Object.fromEntries(found.map(({ name, bytes: length }) => [name, length]));
  const names = Object.keys(wanted);
  check(found.length === names.length, `the files are ${names.join(", ")} (found ${Object.keys(sizes)})`);
  for (const name of names) {
    const content = bytes(...wanted[name]!);
    check(sizes[name] === content.length, `${name} has ${content.length} bytes`);
    check(equalBytes(await files.read(name, 0, 100), content), `${name} contains the appended bytes`);
  }
}

async function expectPart(
  files: SnapshotFiles,
  offset: number,
  maxBytes: number,
  wanted: number[],
): Promise<void> {
  const part = await files.read("a", offset, maxBytes);
  check(
    equalBytes(part, bytes(...wanted)),
    `reading ${maxBytes} bytes at offset ${offset} returns ${wanted}`,
  );
}
