/**
 * Opens a node's data directory: looks before it touches, locks before it writes, makes what is not there
 * in an order that a crash at any instant leaves recoverable (identity, witness, directory synced, then
 * LevelDB).
 *
 * It refuses rather than guesses, and a refusal changes nothing.
 */
import { realpath, rm } from "node:fs/promises";
import { join, resolve } from "node:path";
import {
  type BatchStore,
  type Identity,
  type Logger,
  type LogStore,
  type NodeId,
  QuorateError,
  type Random,
  randomHex,
} from "@quorate/raft";
import {
  corruptionSentence,
  isCorruption,
  LevelOpenError,
  openLevelBatchStore,
} from "../level/levelBatchStore.ts";
import { newbornSlots, openLog } from "../log/openLog.ts";
import { decodeSlots } from "../log/slot.ts";
import { inUse, lockDirectory, removeLockFile, type Unlock, writeLockFile } from "./directoryLock.ts";
import { DirectoryMonitor } from "./directoryMonitor.ts";
import { DiskSlotFile, slotFileContent, slotsOf } from "./diskSlotFile.ts";
import { DiskSnapshotFiles } from "./diskSnapshotFiles.ts";
import { createDirectory, createDurably, readIfPresent } from "./durableFiles.ts";
import { readIdentity, writeIdentity } from "./identityFile.ts";
import { filesIn, type Layout, layoutOf } from "./layout.ts";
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

export interface DirectoryOptions {
  readonly nodeId: NodeId;
  /** Draws the incarnation of a directory that is made. */
  readonly random: Random;
  /** Is told what an opening found; silent by default. */
  readonly logger?: Logger;
}

/**
 * Opens, or makes, the data directory of node `nodeId`.
 *
 * Rejects `DIRECTORY_IN_USE` when it is open already, `WRONG_DIRECTORY` when it is another node's
 * or of a newer format, `DATA_LOST` when hard state may be gone or it is quarantined, `STORAGE_FAILED` when
 * the disk fails.
 */
export async function openDirectory(directory: string, options: DirectoryOptions): Promise<LogStore> {
  return lockAndRun(directory, (layout, unlock) => openLocked(layout, unlock, options));
}

/**
 * Atomically replaces the data in `directory`, which may be a mount point or may not exist yet.
 *
 * `build` writes a complete data directory at `staging`. With an `archiveId`, the old data moves to the subdirectory
 * `before-recovery-<archiveId>`, whose final path `archivePath` returns. Without one, the directory must be empty.
 *
 * Rejects with `INVALID_ARGUMENT` if data would be overwritten, `DIRECTORY_IN_USE` or `STORAGE_FAILED`.
 */
