import { readdirSync, statSync, truncateSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { openLevelBatchStore } from "../../packages/storage/src/directory/levelBatchStore.ts";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";

const keyOf = (n: number): Buffer => Buffer.from(`key ${1_000 + n}`);

async function setUp() {
  const path = join(temporaryDirectory(), "log");
  const store = await openLevelBatchStore(path);
  return {
    path,
    store,
    manifest: () => readdirSync(path).filter((name) => name.startsWith("MANIFEST-")),
    age: () => truncateSync(join(path, "LOG"), 1_048_576),
    reclaim: () => store.reclaim(Buffer.from("a"), Buffer.from("b")),
  };
}

it("LevelDB starts its LOG and its manifest anew once they are large, and no call notices", async () => {
  const { path, store, manifest, age, reclaim } = await setUp();
  const first = manifest();
  await reclaim();
  expect(manifest()).toEqual(first);
  age();
  let isDone = false;
  const reclaimed = Promise.all([reclaim(), reclaim()]).finally(() => {
    isDone = true;
  });
  let written = 0;
  const read = async (): Promise<void> => {
    while (!isDone) await store.range(keyOf(0), keyOf(999), 1_000);
  };
  const write = async (): Promise<void> => {
    for (; !isDone; written += 1) await store.write([{ kind: "put", key: keyOf(written), value: keyOf(0) }]);
  };
  await Promise.all([reclaimed, read(), write()]);
  expect(manifest()).toEqual([expect.not.stringMatching(String(first))]);
  expect(statSync(join(path, "LOG")).size).toBeLessThan(10_000);
  expect(await store.range(keyOf(0), keyOf(8_999), 9_000)).toHaveLength(written);
  await store.close();
});

it.each([0, 1, 2, 4, 8, 16])("a close %d ms into the reopening releases the database", async (delayMs) => {
  const { path, store, age, reclaim } = await setUp();
  age();
  const closed = new Promise((resolve) => setTimeout(resolve, delayMs)).then(() => store.close());
  await Promise.all([reclaim(), closed]);
  await (await openLevelBatchStore(path, false)).close();
});
