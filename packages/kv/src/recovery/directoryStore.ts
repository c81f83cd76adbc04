/**
 * The store of a stopped node, rebuilt from its directory: the newest snapshot, and every entry after it, whether it
 * was committed or not. Nobody can tell from one directory alone, and an entry that was not committed may have been.
 */
import {
  type Boundary,
  type Configuration,
  type Identity,
  type NodeId,
  QuorateError,
  systemRandom,
} from "@quorate/raft";
import { examine, openDirectory, type Report } from "@quorate/storage";
import type { StoreState } from "../machine/index.ts";
import {
  bearNewCluster,
  type NewCluster,
  type NewClusterOptions,
  replayLog,
  type StoreAt,
  startRevision,
} from "./newCluster.ts";

export interface DirectoryStore {
  readonly store: StoreState;
  /** The last entry that is in it. */
  readonly boundary: Boundary;
  readonly configuration: Configuration;
  readonly clusterId: string;
  readonly identity: Identity;
  /** What was found before it was opened. */
  readonly report: Report;
}

/**
 * Opens the directory as a start of its node does, and closes it again. Rejects `DIRECTORY_IN_USE` where the node runs,
 * `DATA_LOST` or `WRONG_DIRECTORY` where it is none that starts as a member of a cluster.
 */
export async function readDirectoryStore(directory: string): Promise<DirectoryStore> {
  const report = await examine(directory);
  const { identity, prognosis, verdict } = report;
  if (identity === undefined || !["voter", "mute"].includes(prognosis)) {
    throw new QuorateError("DATA_LOST", `${directory} holds no store that can be taken from it. ${verdict}`);
  }
  const log = await openDirectory(directory, { nodeId: identity.nodeId, random: systemRandom() });
  try {
    const { standing } = log;
    if (standing.kind !== "born") throw new QuorateError("DATA_LOST", `${directory} is of no cluster.`);
    const { restored, birth } = standing;
    const { store, boundary } = await replayLog(log, restored);
    const configuration = restored.configurations.at(-1)?.configuration ?? birth.configuration;
    return { store, boundary, configuration, clusterId: birth.clusterId, identity: log.identity, report };
  } finally {
    await log.close();
  }
}

export interface FirstMember extends NewClusterOptions {
  /** A directory that is empty, or is not there. */
  readonly directory: string;
  readonly nodeId: NodeId;
}

/** Changes `store`. The caller has seen to it that the directory is empty. */
export async function makeNewCluster(from: StoreAt, first: FirstMember): Promise<NewCluster> {
  startRevision(from.store, first); // Throws before the directory is created.
  const random = systemRandom();
  const log = await openDirectory(first.directory, { nodeId: first.nodeId, random });
  try {
    return await bearNewCluster(log, random, from, first);
  } finally {
    await log.close();
  }
}
