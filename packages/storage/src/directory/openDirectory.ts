/**
 * Opens a node's data directory. The directory is locked and validated before anything is written, so a
 * rejected directory is left unchanged.
 *
 * To create a new directory, the node writes the identity file, writes the superblock, syncs the directory, and then
 * creates the LevelDB database. With this order, the node can recover from a crash at any point.
 */

import { realpath, rm } from "node:fs/promises";
import { join, resolve } from "node:path";
import {
  guardLogger,
  invalidArgument,
  isError,
  type Logger,
  QuorateError,
  type Random,
  type RequiredVersion,
  randomHex,
} from "@quorate/base";
import type { BatchStore, Identity, LogStore, NodeId, SlotFile } from "@quorate/raft";
import { slotsOf } from "../log/slots.ts";
import { decodeSlots } from "../log/superblock.ts";
import { MemoryBatchStore, MemorySlotFile, MemorySnapshotFiles } from "../memory.ts";
import { initialSlots, type LogOptions, openLog } from "../recovery/open.ts";
import { type Ownership, ownershipOf } from "../stateRecord.ts";
import {
  createDirectory,
  createSlotFile,
  DiskSlotFile,
  DiskSnapshotFiles,
  filesIn,
  readIfPresent,
} from "./files.ts";
import {
  assertCurrentLayout,
  isNodeFile,
  type Layout,
  layoutOf,
  readIdentity,
  recordVersion,
  writeIdentity,
} from "./layout.ts";
import { removeLeftovers } from "./leftovers.ts";
import { corruptionMessage, isCorruption, LevelOpenError, openLevelBatchStore } from "./levelBatchStore.ts";
import { inUse, lockDirectory, removeLockFile, type Unlock, writeLockFile } from "./lock.ts";
import { DirectoryMonitor } from "./monitor.ts";
import {
  archivePrefix,
  assertNoPartialRestore,
  commitStaging,
  installStaged,
  isData,
  stagingName,
} from "./staging.ts";

/** How long `close()` waits for a disk that does not respond. */
const closeTimeoutMs = 10_000;

export interface DirectoryOptions extends Pick<LogOptions, "storedIndex"> {
  readonly nodeId: NodeId;
  /** The source of randomness for the incarnation of a new directory. */
  readonly random: Random;
  /** Receives the findings of crash recovery. Default: no logging. */
  readonly logger?: Logger;
  /** The newest version that the caller can read. See `LogStore.requireVersion`. Default: any. */
  readonly supportedVersion?: number;
  /** True if the log is that of an application's own state machine, and not of the store. Default: false. */
  readonly isApplication?: boolean;
}

/**
 * Opens the data directory of node `nodeId`, and creates it if necessary. Rejects with:
 *
 * - `IN_USE` if the directory is already open.
 * - `WRONG_DIRECTORY` if the directory belongs to another node or kind of node, or has an unsupported format.
 * - `UNSUPPORTED_VERSION` if the data needs a version above `supportedVersion`.
 * - `DATA_LOST` if the term or vote may have been lost.
 * - `STORAGE_FAILED` if the disk fails.
 */
export async function openDirectory(directory: string, options: DirectoryOptions): Promise<LogStore> {
  return lockAndRun(directory, (layout, unlock) => openLocked(layout, unlock, options));
}

/** Opens `directory`, or a new log in memory if it is undefined. */
export function openStorage(directory: string | undefined, options: DirectoryOptions): Promise<LogStore> {
  if (directory !== undefined) return openDirectory(directory, options);
  return openLog({
    ...options,
    batches: new MemoryBatchStore(),
    slots: new MemorySlotFile(),
    snapshots: new MemorySnapshotFiles(),
    location: "memory",
    mayCreate: true,
  });
}

/**
 * Atomically replaces the data in `directory`. The directory can be a mount point, and does not have to exist yet.
 *
 * `build` writes a complete data directory at `staging`. If `archiveId` is set, the old data moves to the subdirectory
 * `before-<archiveId>` (see `archivePath`). If `archiveId` is not set, `directory` must be empty,
 * except that with `isApplication` it may contain the application's own files.
 *
 * Rejects with `INVALID_ARGUMENT` if data would be overwritten. Can also reject with `IN_USE` or
 * `STORAGE_FAILED`.
 */
export async function replaceDirectory<Result>(
  directory: string,
  { archiveId, isApplication }: { readonly archiveId?: string; readonly isApplication?: boolean },
  build: (staging: string) => Promise<Result>,
): Promise<Result> {
  return lockAndRun(directory, async (layout, unlock) => {
    if (archiveId !== undefined) await assertEmpty(archivePath(layout.directory, archiveId));
    else await assertEmpty(layout.directory, isApplication ? isNodeFile : isData);
    const staging = join(layout.directory, stagingName);
    // Open the old database to hold LevelDB's lock until the new data is committed. The directory lock alone does not
    // stop processes in other network namespaces.
    const old = archiveId === undefined ? undefined : await openDatabase(layout);
    let result: Result;
    try {
      await createDirectory(staging);
      await removeContents(staging);
      result = await build(staging);
      if (archiveId !== undefined) await createDirectory(archivePath(staging, archiveId));
      await commitStaging(layout);
    } catch (error) {
      // Delete the partial data, because the disk may be full. The empty staging directory marks the restore as
      // unfinished.
      await removeContents(staging);
      throw error;
    } finally {
      // LevelDB's compaction opens files by path, so close the old database before the new database moves to the same
      // path.
      await old?.close();
    }
    await installStaged(layout);
    await unlock();
    return result;
  });
}

