/** Backups, restores and rebuilds, as used by `quorate snapshot` and `quorate rebuild`. */

export { inspectLog, type LogSummary, restoreLog, saveLog } from "./applicationLog.ts";
export {
  inspectSnapshot,
  restoreSnapshot,
  type SnapshotSummary,
  saveDirectory,
  saveStoreSnapshot,
} from "./backup.ts";
export { type DirectoryStore, makeNewCluster, readDirectoryStore } from "./directoryStore.ts";
export {
  bootstrapFromStore,
  formatNewCluster,
  type NewCluster,
  type NewClusterOptions,
  type OnProgress,
} from "./newCluster.ts";
export {
  formatRebuildRisks,
  type RebuildRecord,
  type Rebuilt,
  rebuildDirectory,
  rebuildLog,
  storedAddress,
} from "./rebuildDirectory.ts";
