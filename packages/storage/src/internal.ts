/**
 * Internals for other Quorate packages and tests: the log store and its disk and memory adapters.
 * LevelDB is not loaded until a database is opened.
 */

export { DiskSlotFile, DiskSnapshotFiles, writeDurably } from "./directory/files.ts";
export { LevelOpenError, openLevelBatchStore } from "./directory/levelBatchStore.ts";
export { archivePath, replaceDirectory } from "./directory/openDirectory.ts";
export { decodeEntry, encodeRecord, entryKey, recordKey } from "./log/records.ts";
export { slotBytes } from "./log/superblock.ts";
export {
  MemoryBatchStore,
  type MemoryContents,
  MemorySlotFile,
  MemorySnapshotFiles,
  type SlotContents,
  type SnapshotContents,
} from "./memory.ts";
export { type LogOptions, openLog } from "./recovery/open.ts";
export { decodeStateRecord, encodeStateRecord, type StateRecord } from "./stateRecord.ts";
