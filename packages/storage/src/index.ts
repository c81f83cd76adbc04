/** @quorate/storage: a Raft log on LevelDB that detects lost and corrupt data. */

export * from "./directory/backup.ts";
export type { LogReport, Report, SnapshotReport, StartupOutcome } from "./directory/inspect.ts";
export { inspectDirectory } from "./directory/inspect.ts";
export { type DirectoryOptions, openDirectory, openStorage } from "./directory/openDirectory.ts";
export type { DescribedSnapshot } from "./snapshots/format.ts";
