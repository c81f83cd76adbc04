/**
 * Rebuilds the store of a stopped node from its newest snapshot and all later entries. One directory alone
 * does not show which entries were committed, so all entries are applied.
 */

import { QuorateError, systemRandom } from "@quorate/base";
import type { StoreState } from "@quorate/kv/machine";
import { latestClusterVersion } from "@quorate/protocol";
import type { Configuration, Identity, LastIncluded, NodeId } from "@quorate/raft";
import { inspectDirectory, openDirectory, type Report } from "@quorate/storage";
import {
  bootstrapFromStore,
  type NewCluster,
  type NewClusterOptions,
  type Predecessor,
  replayLog,
  startRevision,
} from "./newCluster.ts";

export interface DirectoryStore {
  readonly store: StoreState;
  /** The last entry applied to the store. */
  readonly lastIncluded: LastIncluded;
  readonly configuration: Configuration;
  readonly clusterId: string;
  readonly identity: Identity;
  /** The result of inspecting the directory before it was opened. */
  readonly report: Report;
}

/**
 * Opens the directory as a starting node would, reads the store, and closes the directory. Rejects with
 * `IN_USE` if the node is running, and with `DATA_LOST` or `WRONG_DIRECTORY` if the node would be
 * unable to start as a cluster member.
 */
export async function readDirectoryStore(directory: string): Promise<DirectoryStore> {
  const report = await inspectDirectory(directory, latestClusterVersion);
  const { identity, startupOutcome, verdict } = report;
  if (identity === undefined || !["voter", "recovering"].includes(startupOutcome)) {
    throw new QuorateError("DATA_LOST", `Cannot read the data in ${directory}. ${verdict}`);
  }
  const log = await openDirectory(directory, { nodeId: identity.nodeId, random: systemRandom() });
  try {
    const { lifecycle } = log;
    if (lifecycle.kind !== "initialized")
      throw new QuorateError("DATA_LOST", `${directory} does not belong to a cluster.`);
    const { restored, bootstrap } = lifecycle;
    const { store, lastIncluded } = await replayLog(log, restored);
    const configuration = restored.configurations.at(-1)?.configuration ?? bootstrap.configuration;
    return {
      store,
      lastIncluded,
      configuration,
      clusterId: bootstrap.clusterId,
      identity: log.identity,
      report,
    };
  } finally {
    await log.close();
  }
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
