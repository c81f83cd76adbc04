/** The storage layer frees the space that it no longer needs. */
import fs, { existsSync, mkdirSync, readdirSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { systemRandom } from "@quorate/base";
import { asIndex, type LogStore, type NodeId } from "@quorate/raft";
import { openDirectory } from "@quorate/storage";
import { describe, expect, it, vi } from "vitest";
import { spaceOf } from "../../packages/storage/src/directory/files.ts";
import { openLevelBatchStore } from "../../packages/storage/src/directory/levelBatchStore.ts";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";
import { bootstrapRecordOf, entry, nodeA, nodeB, persist } from "./builders.ts";
import { at, entriesOf, logOf, openOn, receive, snapshotOf } from "./snapshotDisk.ts";

const MiB = 1_048_576;
const leftovers = [
  "snapshots/writing.partial",
  "snapshots/receiving.partial",
  ".staging/log/000003.log",
  "identity.json.123.tmp",
  "superblock.123.tmp",
  "before-repair/log/CURRENT",
];
const others = ["before-rejoin-0/superblock", "notes.tmp"];

function open(directory: string, nodeId: NodeId = nodeA): Promise<LogStore> {
  return openDirectory(directory, { nodeId, random: systemRandom() });
}

async function littered(): Promise<{ readonly directory: string; readonly left: () => string[] }> {
  const directory = temporaryDirectory();
  await (await open(directory)).close();
  for (const name of [...leftovers, ...others]) {
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    writeFileSync(join(directory, name), "content");
  }
  return {
    directory,
    left: () => [...leftovers, ...others].filter((name) => existsSync(join(directory, name))),
  };
}

describe("Leftover files", () => {
  it("are deleted before the database opens", async () => {
    const { directory, left } = await littered();
    mkdirSync(join(directory, "log/000099.log"));
    await expect(open(directory)).rejects.toMatchObject({ code: "STORAGE_FAILED" });
    expect(left()).toEqual(others);
  });

  it("are kept if the directory belongs to another node, or if only the second lock is held", async () => {
    const { directory, left } = await littered();
    await expect(open(directory, nodeB)).rejects.toMatchObject({ code: "WRONG_DIRECTORY" });
    const database = await openLevelBatchStore(join(directory, ".quorate-lock"));
    await expect(open(directory)).rejects.toMatchObject({ code: "IN_USE" });
    await database.close();
    expect(left()).toEqual([...leftovers, ...others]);
    await (await open(directory)).close();
    expect(left()).toEqual(others);
  });

  it.each(["partly", "completely"])("include a %s received snapshot that the log overtook", async (how) => {
    const header = await snapshotOf((await logOf(9)).store, at(5), "download");
    const { store, files } = await logOf(9);
    if (how === "completely") await receive(store, header, "download");
    else await (await store.snapshots.receive(header)).write(0, Buffer.from("down"));
    await snapshotOf(store, at(4), "older");
    expect(files.contents().size).toBe(2);
    await snapshotOf(store, at(5), "download");
    await store.close();
    expect([...files.contents().keys()]).toEqual(Array(2).fill(expect.stringMatching(/\.snapshot$/)));
  });
});

/** Writes two rounds of `count` MiB, and compacts the whole log after each. */
async function writeAndCompact(directory: string, count: number): Promise<void> {
  const store = await open(directory);
  await store.initialize(bootstrapRecordOf(store.identity));
  for (let index = 1; index <= 2 * count; index += 1) {
    await store.write(persist({ term: 1, entries: [{ ...entry(index, 1), data: new Uint8Array(MiB) }] }));
    if (index % count !== 0) continue;
    await snapshotOf(store, at(index), "state");
    store.snapshots.dropOlder();
    await store.compact(asIndex(index));
  }
  await store.close();
}

function logBytes(directory: string): number {
  const log = join(directory, "log");
  return readdirSync(log).reduce((sum, name) => sum + statSync(join(log, name)).size, 0);
}

describe("Compaction", () => {
  it.each([2, 20])("returns the space of the entries to the file system, every %i MiB", async (count) => {
    const directory = temporaryDirectory();
    await writeAndCompact(directory, count);
    expect(logBytes(directory)).toBeLessThan(MiB);
  });

  it("returns the space at the next start, if the node stopped before it could", async () => {
    const directory = temporaryDirectory();
    const any = await openLevelBatchStore(temporaryDirectory());
    await any.close();
    const reclaim = vi.spyOn(Object.getPrototypeOf(any), "reclaim").mockResolvedValue(undefined);
    await writeAndCompact(directory, 6).finally(() => reclaim.mockRestore());
    expect(logBytes(directory)).toBeGreaterThan(4 * MiB);
    await (await open(directory)).close();
    expect(logBytes(directory)).toBeLessThan(MiB);
  });

  it("may reach the newest snapshot only after the older one was dropped", async () => {
    const { store, disk } = await logOf(9);
    await snapshotOf(store, at(2), "older");
    const newest = await snapshotOf(store, at(7), "newest");
    store.snapshots.dropOlder();
    await store.compact(asIndex(7));
    const again = await openOn(disk());
    expect(again.store.snapshots.kept).toEqual([newest]);
    expect(await entriesOf(again.store, 8, 9)).toHaveLength(2);
    await snapshotOf(store, at(9), "next");
    expect(store.snapshots.compactableTo).toBe(7);
  });
});

it.for([
  { frsize: 4_096, bsize: MiB },
  { frsize: undefined, bsize: 4_096 },
])("counts blocks of 4 KiB on a volume with frsize $frsize and bsize $bsize", async (sizes) => {
  const volume = { ...sizes, blocks: 4_096, bavail: 2_048, files: 0 };
  using _ = vi
    .spyOn(fs, "statfs")
    .mockImplementation((...given) => Reflect.apply(given.at(-1) as () => void, null, [null, volume]));
  expect(await spaceOf(".")).toMatchObject({ freeBytes: 8 * MiB, sizeBytes: 16 * MiB });
});