export async function replaceDirectory<Result>(
  directory: string,
  { archiveId }: { readonly archiveId?: string },
  build: (staging: string) => Promise<Result>,
): Promise<Result> {
  return lockAndRun(directory, async (layout, unlock) => {
    await assertEmpty(archiveId === undefined ? layout.directory : archivePath(layout.directory, archiveId));
    const staging = join(layout.directory, stagingName);
    // The open database excludes nodes in other network namespaces until the commit.
    const old = archiveId === undefined ? undefined : await openDatabase(layout);
    let result: Result;
    try {
      await createDirectory(staging);
      await removeContents(staging);
      result = await build(staging);
      if (archiveId !== undefined) await createDirectory(archivePath(staging, archiveId));
      await commitStaging(layout);
    } catch (error) {
      // The disk may be full. The empty directory remains to mark an unfinished restore.
      await removeContents(staging);
      throw error;
    } finally {
      // LevelDB compacts by path, so it must be closed before another database takes that path.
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

async function assertEmpty(directory: string): Promise<void> {
  const found = (await filesIn(directory)).find(isData);
  if (found === undefined) return;
  throw new QuorateError(
    "INVALID_ARGUMENT",
    `${directory} is not empty (it contains ${found}). It must be empty or not exist.`,
  );
}

/** Creates and locks the directory, and completes an interrupted replacement. Unlocks it if `use` rejects. */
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
    throw error instanceof Error && "syscall" in error ? failed(directory, error) : error;
  }
}

async function openLocked(layout: Layout, unlock: Unlock, options: DirectoryOptions): Promise<LogStore> {
  const { nodeId, random, logger } = options;
  await assertNoPartialRestore(layout);
  const identity = await readIdentity(layout.identity);
  if (identity !== undefined && identity.nodeId !== nodeId) throw anotherNodes(layout, identity, nodeId);
  if (!(await isMade(layout))) await make(layout, { nodeId, incarnation: randomHex(random, 16) });
  const monitor = new DirectoryMonitor(layout);
  const batches = locked(layout, await openDatabase(layout), monitor, unlock);
  await closeOnError(batches, writeLockFile(layout));
  const store = await openLog({
    batches,
    slots: new DiskSlotFile(layout.witness),
    snapshots: new DiskSnapshotFiles(layout.snapshots),
    nodeId,
    random,
    ...(logger === undefined ? {} : { logger }),
    location: layout.directory,
    mayCreate: false,
  }).catch((error: unknown) => {
    throw error instanceof QuorateError && isCorruption(error.cause) ? corrupt(layout, error.cause) : error;
  });
  await closeOnError(store, repairIdentity(layout, store.identity));
  const close = store.close.bind(store);
  return Object.assign(store, { close: () => withCloseTimeout(layout, close()) });
}

async function closeOnError(store: BatchStore | LogStore, step: Promise<void>): Promise<void> {
  try {
    await step;
  } catch (error) {
    await store.close();
    throw error;
  }
}

/** After a timeout the directory stays locked until `closing` settles, because a write may still be in flight. */
function withCloseTimeout({ directory }: Layout, closing: Promise<void>): Promise<void> {
  return new Promise((resolve, reject) => {
    const message = `Timed out after ${closeTimeoutMs} ms closing ${directory}. The disk does not respond.`;
    const timer = setTimeout(() => reject(new QuorateError("STORAGE_FAILED", message)), closeTimeoutMs);
    closing.finally(() => clearTimeout(timer)).then(resolve, reject);
  });
}

/**
 * Making ends with a whole witness; before that, nothing was promised. Throws where the witness is of a newer format:
 * LevelDB writes into its files when they are opened, and these are left alone.
 */
async function isMade(layout: Layout): Promise<boolean> {
  const witness = await readIfPresent(layout.witness);
  if (witness !== undefined) {
    decodeSlots(slotsOf(witness));
    return true;
  }
  if ((await filesIn(layout.log)).length === 0) return false;
  throw new QuorateError(
    "DATA_LOST",
    `${layout.directory}: its witness file is gone, so nobody can tell what this node promised. ` +
      "It must not speak again, since it could vote twice in one term: it stays out, and the others go on without it.",
  );
}

/**
 * What an unfinished making left is made anew, as another incarnation: nothing of it was ever shown to
 * anybody.
 */
async function make(layout: Layout, identity: Identity): Promise<void> {
  await writeIdentity(layout.identity, identity);
  const [zero, one] = newbornSlots(identity.nodeId, identity.incarnation);
  await createDurably(layout.witness, slotFileContent(zero, one));
}

async function openDatabase(layout: Layout): Promise<BatchStore> {
  // LevelDB has no option for file modes. The mode of its directory keeps its files private.
  await createDirectory(layout.log);
  try {
    return await openLevelBatchStore(layout.log);
  } catch (error) {
    if (!(error instanceof LevelOpenError)) throw error;
    if (error.failure === "locked") throw await inUse(layout);
    if (error.failure === "failed") throw failed(layout.directory, error);
    if (!(await promisedNothing(layout))) throw corrupt(layout, error);
    await rm(layout.log, { recursive: true });
    await createDirectory(layout.log);
    return await openLevelBatchStore(layout.log);
  }
}

/**
 * Both slots are good and of no write: a database that is damaged now was damaged while it was being made.
 */
async function promisedNothing(layout: Layout): Promise<boolean> {
  const content = await readIfPresent(layout.witness);
  const slots = content && decodeSlots(slotsOf(content));
  return slots?.every((slot) => slot?.k === 0) ?? false;
}

/** Checks the directory after every write, and unlocks it after the database is closed. */
function locked(layout: Layout, batches: BatchStore, monitor: DirectoryMonitor, unlock: Unlock): BatchStore {
  return {
    write: (operations) => batches.write(operations).then(() => monitor.check()),
    get: (key) => batches.get(key),
    range: (from, to, limit) => batches.range(from, to, limit),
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

function anotherNodes({ directory }: Layout, found: Identity, wanted: NodeId): QuorateError {
  return new QuorateError(
    "WRONG_DIRECTORY",
    `${directory} holds the data of node "${found.nodeId}", and this is node "${wanted}". Start it with the ` +
      `directory of "${wanted}", or as "${found.nodeId}". Nothing was changed.`,
  );
}

function failed(directory: string, cause: Error): QuorateError {
  const advice =
    "Find the cause (a full or failing disk, missing rights?), remove it, and start the node again.";
  return new QuorateError("STORAGE_FAILED", `${directory}: ${cause.message}. ${advice}`, { cause });
}

/**
 * LevelDB itself finds its files damaged: it would fail again at its next compaction, so nothing is written
 * to it.
 */
function corrupt({ directory, log }: Layout, cause: Error): QuorateError {
  return new QuorateError("DATA_LOST", `${directory}: ${corruptionSentence(log, cause)}`, { cause });
}
