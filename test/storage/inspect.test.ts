import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { asIndex, asTerm } from "@quorate/raft";
import { inspectDirectory, openDirectory } from "@quorate/storage";
import { withDirectoryLog } from "@quorate/storage/internal";
import { describe, expect, it } from "vitest";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";
import { bootstrapRecordOf, entry, member, nodeA, persist } from "./builders.ts";
import { countingRandom } from "./recordedDisk.ts";

/** Flips a bit in the middle of the file. A second call restores it. */
function damage(path: string): void {
  const bytes = readFileSync(path);
  bytes[50_000] = bytes[50_000]! ^ 4;
  writeFileSync(path, bytes);
}

describe("inspectDirectory", () => {
  it("reports the identity, term, vote, verified log range and owning process", async () => {
    const directory = temporaryDirectory();
    const store = await openDirectory(directory, { nodeId: nodeA, random: countingRandom() });
    await store.initialize(bootstrapRecordOf(store.identity));
    await store.write(persist({ term: 4, vote: member("b"), entries: [entry(1, 3), entry(2, 4)] }));
    const open = await inspectDirectory(directory);
    expect(open).toEqual({
      directory,
      pid: process.pid,
      identity: store.identity,
      clusterId: "c".repeat(32),
      bootCount: 1,
      sequence: { database: 3, slots: [2, 3], journal: [] },
      term: 4,
      vote: member("b"),
      recoveryTarget: undefined,
      log: { firstIndex: 1, lastIndex: 2, verifiedTo: 2, verifiedTerm: 4, fault: undefined },
      snapshots: [],
      freeBytes: expect.any(Number),
      startupOutcome: "voter",
      verdict: "The node starts as a member with all acknowledged data.",
      findings: [],
    });
    await store.close();
    expect(await inspectDirectory(directory)).toEqual({
      ...open,
      pid: undefined,
      freeBytes: expect.any(Number),
    });
  });

  it("includes the entries that are only in the journal, as the log for a backup or rebuild does", async () => {
    const directory = temporaryDirectory();
    const store = await openDirectory(directory, { nodeId: nodeA, random: countingRandom() });
    await store.initialize(bootstrapRecordOf(store.identity));
    for (const index of [1, 2, 3]) await store.write(persist({ term: 1, entries: [entry(index, 1)] }));
    expect(await inspectDirectory(directory)).toMatchObject({
      sequence: { database: 3, journal: [4, 5] },
      log: { lastIndex: 3, verifiedTo: 3 },
      startupOutcome: "voter",
    });
    const indexes: number[] = [];
    await withDirectoryLog(directory, async (log) => {
      for await (const entries of log.entries()) indexes.push(...entries.map(({ index }) => index));
    });
    expect(indexes).toEqual([1, 2, 3]);
    await store.close();
  });

  it("verifies every retained snapshot and reports a corrupt one", async () => {
    const directory = temporaryDirectory();
    const store = await openDirectory(directory, { nodeId: nodeA, random: countingRandom() });
    const bootstrap = bootstrapRecordOf(store.identity);
    await store.initialize(bootstrap);
    await store.write(persist({ term: 1, entries: [entry(1, 1), entry(2, 1), entry(3, 1)] }));
    const configuration = { index: asIndex(0), configuration: bootstrap.configuration };
    for (const index of [1, 2]) {
      const writer = await store.snapshots.write({ index: asIndex(index), term: asTerm(1) }, configuration);
      await writer.write(Buffer.alloc(100_000, index));
      await writer.finish();
    }
    await store.compact(asIndex(1));
    await store.close();
    const whole = [
      { index: 2, term: 1, bytes: 100_000, intact: true },
      { index: 1, term: 1, bytes: 100_000, intact: true },
    ];
    const report = await inspectDirectory(directory);
    expect(report).toMatchObject({ snapshots: whole, startupOutcome: "voter", findings: [] });
    expect(report.log).toMatchObject({ firstIndex: 2, lastIndex: 3, verifiedTo: 3, verifiedTerm: 1 });

    const [older = "", newer = ""] = readdirSync(join(directory, "snapshots")).sort();
    damage(join(directory, "snapshots", older));
    expect((await inspectDirectory(directory)).snapshots).toEqual([whole[0], { ...whole[1], intact: false }]);
    damage(join(directory, "snapshots", older));
    damage(join(directory, "snapshots", newer));
    const fallen = await inspectDirectory(directory);
    expect(fallen).toMatchObject({ snapshots: [whole[1]], startupOutcome: "voter" });
    expect(fallen.findings).toEqual(["The snapshot at entry 2 is corrupt."]);
  });

  it("reports an uninitialized directory", async () => {
    const directory = temporaryDirectory();
    const store = await openDirectory(directory, { nodeId: nodeA, random: countingRandom() });
    await store.close();
    expect(await inspectDirectory(directory)).toMatchObject({
      startupOutcome: "uninitialized",
      clusterId: undefined,
    });
  });

  it("rejects a missing or empty directory", async () => {
    const empty = join(temporaryDirectory(), "empty");
    await expect(inspectDirectory(empty)).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
    mkdirSync(empty);
    await expect(inspectDirectory(empty)).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
  });
});
