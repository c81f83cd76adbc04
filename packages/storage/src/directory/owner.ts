/** Checks that a directory is the one that the node is meant to use. None of these functions changes anything. */
import { dirname, join } from "node:path";
import { errorCode, QuorateError } from "@quorate/base";
import type { Identity, NodeId } from "@quorate/raft";
import { slotsOf } from "../log/slots.ts";
import { decodeSlots } from "../log/superblock.ts";
import type { StateRecord } from "../stateRecord.ts";
import { filesIn, readIfPresent } from "./files.ts";
import { isNodeFile, type Layout, layoutOf } from "./layout.ts";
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
  return decodeSlots(content && slotsOf(content))?.filter((record) => record !== undefined) ?? [];
}

/** Returns true if the superblock shows that the node belongs to no cluster yet. */
export async function isUninitialized(directory: string): Promise<boolean> {
  const records = await recordsIn(directory);
  return records.length > 0 && records.every(({ membership }) => membership === undefined);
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
 * Rejects if the parent or a subdirectory of a new directory holds a node of the same kind. The path is then probably
 * off by one level, as after a restore, and the node would serve an empty cluster beside the real data.
 */
export async function assertNotNested(
  { directory }: Layout,
  { isApplication = false }: Owner,
): Promise<void> {
  const names = (await filesIn(directory)).filter((name) => isData(name) && !name.startsWith(archivePrefix));
  for (const other of [dirname(directory), ...names.map((name) => join(directory, name))]) {
    if (!(await holdsNode(other, isApplication).catch(ignoreInaccessible))) continue;
    throw refusal(
      `${directory} has no data of its own, but ${other} is the data directory of a node. Use that directory. ` +
        "To start without its data, choose a directory that neither contains it nor is inside it.",
    );
  }
}

async function holdsNode(directory: string, isApplication: boolean): Promise<boolean> {
  return (await recordsIn(directory)).some((record) => (record.isApplication ?? false) === isApplication);
}

/** A rejection handler for a neighbour that is a plain file, or that belongs to another user. */
function ignoreInaccessible(error: unknown): false {
  if (["ENOTDIR", "EISDIR", "ELOOP", "EACCES", "EPERM"].includes(String(errorCode(error)))) return false;
  throw error;
}

function refusal(message: string): QuorateError {
  return new QuorateError("WRONG_DIRECTORY", `${message} Nothing was changed.`);
}
