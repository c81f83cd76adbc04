/** Backup and disaster recovery, as used by `quorate snapshot` and `quorate recover`. */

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
  formatRecoveryRisks,
  type Recovered,
  type RecoveryRecord,
  recoverDirectory,
  recoveryRecordName,
} from "./recoverDirectory.ts";
