/** Checks that a directory is the one that the node is meant to use. None of these functions changes anything. */
import { stat } from "node:fs/promises";
import { dirname, join } from "node:path";
import { errorCode, errorText, QuorateError } from "@quorate/base";
import type { Identity, NodeId } from "@quorate/raft";
import { equalBytes } from "../bytes.ts";
import { slotsOf } from "../log/slots.ts";
import { decodeSlots } from "../log/superblock.ts";
import { preamble } from "../snapshots/format.ts";
import type { StateRecord } from "../stateRecord.ts";
import { filesIn, readAt, readIfPresent, withFile } from "./files.ts";
import { isNew, isNodeFile, type Layout, layoutOf } from "./layout.ts";
import { archivePrefix, isData } from "./staging.ts";

interface Owner {
  readonly nodeId: NodeId;
  readonly isApplication?: boolean;
}

/** Returns the intact state records in the superblock. Throws if their format is unsupported. */
export async function recordsIn(
  directory: string,
  read: typeof readIfPresent = readIfPresent,
): Promise<readonly StateRecord[]> {
  const content = await read(layoutOf(directory).superblock);
  try {
    return decodeSlots(content && slotsOf(content))?.filter((record) => record !== undefined) ?? [];
  } catch (cause) {
    // The directory may be a neighbour of the one that the user named.
    throw cause instanceof QuorateError
      ? new QuorateError(cause.code, `${directory}: ${cause.message}`)
      : cause;
  }
}

/** Returns null if the node belongs to no cluster yet, and undefined if its superblock is missing or corrupt. */
export async function clusterIdIn(directory: string): Promise<string | null | undefined> {
  const records = await recordsIn(directory);
  if (records.length === 0) return undefined;
  return records.find(({ membership }) => membership)?.membership?.clusterId ?? null;
}

/** Also returns true for a damaged directory, whose damage the start reports. */
export async function holdsCluster(directory: string): Promise<boolean> {
  try {
    const clusterId = await clusterIdIn(directory);
    return clusterId === undefined ? !(await isNew(layoutOf(directory))) : clusterId !== null;
  } catch (cause) {
    if (cause instanceof QuorateError) throw cause;
    throw new QuorateError("STORAGE_FAILED", `Cannot read ${directory}: ${errorText(cause)}.`, { cause });
  }
}

/**
 * Rejects if the directory belongs to another node or to the other kind of node, or if a new node would take over a
 * file of the application.
 */
export async function assertOwner(
  { directory }: Layout,
  identity: Identity | undefined,
  { nodeId, isApplication = false }: Owner,
): Promise<void> {
  if (identity !== undefined && identity.nodeId !== nodeId) {
    throw refusal(
      `${directory} belongs to node "${identity.nodeId}", but this is node "${nodeId}". Use the data ` +
        `directory of "${nodeId}", or start the node as "${identity.nodeId}".`,
    );
  }
  if (await holdsNode(directory, !isApplication)) {
    const owner = isApplication
      ? "the key-value store. Open it with join() or quorate node"
      : "quorate/raft. Open it with startNode()";
    throw refusal(`${directory} belongs to a node of ${owner}, or choose another data directory.`);
  }
  if (!isApplication || identity !== undefined) return;
  const taken = (await filesIn(directory)).filter(isNodeFile);
  if (taken.length === 0 || taken.includes("superblock")) return;
  throw refusal(
    `${directory} already contains "${taken[0]}", and a new node needs that name. Rename it, or choose another data directory.`,
  );
}

/**
 * Rejects if a new node would serve an empty cluster beside the data that it is probably meant to have: a backup in its
 * directory, or a node of the same kind in the parent or a subdirectory, so that the path is off by one level.
 */
export async function assertNoDataNearby(
  { directory, snapshots }: Layout,
  { isApplication = false }: Owner,
): Promise<void> {
  for (const folder of [directory, snapshots]) await assertNoBackupIn(folder);
  for (const other of [dirname(directory), ...(await pathsIn(directory))]) {
    if (!(await holdsNode(other, isApplication).catch(ignoreInaccessible))) continue;
    throw refusal(
      `${directory} has no data of its own, but ${other} is the data directory of a node. Use that directory. ` +
        "To start without its data, choose a directory that neither contains it nor is inside it.",
    );
  }
}

export async function assertNoBackupIn(folder: string): Promise<void> {
  for (const path of await pathsIn(folder)) {
    if (!(await isSnapshotFile(path).catch(ignoreInaccessible))) continue;
    throw refusal(
      `${path} is a backup, and a node does not load it from there. Move it elsewhere. To use its data, then run ` +
        "`quorate snapshot restore` for one node.",
    );
  }
}

async function isSnapshotFile(path: string): Promise<boolean> {
  // Opening a named pipe would block.
  if (!(await stat(path)).isFile()) return false;
  return equalBytes(await withFile(path, "r", (handle) => readAt(handle, 0, preamble.length)), preamble);
}

async function pathsIn(folder: string): Promise<readonly string[]> {
  const names = (await filesIn(folder)).filter((name) => isData(name) && !name.startsWith(archivePrefix));
  return names.map((name) => join(folder, name));
}

async function holdsNode(directory: string, isApplication: boolean): Promise<boolean> {
  return (await recordsIn(directory)).some((record) => (record.isApplication ?? false) === isApplication);
}

/** A rejection handler for a neighbour that is not of the expected type, or that belongs to another user. */
function ignoreInaccessible(error: unknown): false {
  if (["ENOENT", "ENOTDIR", "EISDIR", "ELOOP", "EACCES", "EPERM"].includes(String(errorCode(error)))) {
    return false;
  }
  throw error;
}

function refusal(message: string): QuorateError {
  return new QuorateError("WRONG_DIRECTORY", `${message} Nothing was changed.`);
}
