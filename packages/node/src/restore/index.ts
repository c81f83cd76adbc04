/** Backups, restores and rebuilds, as used by `quorate snapshot` and `quorate rebuild`. */

export { inspectLog, type LogSummary, restoreLog, saveLog } from "./applicationLog.ts";
export * from "./backup.ts";
export { type DirectoryStore, makeNewCluster, readDirectoryStore } from "./directoryStore.ts";
export * from "./newCluster.ts";
export * from "./rebuildDirectory.ts";
