/** Data directories that are not as a node leaves them, although no checksum fails. */
import { execFileSync, spawnSync } from "node:child_process";
import {
  cpSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { systemRandom } from "@quorate/base";
import type { LogStore } from "@quorate/raft";
import { inspectDirectory, openDirectory } from "@quorate/storage";
import { replaceDirectory, withDirectoryLog } from "@quorate/storage/internal";
import { Level } from "level";
import { describe, expect, it, onTestFinished } from "vitest";
import { Cursor, checksumOf, masked } from "../../packages/storage/src/leveldb/encoding.ts";
import { missingRequirement } from "../harness/real/requirements.ts";
import { filesEnding, fingerprint, flipByte, temporaryDirectory } from "../harness/temporaryDirectory.ts";
import { bootstrapRecordOf, entry, logOf, nodeA, persist, textOf } from "./builders.ts";

const entries = Array.from({ length: 200 }, (_, at) => entry(at + 1, 1, `value ${at} `.repeat(60)));

function open(directory: string): Promise<LogStore> {
  return openDirectory(directory, { nodeId: nodeA, random: systemRandom() });
}

/** Returns a directory with half of the entries in a table, and the others in a write-ahead log. */
async function written(): Promise<string> {
  const directory = temporaryDirectory();
  for (const half of [entries.slice(0, 100), entries.slice(100)]) {
    const store = await open(directory);
    if (half[0] === entries[0]) await store.initialize(bootstrapRecordOf(store.identity));
    await store.write(persist({ term: 1, entries: half }));
    await store.close();
  }
  return directory;
}

const newest = (directory: string, suffix: string): string =>
  filesEnding(join(directory, "log"), suffix).at(-1)!;
const manifestIn = (directory: string): string =>
  join(directory, "log", readFileSync(join(directory, "log/CURRENT"), "utf8").trim());

/** Opens the database with LevelDB's defaults, and returns the compressed table that results. */
async function openedByLevel(directory: string): Promise<string> {
  const loggedBytes = statSync(newest(directory, ".log")).size;
  const database = new Level(join(directory, "log"));
  await database.open();
  await database.close();
  const table = newest(directory, ".ldb");
  expect(statSync(table).size).toBeLessThan(loggedBytes / 4);
  return table;
}

/** Checks what the offline tools read, and then what a start reads. */
async function expectAllEntries(directory: string): Promise<void> {
  const found: string[] = [];
  await withDirectoryLog(directory, async (log) => {
    for await (const some of log.entries()) found.push(...some.map(textOf));
  });
  expect(found).toEqual(entries.map(textOf));
  const store = await open(directory);
  expect(await logOf(store, entries.length).finally(() => store.close())).toEqual(found);
}

/** Changes the first block of the newest table and the type after it, and corrects its checksum. */
function changeBlock(directory: string, change: (block: Buffer) => unknown): void {
  const path = newest(directory, ".ldb");
  const file = readFileSync(path);
  const footer = new Cursor(file, file.length - 48);
  footer.varint(); // The offset of the metaindex.
  footer.varint(); // Its size.
  const indexOffset = footer.varint();
  const index = new Cursor(file, indexOffset);
  index.varint(); // The shared bytes of the key.
  const keyBytes = index.varint();
  index.varint(); // The size of the value.
  index.bytes(keyBytes + 1);
  const block = file.subarray(0, index.varint() + 1);
  change(block);
  file.writeUInt32LE(masked(checksumOf(block)), block.length);
  writeFileSync(path, file);
}

/** Replaces a write-ahead log or a manifest with one record, whose first byte is its type. */
function writeRecord(path: string, ...record: readonly number[]): void {
  const file = Buffer.from([0, 0, 0, 0, record.length - 1, 0, ...record]);
  file.writeUInt32LE(masked(checksumOf(file.subarray(6))));
  writeFileSync(path, file);
}

describe("a table that another program wrote", () => {
  it("is read if it is compressed", async () => {
    const directory = await written();
    await openedByLevel(directory);
    expect(await inspectDirectory(directory)).toMatchObject({ startupOutcome: "voter", findings: [] });
    await expectAllEntries(directory);
  });

  it("is not corrupt if it has no filter", async () => {
    const directory = await written();
    const table = newest(directory, ".ldb");
    const file = readFileSync(table);
    const footer = file.length - 48;
    const cursor = new Cursor(file, footer);
    const metaindex = cursor.varint();
    // The metaindex becomes an empty block, and the filter before it becomes unused bytes.
    const empty = Buffer.from([0, 0, 0, 0, 1, 0, 0, 0, 0]);
    file.fill(0, metaindex - 8, metaindex).set(empty, metaindex);
    file.writeUInt32LE(masked(checksumOf(empty)), metaindex + empty.length);
    file[cursor.offset] = empty.length - 1;
    writeFileSync(table, file);
    expect(await inspectDirectory(directory)).toMatchObject({ startupOutcome: "voter", findings: [] });
  });

  it("keeps its compressed blocks if its footer is corrupt", async () => {
    const directory = await written();
    const table = await openedByLevel(directory);
    flipByte(table, statSync(table).size - 1);
    await expectAllEntries(directory);
  });
});

it.each<[string, (directory: string) => unknown]>([
  ["compression type 2", (at) => changeBlock(at, (block) => block.fill(2, block.length - 1))],
  ["Snappy", (at) => changeBlock(at, (block) => block.fill(255).fill(1, block.length - 1))],
  ["record has the unknown type 5", (at) => writeRecord(newest(at, ".log"), 5, 0)],
  ["operation has the unknown type 2", (at) => writeRecord(newest(at, ".log"), 1, ...Buffer.alloc(12), 2, 0)],
  ["tag 100", (at) => writeRecord(manifestIn(at), 1, 100, 0)],
])(
  "a start and the offline tools refuse intact bytes that they cannot decode: %s",
  async (reason, change) => {
    const directory = await written();
    change(directory);
    const before = fingerprint(join(directory, "log"));
    const refusal = { code: "UNSUPPORTED_VERSION", message: expect.stringContaining(reason) };
    await expect(open(directory)).rejects.toMatchObject(refusal);
    await expect(inspectDirectory(directory)).rejects.toMatchObject(refusal);
    await expect(withDirectoryLog(directory, async () => {})).rejects.toMatchObject(refusal);
    expect(fingerprint(join(directory, "log")) === before).toBe(true);
  },
);

describe("a file of 3 GiB", () => {
  const refusalOf = (path: string) => ({
    code: "STORAGE_FAILED",
    message: expect.stringContaining(`${path} has 3221225472 bytes`),
  });

  it.each<[string, (directory: string) => string]>([
    ["CURRENT", (at) => join(at, "log/CURRENT")],
    ["a write-ahead log", (at) => newest(at, ".log")],
    ["a table", (at) => newest(at, ".ldb")],
    ["the superblock", (at) => join(at, "superblock")],
    ["the identity file", (at) => join(at, "identity.json")],
  ])("is refused by a start and by the offline tools: %s", async (_, pathIn) => {
    const directory = await written();
    const path = pathIn(directory);
    const { size } = statSync(path);
    const before = fingerprint(join(directory, "log"));
    truncateSync(path, 3 * 2 ** 30);
    await expect(open(directory)).rejects.toMatchObject(refusalOf(path));
    await expect(inspectDirectory(directory)).rejects.toMatchObject(refusalOf(path));
    truncateSync(path, size);
    expect(fingerprint(join(directory, "log")) === before).toBe(true);
  });

  it("can be moved away without loss if it is the manifest", async () => {
    const directory = await written();
    const path = manifestIn(directory);
    truncateSync(path, 3 * 2 ** 30);
    await expect(open(directory)).rejects.toMatchObject(refusalOf(path));
    rmSync(path);
    expect(await inspectDirectory(directory)).toMatchObject({ startupOutcome: "voter" });
    await expectAllEntries(directory);
  });
});

describe("a mount point inside the directory", () => {
  const missing = missingRequirement(["mount", "umount"], true);
  const refusalOf = (path: string) => ({
    code: "WRONG_DIRECTORY",
    message: expect.stringContaining(`${path} is a mount point`),
  });

  /** A bind mount has the same device number as its parent. Returns the directory and a function that unmounts. */
  async function withMount(name: string): Promise<[directory: string, unmount: () => void]> {
    const directory = join(temporaryDirectory(), "with space");
    cpSync(await written(), directory, { recursive: true });
    const path = join(directory, name);
    if (name === "snapshots") mkdirSync(path);
    execFileSync("mount", ["--bind", path, path]);
    const unmount = (): void => void spawnSync("umount", ["-l", path]);
    onTestFinished(unmount);
    return [directory, unmount];
  }

  it.for(["log", "snapshots", "superblock"])(
    "prevents a rebuild, but no start: %s",
    async (name, { skip }) => {
      if (missing !== undefined) skip(missing);
      const [directory, unmount] = await withMount(name);
      const rebuild = () =>
        replaceDirectory(directory, { archiveId: "test" }, async (staging) => (await open(staging)).close());
      const before = readdirSync(directory);
      await expect(rebuild()).rejects.toMatchObject(refusalOf(join(directory, name)));
      expect(readdirSync(directory)).toEqual(before);
      await expectAllEntries(directory);
      unmount();
      await rebuild();
    },
  );

  it("prevents a repair, as doctor predicts", async ({ skip }) => {
    if (missing !== undefined) skip(missing);
    const [directory, unmount] = await withMount("log");
    rmSync(manifestIn(directory));
    const refusal = refusalOf(join(directory, "log"));
    expect(await inspectDirectory(directory)).toMatchObject({
      startupOutcome: "refused",
      verdict: refusal.message,
    });
    await expect(open(directory)).rejects.toMatchObject(refusal);
    unmount();
    await expectAllEntries(directory);
  });
});