/** Returns the path at which `replaceDirectory` keeps the old data. */
export function archivePath(directory: string, archiveId: string): string {
  return resolve(directory, `${archivePrefix}${archiveId}`);
}

async function removeContents(directory: string): Promise<void> {
  for (const name of await filesIn(directory)) await rm(join(directory, name), { recursive: true });
}

async function assertEmpty(directory: string, counts = isData): Promise<void> {
  const found = (await filesIn(directory)).find(counts);
  if (found === undefined) return;
  throw invalidArgument(`${directory} is not empty (it contains ${found}). It must be empty or not exist.`);
}

/**
 * Creates and locks the directory, and completes an interrupted replacement. Then calls `use`. Releases the lock if
 * `use` rejects.
 */
async function lockAndRun<Result>(
  directory: string,
  use: (layout: Layout, unlock: Unlock) => Promise<Result>,
): Promise<Result> {
  let unlock: Unlock | undefined;
  try {
    await createDirectory(resolve(directory));
    const layout = layoutOf(await realpath(resolve(directory)));
    unlock = await lockDirectory(layout);
    await installStaged(layout);
    return await use(layout, unlock);
  } catch (error) {
    await unlock?.();
    throw isError(error) && "syscall" in error ? failed(directory, error) : error;
  }
}

async function openLocked(layout: Layout, unlock: Unlock, options: DirectoryOptions): Promise<LogStore> {
  const { nodeId, random, logger } = options;
  await assertNoPartialRestore(layout);
  await assertCurrentLayout(layout);
  const identity = await readIdentity(layout.identity, options.supportedVersion);
  if (identity !== undefined && identity.nodeId !== nodeId) throw wrongNodeError(layout, identity, nodeId);
  await assertOwner(layout, identity, options);
  const exists = await isCreated(layout);
  await removeLeftovers(layout, guardLogger(logger));
  if (!exists) await create(layout, { nodeId, incarnation: randomHex(random, 16) }, ownershipOf(options));
  const monitor = new DirectoryMonitor(layout);
  const batches = locked(layout, await openDatabase(layout), monitor, unlock);
  await closeOnError(batches, writeLockFile(layout));
  const store = await openLog({
    batches,
    slots: monitored(new DiskSlotFile(layout.superblock), monitor),
    snapshots: new DiskSnapshotFiles(layout.snapshots),
    nodeId,
    random,
    logger,
    location: layout.directory,
    mayCreate: false,
    storedIndex: options.storedIndex,
  }).catch((error: unknown) => {
    throw error instanceof QuorateError && isCorruption(error.cause) ? corrupt(layout, error.cause) : error;
  });
  await closeOnError(store, repairIdentity(layout, store.identity));
  const close = store.close.bind(store);
  // The directory must stay locked until the identity file is written.
  let recording: Promise<unknown> | undefined;
  return Object.assign(store, {
    requireVersion({ version, release }: RequiredVersion) {
      const recorded = Promise.resolve(recording).then(() =>
        recordVersion(layout.identity, store.identity, { version, release }),
      );
      recording = Promise.allSettled([recorded]);
      return recorded;
    },
    close: () => withCloseTimeout(layout, recording?.then(close) ?? close()),
  });
}

/**
 * Returns true for a directory of `quorate/raft`, and false for one of the store. Returns undefined if the superblock
 * is missing or corrupt. Throws if its format is unsupported.
 */
export async function isApplicationDirectory(directory: string): Promise<boolean | undefined> {
  const content = await readIfPresent(layoutOf(directory).superblock);
  const record = content && decodeSlots(slotsOf(content))?.find((slot) => slot !== undefined);
  return record && record.isApplication === true;
}

/**
 * Rejects if the directory belongs to the other kind of node, or if a new node would take over a file of the
 * application. Call this function before opening LevelDB, because opening modifies the database files.
 */
async function assertOwner(
  { directory }: Layout,
  identity: Identity | undefined,
  { isApplication = false }: DirectoryOptions,
): Promise<void> {
  const refusal = (reason: string): QuorateError =>
    new QuorateError("WRONG_DIRECTORY", `${directory} ${reason} Nothing was changed.`);
  if ((await isApplicationDirectory(directory)) === !isApplication) {
    const owner = isApplication
      ? "the key-value store. Open it with join() or quorate node"
      : "quorate/raft. Open it with startNode()";
    throw refusal(`belongs to a node of ${owner}, or choose another data directory.`);
  }
  if (!isApplication || identity !== undefined) return;
  const taken = (await filesIn(directory)).filter(isNodeFile);
  if (taken.length === 0 || taken.includes("superblock")) return;
  throw refusal(
    `already contains "${taken[0]}", and a new node needs that name. Rename it, or choose another data directory.`,
  );
}

