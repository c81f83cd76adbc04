/** A node that is the only voter cannot recover from its peers, so it refuses to start after a loss. */
import {
  asIndex,
  asTerm,
  type Configuration,
  type Entry,
  encodeConfiguration,
  votersOnly,
} from "@quorate/raft";
import { MemoryBatchStore } from "@quorate/storage/internal";
import { describe, expect, it } from "vitest";
import { bootstrapKey, entryKey } from "../../packages/storage/src/log/records.ts";
import { bootstrapRecordOf, entry, persist } from "./builders.ts";
import { at, blank, type Disk, type OpenDisk, openOn, restoredOf, snapshotOf } from "./snapshotDisk.ts";

/** A log of three entries, each in its own record. The last entry changes the number of voters to `last`. */
async function logOfVoters(first: number, last: number): Promise<OpenDisk> {
  const opened = await openOn(blank);
  const { store } = opened;
  await store.initialize({ clusterId: "c".repeat(32), configuration: votersOf(opened, first) });
  for (const one of [entry(1, 1), entry(2, 1), changeAt(3, votersOf(opened, last))]) {
    await store.write(persist({ term: 1, entries: [one] }));
    await store.checkpoint();
  }
  return opened;
}

function votersOf({ store }: OpenDisk, count: number): Configuration {
  return votersOnly(bootstrapRecordOf(store.identity).configuration.voters.slice(0, count));
}

function changeAt(index: number, configuration: Configuration): Entry {
  return { ...entry(index, 1), kind: "configuration", data: encodeConfiguration(configuration) };
}

async function without(disk: Disk, key: Uint8Array): Promise<Disk> {
  const batches = new MemoryBatchStore(disk.contents);
  await batches.write([{ kind: "delete", key }]);
  return { ...disk, contents: batches.contents() };
}

const second = entryKey(asIndex(2));
const refusal = (remedy: RegExp) => ({ code: "DATA_LOST", message: expect.stringMatching(remedy) });

describe("A sole voter", () => {
  it.each([
    ["an entry", 1, second],
    ["its bootstrap record", 1, bootstrapKey],
    ["the entry that removed the other voter", 2, second],
  ])("refuses to start if it has lost %s, and advises a rebuild", async (_, first, key) => {
    const disk = await without((await logOfVoters(first, 1)).disk(), key);
    await expect(openOn(disk)).rejects.toMatchObject(refusal(/only voter.*`quorate rebuild/));
  });

  it("advises a backup if no snapshot covers its compacted entries", async () => {
    const { store, disk } = await logOfVoters(1, 1);
    await snapshotOf(store, at(2), "state");
    store.snapshots.dropOlder();
    await store.compact(asIndex(2));
    await expect(openOn({ ...disk(), snapshots: new Map() })).rejects.toMatchObject(
      refusal(/Otherwise, restore a backup/),
    );
  });

  it("starts if a snapshot covers the lost entry", async () => {
    const { store, disk } = await logOfVoters(1, 1);
    await snapshotOf(store, at(2), "state");
    const { lastIndex, recoveryTarget } = restoredOf((await openOn(await without(disk(), second))).store);
    expect([lastIndex, recoveryTarget]).toEqual([3, undefined]);
  });
});

it("A former sole voter recovers from its peers, although the intact part of its log does not list them", async () => {
  const recovering = await openOn(await without((await logOfVoters(1, 2)).disk(), second));
  const recoveryTarget = { lastIndex: asIndex(3), lastTerm: asTerm(1) };
  expect(restoredOf(recovering.store).recoveryTarget).toEqual(recoveryTarget);
  const entries = [changeAt(2, votersOf(recovering, 1))];
  await recovering.store.write(persist({ term: 1, entries, recoveryTarget }));
  expect(restoredOf((await openOn(recovering.disk())).store).recoveryTarget).toEqual(recoveryTarget);
});
