/**
 * Internals for other Quorate packages: the log store and its disk and memory adapters.
 * LevelDB is not loaded until a database is opened.
 */

export { hideFromGit, writeDurably } from "./directory/files.ts";
export { rebuildRecordName } from "./directory/layout.ts";
export * from "./directory/logContent.ts";
export { replaceDirectory } from "./directory/openDirectory.ts";
export { assertNoBackupIn, clusterIdIn, holdsCluster } from "./directory/owner.ts";
export { archivePath } from "./directory/staging.ts";
export { emptySlots, slotBytes, slotsOf, withSlots } from "./log/slots.ts";
export { MemoryBatchStore, MemorySlotFile, MemorySnapshotFiles, OrderedBytes } from "./memory.ts";
export { openLog } from "./recovery/open.ts";
