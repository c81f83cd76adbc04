/**
 * Documents how LevelDB handles corrupt files, which is the reason for the log's own checks. These tests fail
 * if a later LevelDB version behaves differently.
 */
import { createHash } from "node:crypto";
import { readFileSync, rmSync, statSync, truncateSync } from "node:fs";
import { join } from "node:path";
import type { BatchOperation, BatchStore } from "@quorate/raft";
import { describe, expect, it } from "vitest";
import { openLevelBatchStore } from "../../packages/storage/src/directory/levelBatchStore.ts";
import { copyOf, filesEnding, flipByte, temporaryDirectory } from "../harness/temporaryDirectory.ts";

const valueBytes = 500;

function keyOf(at: number): Uint8Array {
  return Buffer.from(`key ${String(at).padStart(6, "0")}`);
}

function put(at: number): BatchOperation {
  return { kind: "put", key: keyOf(at), value: Buffer.alloc(valueBytes, `value ${at} `) };
}

/** Writes `count` synced batches of one value each. Returns the path of a copy made while the database was open. */
async function written(count: number): Promise<string> {
  const path = join(temporaryDirectory(), "log");
  const store = await openLevelBatchStore(path);
  for (let at = 0; at < count; at += 1) await store.write([put(at)]);
  const frozen = copyOf(path);
  await store.close();
  return frozen;
}

async function survivors(path: string): Promise<readonly number[]> {
  const store = await openLevelBatchStore(path);
  const pairs = await store.range(Buffer.from("key"), Buffer.from("l"), 100_000);
  await store.close();
  return pairs.map(([key]) => Number(Buffer.from(key).toString().slice(4)));
}

function logFile(path: string): string {
  return filesEnding(path, ".log")[0]!;
}

function rangeOf(from: number, to: number): readonly number[] {
  return Array.from({ length: to - from }, (_, at) => from + at);
}

describe("LevelDB", () => {
  it("silently drops everything after a flipped byte in a small .log file", async () => {
    const path = await written(20);
    flipByte(logFile(path), Math.floor(statSync(logFile(path)).size / 2));
    const left = await survivors(path);
    expect(left.length).toBeLessThan(12);
    expect(left).toEqual(rangeOf(0, left.length));
  });

  it("leaves a hole in a large .log file, because records after the corrupt 32 KiB block survive", async () => {
    const path = await written(200);
    flipByte(logFile(path), 40_000);
    const left = await survivors(path);
    expect(left.length).toBeLessThan(200);
    expect(left).toContain(0);
    expect(left).toContain(199);
  });

  it("opens without an error if the .log file is truncated, empty or deleted", async () => {
    for (const damage of ["cut", "emptied", "deleted"] as const) {
      const path = await written(10);
      const file = logFile(path);
      if (damage === "deleted") rmSync(file);
      else truncateSync(file, damage === "cut" ? Math.floor(statSync(file).size / 2) : 0);
      const left = await survivors(path);
      expect(left).toEqual(damage === "cut" ? rangeOf(0, left.length) : []);
      expect(left.length).toBeLessThan(10);
    }
  });

  it("silently creates a new database and drops all .ldb files if CURRENT is missing", async () => {
    const path = await written(10);
    const store = await openLevelBatchStore(path); // opening moves the .log file's records to an .ldb file
    await store.write([put(10)]);
    await store.close();
    rmSync(join(path, "CURRENT"));
    expect(await survivors(path)).toEqual([10]);
  });

  it("can silently return a wrong value if a byte in an .ldb file is flipped", async () => {
    const path = join(temporaryDirectory(), "log");
    let store: BatchStore = await openLevelBatchStore(path);
    const digests = rangeOf(0, 100).map((at) => createHash("sha256").update(String(at)).digest());
    const noise = Buffer.concat(digests); // incompressible
    await store.write([{ kind: "put", key: keyOf(0), value: noise }]);
    await store.close();
    store = await openLevelBatchStore(path); // opening moves the .log file's records to an .ldb file
    await store.close();
    const [table = ""] = filesEnding(path, ".ldb");
    const place = readFileSync(table).indexOf(noise.subarray(1000, 1016));
    expect(place).toBeGreaterThan(0);
    flipByte(table, place);
    store = await openLevelBatchStore(path);
    const found = await store.get(keyOf(0));
    await store.close();
    expect(found?.length).toBe(noise.length);
    expect(Buffer.compare(found!, noise)).not.toBe(0);
  });

  it("reports that an open database is locked", async () => {
    const path = await written(1);
    const store = await openLevelBatchStore(path);
    await expect(openLevelBatchStore(path)).rejects.toMatchObject({ isLocked: true });
    await store.close();
  });
});
