/**
 * Rebuilds the store of a node from its newest snapshot and all later entries. One directory alone
 * does not show which entries were committed, so all entries are applied.
 */

import { QuorateError, systemRandom } from "@quorate/base";
import type { StoreState } from "@quorate/kv/machine";
import { latestClusterVersion } from "@quorate/protocol";
import type { Configuration, Identity, LastIncluded, NodeId } from "@quorate/raft";
import { openDirectory, type Report } from "@quorate/storage";
import { type DirectoryLog, withDirectoryLog } from "@quorate/storage/internal";
import {
  bootstrapFromStore,
  type NewCluster,
  type NewClusterOptions,
  type Predecessor,
  replayStore,
  startRevision,
} from "./newCluster.ts";

export interface DirectoryStore {
  readonly store: StoreState;
  /** The last entry applied to the store. */
  readonly lastIncluded: LastIncluded;
  readonly configuration: Configuration;
  readonly clusterId: string;
  readonly identity: Identity;
  /** The result of inspecting the directory. */
  readonly report: Report;
}

/** Reads the store from a copy of the directory, and changes nothing. Rejects as `withDirectoryLog` does. */
export function readDirectoryStore(directory: string): Promise<DirectoryStore> {
  const read = async ({ snapshot, entries, base, ...log }: DirectoryLog): Promise<DirectoryStore> => {
    const content = base.lastIncluded.index > 0 ? snapshot() : undefined;
    return { ...log, store: await replayStore(content, entries()) };
  };
  return withDirectoryLog(directory, read, latestClusterVersion);
}

/** Throws `DATA_LOST` if a backup of the directory could lack acknowledged writes. */
export function assertWholeLog({
  report,
  lastIncluded,
}: Pick<DirectoryLog, "report" | "lastIncluded">): void {
  if (report.startupOutcome === "voter") return;
  const loss = report.startupOutcome === "recovering" ? "has lost the" : "may have lost";
  throw new QuorateError(
    "DATA_LOST",
    `${report.directory} ${loss} entries after ${lastIncluded.index}. Back up another node.`,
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
