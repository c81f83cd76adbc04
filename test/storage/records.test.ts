/** Truncation, compaction and snapshot installation can each fall inside a record of several entries. */
import { asIndex } from "@quorate/raft";
import { describe, expect, it } from "vitest";
import { entryKey } from "../../packages/storage/src/log/records.ts";
import { entry, persist, textOf } from "./builders.ts";
import { at, entriesOf, logOf, openOn, receive, restoredOf, snapshotOf, stored } from "./snapshotDisk.ts";

const entries = Array.from({ length: 9 }, (_, before) => entry(before + 1, 1));
const texts = entries.map(textOf);

async function threeRecords(): ReturnType<typeof logOf> {
  const opened = await logOf(0);
  for (const from of [0, 3, 6]) {
    await opened.store.write(persist({ term: 1, entries: entries.slice(from, from + 3) }));
    await opened.store.checkpoint();
  }
  return opened;
}

describe("A log with three entries per record", () => {
  it.each([1, 2, 3, 4, 5])("is compacted up to entry %i, and then truncated at any entry", async (start) => {
    for (let kept = start + 1; kept <= 9; kept += 1) {
      const first = await threeRecords();
      for (const index of [start, start + 1]) await snapshotOf(first.store, at(index), "s");
      await first.store.compact(asIndex(start));
      expect(await stored(first.batches)).toEqual([3, 6, 9].filter((end) => end > start));
      for (const { store, batches, disk } of [await openOn(first.disk()), first]) {
        const next = entry(kept + 1, 2);
        await store.write(persist({ term: 2, truncateFrom: next.index, entries: [next] }));
        const again = await openOn(disk());
        expect(restoredOf(again.store).recoveryTarget).toBeUndefined();
        expect(await entriesOf(again.store, start + 1, 20)).toEqual([
          ...texts.slice(start, kept),
          textOf(next),
        ]);
        await store.write(persist({ term: 2, entries: [entry(kept + 2, 2)] }));
        for (const index of [kept + 1, kept + 2]) await snapshotOf(store, at(index, 2), "s");
        await store.compact(next.index);
        expect(await stored(batches)).toEqual([kept + 2]);
      }
    }
  });

  it.each([
    [1, [6, 9], texts.slice(5)],
    [2, [], []],
  ])("installs a snapshot of term %i from a log with other records", async (term, records, rest) => {
    const header = await snapshotOf((await logOf(5, term === 1 ? 6 : 5)).store, at(5, term), "s");
    const { store, batches, disk } = await threeRecords();
    await receive(store, header, "s");
    await store.install(header);
    expect(await stored(batches)).toEqual(records);
    expect(await entriesOf((await openOn(disk())).store, 6, 20)).toEqual(rest);
  });

  it("detects every flipped byte, and keeps the entries before it", async () => {
    const { batches, disk } = await threeRecords();
    const key = entryKey(asIndex(6));
    const record = Uint8Array.from((await batches.get(key))!);
    for (let offset = 0; offset < record.length; offset += 1) {
      await batches.write([{ kind: "put", key, value: record.with(offset, record[offset]! ^ 1) }]);
      const { store } = await openOn((await openOn(disk())).disk());
      expect(restoredOf(store).recoveryTarget).toEqual({ lastIndex: 9, lastTerm: 1 });
      expect(await entriesOf(store, 1, 20)).toEqual(
        texts.slice(0, 3 + Math.floor((3 * offset) / record.length)),
      );
    }
  });
});
