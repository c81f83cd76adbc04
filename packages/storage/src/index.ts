/** @quorate/storage: a Raft log on LevelDB that detects lost and corrupt data. */
export { inspectDirectory } from "./directory/examine.ts";
export { type DirectoryOptions, openDirectory } from "./directory/openDirectory.ts";
export type { LogReport, Report, SnapshotReport, StartupOutcome } from "./directory/report.ts";
export type { DescribedSnapshot } from "./snapshots/snapshotFile.ts";
export {
  inspectSnapshotFile,
  readSnapshotFile,
  type SnapshotMetadata,
  writeSnapshotFile,
} from "./snapshots/snapshotFileAt.ts";
