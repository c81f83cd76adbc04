/** An in-memory log with snapshots, whose contents a test can copy, change and reopen. */
import type { QuorateError } from "@quorate/base";
import {
  asIndex,
  asTerm,
  type ConfigurationAt,
  type LastIncluded,
  type LogStore,
  type RestoredState,
  type SnapshotFiles,
  type SnapshotHeader,
} from "@quorate/raft";
import { MemoryBatchStore, MemorySlotFile, MemorySnapshotFiles, openLog } from "@quorate/storage/internal";
import { entryKey } from "../../packages/storage/src/log/records.ts";
import type { MemoryContents, SnapshotContents } from "../../packages/storage/src/memory.ts";
import { bootstrapRecordOf, entry, nodeA, persist, textOf } from "./builders.ts";
import { countingRandom, type SlotImage } from "./recordedDisk.ts";

export interface Disk {
  readonly contents: MemoryContents;
  readonly slots: SlotImage;
  readonly snapshots: SnapshotContents;
}

export interface OpenDisk {
  readonly store: LogStore;
  readonly batches: MemoryBatchStore;
  readonly files: MemorySnapshotFiles;
  disk(): Disk;
}

export const blank: Disk = { contents: [], slots: undefined, snapshots: new Map() };

export async function openOn({ contents, slots, snapshots }: Disk, wrap = same): Promise<OpenDisk> {
  const batches = new MemoryBatchStore(contents);
  const slotFile = new MemorySlotFile(slots);
  const files = new MemorySnapshotFiles(snapshots);
  const store = await openLog({
    batches,
    slots: slotFile,
    snapshots: wrap(files),
    nodeId: nodeA,
    random: countingRandom(),
  });
  const disk = (): Disk => ({
    contents: batches.contents(),
    slots: slotFile.contents(),
    snapshots: files.contents(),
  });
  return { store, batches, files, disk };
}

function same(files: SnapshotFiles): SnapshotFiles {
  return files;
}

/** Returns a log with entries 1..`count`. Entries from index `secondTerm` have term 2, and earlier ones term 1. */
export async function logOf(count: number, secondTerm = count + 1, wrap = same): Promise<OpenDisk> {
  const opened = await openOn(blank, wrap);
  await opened.store.initialize(bootstrapRecordOf(opened.store.identity));
  for (let index = 1; index <= count; index += 1) {
    const term = index < secondTerm ? 1 : 2;
    await opened.store.write(persist({ term, entries: [entry(index, term)] }));
    // Give each entry its own record in the database.
    await opened.store.checkpoint();
  }
  return opened;
}

export function at(index: number, term = 1): LastIncluded {
  return { index: asIndex(index), term: asTerm(term) };
}

export function configurationAt(store: LogStore, index = 0): ConfigurationAt {
  return { index: asIndex(index), configuration: bootstrapRecordOf(store.identity).configuration };
}

export async function snapshotOf(
  store: LogStore,
  lastIncluded: LastIncluded,
  content: string,
): Promise<SnapshotHeader> {
  const writer = await store.snapshots.write(lastIncluded, configurationAt(store));
  for (const character of content) await writer.write(Buffer.from(character));
  return writer.finish();
}

export async function contentOf(store: LogStore, header: SnapshotHeader): Promise<string> {
  let content = "";
  while (content.length < header.bytes) {
    content += Buffer.from(await store.snapshots.read(header, content.length, 3)).toString();
  }
  return content;
}

export async function receive(store: LogStore, header: SnapshotHeader, content: string): Promise<void> {
  const receiver = await store.snapshots.receive(header);
  for (const character of content.slice(receiver.offset)) {
    await receiver.write(receiver.offset, Buffer.from(character));
  }
  await receiver.finish();
}

export function restoredOf({ lifecycle }: LogStore): RestoredState {
  if (lifecycle.kind !== "initialized") throw new Error(`the log is ${lifecycle.kind}`);
  return lifecycle.restored;
}

export async function rejection(promise: Promise<unknown>): Promise<QuorateError> {
  return promise.then(
    () => {
      throw new Error("nothing was rejected");
    },
    (error: QuorateError) => error,
  );
}

export async function entriesOf(store: LogStore, from: number, to: number): Promise<readonly string[]> {
  return (await store.read(asIndex(from), asIndex(to), 1_000_000)).map(textOf);
}

/** Returns the indexes from 1 to 20 that exist in the batch store. */
export async function stored(batches: MemoryBatchStore): Promise<number[]> {
  const found: number[] = [];
  for (let index = 1; index <= 20; index += 1) {
    if ((await batches.get(entryKey(asIndex(index)))) !== undefined) found.push(index);
  }
  return found;
}