async function closeOnError(store: BatchStore | LogStore, step: Promise<void>): Promise<void> {
  try {
    await step;
  } catch (error) {
    await store.close();
    throw error;
  }
}

/**
 * Rejects if `closing` takes too long. After a timeout, the directory stays locked until `closing` settles, because a
 * write may still be in flight.
 */
function withCloseTimeout({ directory }: Layout, closing: Promise<void>): Promise<void> {
  return new Promise((resolve, reject) => {
    const message = `Timed out after ${closeTimeoutMs} ms closing ${directory}. The disk does not respond.`;
    const timer = setTimeout(() => reject(new QuorateError("STORAGE_FAILED", message)), closeTimeoutMs);
    closing.finally(() => clearTimeout(timer)).then(resolve, reject);
  });
}

/**
 * Returns true if the superblock exists. Returns false if neither the superblock nor the database exists. The directory
 * can then be treated as new, because a node acknowledges nothing until it has a superblock.
 */
async function isCreated(layout: Layout): Promise<boolean> {
  if ((await readIfPresent(layout.superblock)) !== undefined) return true;
  if ((await filesIn(layout.log)).length === 0) return false;
  throw new QuorateError(
    "DATA_LOST",
    `${layout.directory}: the superblock file is missing, so the node's last vote is unknown. ` +
      "The node cannot start, because it could vote twice in one term. The cluster continues without it.",
  );
}

/**
 * Writes the identity file and the superblock of a new directory. An interrupted attempt may have left an identity
 * file. Overwriting that file is safe, because no peer saw the old incarnation.
 */
async function create(layout: Layout, identity: Identity, ownership: Ownership): Promise<void> {
  await writeIdentity(layout.identity, identity);
  const slots = initialSlots(identity.nodeId, identity.incarnation, ownership);
  await createSlotFile(layout.superblock, slots);
}

async function openDatabase(layout: Layout): Promise<BatchStore> {
  // LevelDB has no option for file modes. The mode of the `log` directory keeps the database files private.
  await createDirectory(layout.log);
  try {
    return await openLevelBatchStore(layout.log);
  } catch (error) {
    if (!(error instanceof LevelOpenError)) throw error;
    if (error.failure === "locked") throw await inUse(layout);
    if (error.failure === "failed") throw failed(layout.directory, error);
    if (!(await hasNoWrites(layout))) throw corrupt(layout, error);
    await rm(layout.log, { recursive: true });
    await createDirectory(layout.log);
    return await openLevelBatchStore(layout.log);
  }
}

/**
 * Returns true if both superblock slots are valid and show that no batch was ever written. If the database is corrupt
 * in that case, its creation was interrupted. It holds no data and can be deleted.
 */
async function hasNoWrites(layout: Layout): Promise<boolean> {
  const content = await readIfPresent(layout.superblock);
  const slots = content && decodeSlots(slotsOf(content));
  return slots?.every((slot) => slot?.sequence === 0) ?? false;
}

function monitored(slots: SlotFile, monitor: DirectoryMonitor): SlotFile {
  return {
    read: () => slots.read(),
    write: (first, content) => slots.write(first, content).then(() => monitor.check()),
    close: () => slots.close(),
  };
}

/** Wraps `batches`. The wrapper runs `monitor.check` after every write, and releases the directory lock on `close`. */
function locked(layout: Layout, batches: BatchStore, monitor: DirectoryMonitor, unlock: Unlock): BatchStore {
  return {
    write: (operations) => batches.write(operations).then(() => monitor.check()),
    get: (key) => batches.get(key),
    range: (from, to, limit) => batches.range(from, to, limit),
    reclaim: async (from, to) => batches.reclaim?.(from, to),
    close: async () => {
      try {
        await removeLockFile(layout).finally(() => batches.close());
      } finally {
        await unlock();
      }
    },
  };
}

async function repairIdentity(layout: Layout, identity: Identity): Promise<void> {
  const written = await readIdentity(layout.identity);
  if (written?.nodeId === identity.nodeId && written.incarnation === identity.incarnation) return;
  await writeIdentity(layout.identity, identity);
}

function wrongNodeError({ directory }: Layout, found: Identity, wanted: NodeId): QuorateError {
  return new QuorateError(
    "WRONG_DIRECTORY",
    `${directory} belongs to node "${found.nodeId}", but this is node "${wanted}". Use the data ` +
      `directory of "${wanted}", or start the node as "${found.nodeId}". Nothing was changed.`,
  );
}

function failed(directory: string, cause: Error): QuorateError {
  const advice = "Check for a full or failing disk and for missing permissions, then restart the node.";
  return new QuorateError("STORAGE_FAILED", `${directory}: ${cause.message}. ${advice}`, { cause });
}

/**
 * Returns the error for a database that LevelDB reports as corrupt. The node must not write to such a database, because
 * LevelDB's next compaction would fail.
 */
function corrupt({ directory, log }: Layout, cause: Error): QuorateError {
  return new QuorateError("DATA_LOST", `${directory}: ${corruptionMessage(log, cause)}`, { cause });
}
