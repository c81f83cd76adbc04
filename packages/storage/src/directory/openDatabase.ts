/**
 * Hands the database from recovery to LevelDB. Recovery has read the files itself, so a node that refuses to start
 * changes nothing. LevelDB opens only afterwards, and only files that have passed verification. If any step here fails
 * or is interrupted, the next start reads the same records.
 */
import { rm, unlink } from "node:fs/promises";
import { join } from "node:path";
import type { Logger } from "@quorate/base";
import type { BatchOperation, BatchStore } from "@quorate/raft";
import { equalBytes } from "../bytes.ts";
import { keptSuffix, readDatabase, type StoredDatabase } from "../leveldb/database.ts";
import { firstKey, lastKey } from "../log/records.ts";
import { type Finding, loss, note } from "../recovery/plan.ts";
import {
  closeOnError,
  copyDurably,
  createDirectory,
  filesIn,
  linkIfSupported,
  syncDirectory,
} from "./files.ts";
import { type Layout, layoutOf } from "./layout.ts";
import { type LevelBatchStore, openLevelBatchStore } from "./levelBatchStore.ts";
import type { OpenFiles } from "./openFiles.ts";
import { archivePath, repairId, replaceData } from "./staging.ts";

/** A repair holds this many records in memory, which is 1 MiB unless single entries are larger than a record. */
const recordsPerCopy = 32;

export interface Handover {
  readonly layout: Layout;
  /** The source of `stored`. The caller closes it. */
  readonly files: OpenFiles;
  readonly stored: StoredDatabase;
  readonly logger: Logger;
}

export async function openDatabase(handover: Handover): Promise<BatchStore> {
  const { layout } = handover;
  // LevelDB has no option for file modes. The mode of the `log` directory keeps the database files private.
  await createDirectory(layout.log);
  const stored = handover.stored.faults.length > 0 ? await repair(handover) : handover.stored;
  for (const name of stored.logs) await keepLog(join(layout.log, name));
  // LevelDB would take any failure to find CURRENT for a new database, and then delete the tables.
  const level = await openLevelBatchStore(layout.log, !stored.exists);
  await closeOnError(level, completeReplay(level, { ...handover, stored }));
  return level;
}

/** Replaces the files with a new database, which has every record that matches its checksum. Returns that database. */
async function repair({ layout, files, stored }: Handover): Promise<StoredDatabase> {
  await replaceData(layout, repairId, async (staging) => {
    const { log } = layoutOf(staging);
    await createDirectory(log);
    const copy = await openLevelBatchStore(log);
    await copyRecords(stored, copy).finally(() => copy.close());
    await syncDirectory(log);
    // Windows cannot move a folder that contains an open file.
    await files.close();
  });
  await rm(archivePath(layout.directory, repairId), { recursive: true });
  return readDatabase(layout.log, files);
}

async function copyRecords(source: StoredDatabase, target: BatchStore): Promise<void> {
  for (let from = firstKey; ; ) {
    const pairs = await source.range(from, lastKey, recordsPerCopy);
    if (pairs.length === 0) return;
    await target.write(pairs.map(([key, value]) => ({ kind: "put", key, value })));
    from = Buffer.concat([pairs.at(-1)![0], firstKey]);
  }
}

/** The link needs no sync, because LevelDB syncs the folder before it deletes a file. */
async function keepLog(path: string): Promise<void> {
  if (!(await linkIfSupported(path, path + keptSuffix))) await copyDurably(path, path + keptSuffix);
}

/**
 * If LevelDB cannot list, open or read a write-ahead log, it reports no error and deletes the file. This function
 * writes what LevelDB has skipped, and then removes the second names of those files.
 */
async function completeReplay(
  level: LevelBatchStore,
  { layout: { directory, log }, stored: { logged }, logger }: Handover,
): Promise<void> {
  const found = await level.getMany(logged.map(({ key }) => key));
  const skipped = logged.filter((operation, at) => !isResultOf(operation, found[at]));
  if (skipped.length > 0) {
    const message = `LevelDB failed to read a write-ahead log in ${log}. Its records were read before, so none is lost.`;
    logger.warn({ location: directory }, message);
    await level.write(skipped);
  }
  for (const name of (await filesIn(log)).toSorted()) {
    if (name.includes(keptSuffix)) await unlink(join(log, name));
  }
  await syncDirectory(log);
}

function isResultOf(operation: BatchOperation, value: Uint8Array | undefined): boolean {
  if (operation.kind === "delete") return value === undefined;
  return value !== undefined && equalBytes(operation.value, value);
}

export function damageOf({ faults, tornLogs }: StoredDatabase): readonly Finding[] {
  return [
    ...faults.map((fault) =>
      loss(`the database is damaged (${fault}), so a start rewrites its intact records`),
    ),
    ...tornLogs.map((name) => note(`the write-ahead log ${name} has a torn or corrupt record`)),
  ];
}
