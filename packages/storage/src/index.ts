/** @quorate/storage: a Raft log on LevelDB that detects lost and corrupt data. */

export type { LogReport, Report, SnapshotReport, StartupOutcome } from "./directory/inspect.ts";
export { inspectDirectory } from "./directory/inspect.ts";
export { type DirectoryOptions, openDirectory } from "./directory/openDirectory.ts";
export {
  inspectSnapshotFile,
  readSnapshotFile,
  type SnapshotMetadata,
  writeSnapshotFile,
} from "./snapshots/backup.ts";
export type { DescribedSnapshot } from "./snapshots/format.ts";
