/** Compares the reader of LevelDB's files with LevelDB itself. */
import { execFile } from "node:child_process";
import { readFileSync, rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { BatchOperation, BatchStore } from "@quorate/raft";
import fc from "fast-check";
import { describe, expect, it } from "vitest";
import { openLevelBatchStore } from "../../packages/storage/src/directory/levelBatchStore.ts";
import { OpenFiles } from "../../packages/storage/src/directory/openFiles.ts";
import { readDatabase } from "../../packages/storage/src/leveldb/database.ts";
import { firstKey, lastKey } from "../../packages/storage/src/log/records.ts";
import { fullTag } from "../harness/settings.ts";
import { copyOf, filesEnding, flipByte, temporaryDirectory } from "../harness/temporaryDirectory.ts";

const keyOf = (at: number): Uint8Array => Buffer.from(`key ${String(at).padStart(4, "0")}`);
const put = (at: number, bytes: number): BatchOperation => ({
  kind: "put",
  key: keyOf(at),
  value: Buffer.alloc(bytes, `${at} ${bytes} `),
});

const key = fc.nat(60);
/** Records that end near the 32 KiB boundary of a block are padded or split in special ways. */
const bytes = fc.oneof(fc.nat(300), fc.integer({ min: 32_720, max: 32_770 }), fc.nat(400_000));
const operation = fc.oneof(
  { weight: 3, arbitrary: fc.tuple(key, bytes).map((given) => put(...given)) },
  { weight: 1, arbitrary: key.map((at): BatchOperation => ({ kind: "delete", key: keyOf(at) })) },
);
const batch = fc.array(operation, { minLength: 1, maxLength: 40 });

async function contentOf(
  store: Pick<BatchStore, "range">,
  owner: Pick<BatchStore, "close">,
): Promise<readonly string[]> {
  const pairs = await store.range(firstKey, lastKey, 10_000).finally(() => owner.close());
  return pairs.map((pair) => pair.map((part) => Buffer.from(part).toString("latin1")).join("="));
}

async function read(path: string): Promise<{ faults: readonly string[]; content: readonly string[] }> {
  const files = new OpenFiles();
  const database = await readDatabase(path, files);
  return { faults: database.faults, content: await contentOf(database, files) };
}

async function expectSameAsLevel(path: string): Promise<void> {
  const { faults, content } = await read(path);
  expect(faults).toEqual([]);
  const level = await openLevelBatchStore(path);
  expect(content.join() === (await contentOf(level, level)).join()).toBe(true);
}

async function written(
  steps: readonly (readonly BatchOperation[] | "reopen" | "compact")[],
): Promise<string> {
  const path = temporaryDirectory();
  let store = await openLevelBatchStore(path);
  for (const step of steps) {
    if (step === "compact") await store.reclaim(keyOf(0), keyOf(30));
    else if (step === "reopen") store = await store.close().then(() => openLevelBatchStore(path));
    else await store.write(step);
  }
  await store.close();
  return path;
}

describe("The reader of LevelDB's files", () => {
  it("finds what LevelDB finds after writes, restarts and compactions", async () => {
    const step = fc.oneof(batch, fc.constantFrom("reopen" as const, "compact" as const));
    await fc.assert(
      fc.asyncProperty(fc.array(step, { maxLength: 16, size: "max" }), async (steps) =>
        expectSameAsLevel(await written(steps)),
      ),
      { numRuns: 15 },
    );
  });

  it("skips what LevelDB skips in a damaged write-ahead log", async () => {
    const original = await written(
      Array.from({ length: 80 }, (_, at) => [put(at, at % 9 === 0 ? 40_000 : 900)]),
    );
    const damages = {
      flip: flipByte,
      cut: truncateSync,
      zero: (file: string, at: number) => writeFileSync(file, readFileSync(file).fill(0, at, at + 4_096)),
    };
    const size = statSync(filesEnding(original, ".log")[0]!).size;
    await fc.assert(
      fc.asyncProperty(
        fc.constantFrom(...Object.values(damages)),
        fc.nat(size - 4_096),
        async (damage, at) => {
          const path = copyOf(original);
          damage(filesEnding(path, ".log")[0]!, at);
          await expectSameAsLevel(path);
        },
      ),
      { numRuns: 30 },
    );
  });

  it("reports any flipped byte in a table that LevelDB would use, and returns only true records", async () => {
    const path = await written([
      Array.from({ length: 90 }, (_, at) => put(at, at < 50 ? 10 : 200)),
      "reopen",
    ]);
    const [table = ""] = filesEnding(path, ".ldb");
    const { content: whole } = await read(path);
    const { size } = statSync(table);
    // The footer has 30 bytes of padding, which nothing reads.
    const offsets = Array.from({ length: size }, (_, at) => at).filter(
      (at) => at % 97 === 0 || (at > size - 300 && (at < size - 42 || at >= size - 8)),
    );
    let unharmed = 0;
    for (const at of offsets) {
      flipByte(table, at);
      const { faults, content } = await read(path);
      flipByte(table, at);
      expect(faults, `byte ${at}`).toHaveLength(1);
      expect(whole).toEqual(expect.arrayContaining([...content]));
      if (content.length === whole.length) unharmed += 1;
    }
    expect(unharmed, "damage to the filter, the index or the footer loses no record").toBeGreaterThan(150);
  });

  it("finds every record without CURRENT, and with a manifest that has lost its last change", async () => {
    const original = await written([[put(1, 10), put(2, 2_000_000)], "compact", [put(3, 10)]]);
    const { content } = await read(original);
    for (const damage of [
      (path: string) => rmSync(join(path, "CURRENT")),
      (path: string) => {
        const manifest = join(path, readFileSync(join(path, "CURRENT"), "utf8").trim());
        truncateSync(manifest, statSync(manifest).size - 5);
      },
    ]) {
      const path = copyOf(original);
      damage(path);
      const found = await read(path);
      expect([found.faults.length, found.content.join() === content.join()]).toEqual([1, true]);
    }
  });
});

/** The page on the disk format states this limit. */
it("LevelDB aborts if it compacts a table that was zeroed while it was open", {
  tags: [fullTag],
}, async () => {
  const path = await written([Array.from({ length: 100 }, (_, at) => put(at, 500)), "reopen"]);
  const adapter = new URL("../../packages/storage/dist/directory/levelBatchStore.js", import.meta.url);
  const script = `
    import { openSync, writeSync } from "node:fs";
    import { openLevelBatchStore } from ${JSON.stringify(adapter)};
    const store = await openLevelBatchStore(${JSON.stringify(path)});
    writeSync(openSync(${JSON.stringify(filesEnding(path, ".ldb")[0])}, "r+"), Buffer.alloc(4096), 0, 4096, 0);
    await store.write([{ kind: "put", key: Buffer.from("key 0001"), value: Buffer.alloc(2_000_000) }]);
    await store.reclaim(Buffer.from("key"), Buffer.from("l"));`;
  const args = ["-c", 'ulimit -c 0; exec "$@"', "sh", process.execPath, "--input-type=module", "-e", script];
  const error = await new Promise((resolve) => execFile("sh", args, resolve));
  expect(error).toMatchObject({ signal: "SIGABRT" });
});
