/**
 * Simulates power failures on real files. Files only grow or are overwritten in place. So a power failure
 * truncates the log file somewhere after its last synced byte, and leaves the superblock old, torn or new.
 */
import { cpSync, readFileSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { LogStore } from "@quorate/raft";
import { inspectDirectory, openDirectory } from "@quorate/storage";
import { describe, expect, it } from "vitest";
import { copyOf, filesEnding, temporaryDirectory } from "../harness/temporaryDirectory.ts";
import { bootstrapRecordOf, entry, logOf, member, nodeA, persist } from "./builders.ts";
import { countingRandom } from "./recordedDisk.ts";

interface Moment {
  readonly logBytes: number;
  readonly superblock: Buffer;
  readonly entries: number;
}

function logFile(directory: string): string {
  return filesEnding(join(directory, "log"), ".log")[0]!;
}

function momentOf(directory: string, entries: number): Moment {
  return {
    logBytes: statSync(logFile(directory)).size,
    superblock: readFileSync(join(directory, "superblock")),
    entries,
  };
}

async function expectVoter(directory: string, allowed: readonly number[]): Promise<void> {
  const store: LogStore = await openDirectory(directory, { nodeId: nodeA, random: countingRandom() });
  const { lifecycle } = store;
  if (lifecycle.kind !== "initialized") throw new Error(`a power cut made it ${lifecycle.kind}`);
  const { lastIndex, recoveryTarget, term, vote } = lifecycle.restored;
  expect([recoveryTarget, allowed.includes(lastIndex)]).toEqual([undefined, true]);
  expect([term, vote]).toEqual([lastIndex, member("b")]);
  expect((await logOf(store, lastIndex)).length).toBe(lastIndex);
  await store.close();
}

describe("A power failure", () => {
  it("during a write preserves all earlier writes, and applies the last one completely or not at all", async () => {
    const directory = temporaryDirectory();
    const store = await openDirectory(directory, { nodeId: nodeA, random: countingRandom() });
    await store.initialize(bootstrapRecordOf(store.identity));
    const write = (index: number): Promise<void> =>
      store.write(persist({ term: index, vote: member("b"), entries: [entry(index, index)] }));
    await write(1);
    const before = momentOf(directory, 1);
    await write(2);
    const after = momentOf(directory, 2);
    // Copy the directory while it is open, so that the copy has no trace of a clean shutdown.
    const frozen = temporaryDirectory();
    cpSync(directory, frozen, { recursive: true });
    await store.close();

    const cuts = Array.from({ length: 13 }, (_, at) =>
      Math.round(before.logBytes + (at * (after.logBytes - before.logBytes)) / 12),
    );
    for (const logBytes of cuts) {
      const cut = copyOf(frozen);
      truncateSync(logFile(cut), logBytes);
      writeFileSync(join(cut, "superblock"), before.superblock);
      await expectVoter(cut, logBytes === after.logBytes ? [2] : [1]);
    }
    for (const tornAt of [0, 100, 2048, 2100, 4095]) {
      const cut = copyOf(frozen);
      writeFileSync(join(cut, "superblock"), tornSuperblock(before.superblock, after.superblock, tornAt));
      await expectVoter(cut, [2]);
    }
  });

  it("during a small append keeps the append if either copy is complete", async () => {
    const directory = temporaryDirectory();
    const store = await openDirectory(directory, { nodeId: nodeA, random: countingRandom() });
    await store.initialize(bootstrapRecordOf(store.identity));
    const write = (index: number): Promise<void> =>
      store.write(persist({ term: 1, entries: [entry(index, 1, String(index).repeat(10_000))] }));
    for (const index of [1, 2, 3]) await write(index);
    const before = momentOf(directory, 3);
    await write(4);
    const after = momentOf(directory, 4);
    const frozen = copyOf(directory);
    await store.close();
    expect(after.logBytes).toBe(before.logBytes);
    const changedAt = after.superblock.findIndex((byte, at) => byte !== before.superblock[at]);
    // Each copy has three slots.
    for (const [from, to, lastIndex] of [
      [0, 0, 3],
      [0, 2, 3],
      [0, 3, 4],
      [3, 6, 4],
      [4, 6, 3],
    ] as const) {
      const offsetOf = (slot: number): number => changedAt - (changedAt % 4096) + slot * 4096;
      const torn = Buffer.from(before.superblock);
      after.superblock.copy(torn, offsetOf(from), offsetOf(from), offsetOf(to));
      const cut = copyOf(frozen);
      writeFileSync(join(cut, "superblock"), torn);
      const report = await inspectDirectory(cut);
      expect(report).toMatchObject({ startupOutcome: "voter", log: { lastIndex, verifiedTo: lastIndex } });
      const again = await openDirectory(cut, { nodeId: nodeA, random: countingRandom() });
      expect(again.lifecycle).toMatchObject({ restored: { lastIndex, recoveryTarget: undefined } });
      expect(await logOf(again, lastIndex)).toHaveLength(lastIndex);
      await again.close();
    }
  });

  it("is harmless if it fills the unsynced region with zeros or garbage", async () => {
    const directory = temporaryDirectory();
    const store = await openDirectory(directory, { nodeId: nodeA, random: countingRandom() });
    await store.initialize(bootstrapRecordOf(store.identity));
    await store.write(persist({ term: 1, vote: member("b"), entries: [entry(1, 1)] }));
    const frozen = copyOf(directory);
    await store.close();
    const { length } = readFileSync(logFile(frozen));
    for (const filling of [0x00, 0xa5]) {
      const cut = copyOf(frozen);
      const content = Buffer.alloc(length + 700, filling);
      readFileSync(logFile(frozen)).copy(content);
      writeFileSync(logFile(cut), content);
      await expectVoter(cut, [1]);
    }
  });
});

/** Returns a superblock whose changed slot has the new bytes before `at` and the old bytes after it. */
function tornSuperblock(before: Buffer, after: Buffer, at: number): Buffer {
  const torn = Buffer.from(before);
  const slot = before.subarray(0, 4096).equals(after.subarray(0, 4096)) ? 4096 : 0;
  after.copy(torn, slot, slot, slot + at);
  return torn;
}
