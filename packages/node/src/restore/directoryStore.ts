/**
 * Rebuilds the store of a node from its newest snapshot and all later entries. One directory alone
 * does not show which entries were committed, so all entries are applied.
 */

import { QuorateError, shellArguments, systemRandom } from "@quorate/base";
import type { StoreState } from "@quorate/kv/machine";
import { latestClusterVersion } from "@quorate/protocol";
import type { NodeId } from "@quorate/raft";
import { openDirectory } from "@quorate/storage";
import { type DirectoryLog, withDirectoryLog } from "@quorate/storage/internal";
import {
  bootstrapFromStore,
  type NewCluster,
  type NewClusterOptions,
  type Predecessor,
  replayStore,
  startRevision,
} from "./newCluster.ts";

/** What the offline tools know about either kind of directory. */
export type DirectoryFacts = Omit<DirectoryLog, "snapshot" | "entries" | "base">;

export interface DirectoryStore extends DirectoryFacts {
  /** The store after the entry `lastIncluded`. */
  readonly store: StoreState;
}

/** Reads the store, and changes nothing. Rejects as `withDirectoryLog` does. */
export function readDirectoryStore(directory: string): Promise<DirectoryStore> {
  const read = async ({ snapshot, entries, base, ...log }: DirectoryLog): Promise<DirectoryStore> => {
    const content = base.lastIncluded.index > 0 ? snapshot() : undefined;
    return { ...log, store: await replayStore(content, entries()) };
  };
  return withDirectoryLog(directory, read, latestClusterVersion);
}

/** Throws `DATA_LOST` if a backup of the directory could lack acknowledged writes. */
export function assertWholeLog({ report, doubts }: DirectoryFacts): void {
  if (doubts.length === 0) return;
  throw new QuorateError(
    "DATA_LOST",
    `A backup of ${report.directory} could be incomplete. ${doubts.join(" ")} Back up another node. ` +
      `If there is none, run \`quorate rebuild ${shellArguments(report.directory)}\` first.`,
  );
}

export interface FirstMember extends NewClusterOptions {
  /** A directory that is empty or does not exist. */
  readonly directory: string;
  readonly nodeId: NodeId;
}

/**
 * Creates the data directory of a new single-node cluster. Modifies `from.store`. The caller must ensure that
 * the directory is empty.
 */
export async function makeNewCluster(from: Predecessor, first: FirstMember): Promise<NewCluster> {
  startRevision(from.store, first); // If the revision is invalid, throws before the directory is created.
  const random = systemRandom();
  const log = await openDirectory(first.directory, { nodeId: first.nodeId, random });
  try {
    return await bootstrapFromStore(log, random, from, first);
  } finally {
    await log.close();
  }
}
