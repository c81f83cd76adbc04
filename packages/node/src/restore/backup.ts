/** Saves, inspects and restores backup files. */
import { QuorateError } from "@quorate/base";
import type { StoreSnapshot } from "@quorate/client";
import { withVersionCheck } from "@quorate/kv";
import {
  type ContentRestoration,
  comparableDigest,
  restoreBackup,
  type StoreState,
  sessions,
  sizeOf,
  verifyBackup,
  viewOf,
  writeBackup,
} from "@quorate/kv/machine";
import {
  asIndex,
  asTerm,
  type Configuration,
  type ConfigurationAt,
  isMemberId,
  isNodeId,
  type Learner,
  type Member,
  membersOf,
  type NodeId,
  nodeIdOf,
} from "@quorate/raft";
import {
  type DescribedSnapshot,
  inspectSnapshotFile,
  readSnapshotFile,
  writeSnapshotFile,
} from "@quorate/storage";
import { replaceDirectory } from "@quorate/storage/internal";
import { noDirectives } from "../autopilot/policy.ts";
import { assertWholeLog, makeNewCluster, readDirectoryStore } from "./directoryStore.ts";
import { lastingDirectives, type NewCluster, type NewClusterOptions, type OnProgress } from "./newCluster.ts";

/** A summary of a snapshot file that was fully read and verified. */
export interface SnapshotSummary {
  readonly path: string;
  /** The id of the source cluster. */
  readonly clusterId: string;
  /** The index of the last included entry. */
  readonly index: number;
  readonly term: number;
  readonly revision: number;
  /** The cluster version, which a release must support to restore the file. */
  readonly version: number;
  readonly pairs: number;
  readonly sessions: number;
  readonly leases: number;
  readonly messages: number;
  /** The digest of the corruption check, in hexadecimal. It is equal on all healthy nodes at the same `index`. */
  readonly digest: string;
  /** The length of the content in bytes. */
  readonly bytes: number;
  /** The CRC-32 of the content. */
  readonly checksum: number;
  /** The node ids of the source cluster's members. */
  readonly members: readonly string[];
}

/**
 * Saves the store of a stopped node to a file, including entries that may not have been committed. Rejects with
 * `IN_USE` if the node is running, and with `DATA_LOST` if it has lost entries.
 */
export async function saveDirectory(
  directory: string,
  path: string,
  onProgress?: OnProgress,
): Promise<SnapshotSummary> {
  const found = await readDirectoryStore(directory);
  if (found.report.pid !== undefined) {
    throw new QuorateError(
      "IN_USE",
      `A running node (pid ${found.report.pid}) has ${directory} open, and may lack the latest writes. ` +
        "To back up a running cluster, use --endpoints instead of --data-dir. If it has no quorum, stop the node first.",
    );
  }
  assertWholeLog(found);
  const { store, lastIncluded, clusterId } = found;
  const configuration = { ...found.configuration, directives: lastingDirectives(found) };
  const at: ConfigurationAt = { index: asIndex(0), configuration };
  const metadata = { lastIncluded, chain: 0, configuration: at, membership: { clusterId, genesis: 0 } };
  await writeSnapshotFile(path, metadata, writeBackup(viewOf(store)), (bytes) =>
    onProgress?.("Saving", bytes),
  );
  return inspectSnapshot(path, await inspectSnapshotFile(path), onProgress);
}

/** Saves a snapshot from a running node to a file. */
export async function saveStoreSnapshot(
  snapshot: StoreSnapshot,
  path: string,
  onProgress?: OnProgress,
): Promise<SnapshotSummary> {
  const { index, raftTerm, members } = snapshot;
  const metadata = {
    lastIncluded: { index: asIndex(index), term: asTerm(raftTerm) },
    chain: 0,
    configuration: { index: asIndex(0), configuration: configurationOf(snapshot) },
    membership: { clusterId: members.clusterId, genesis: 0 },
  };
  await writeSnapshotFile(path, metadata, snapshot.content(), (bytes) => onProgress?.("Saving", bytes));
  return inspectSnapshot(path, await inspectSnapshotFile(path), onProgress);
}

async function* counted(
  chunks: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
  report: (bytes: number) => void,
): AsyncGenerator<Uint8Array> {
  let bytes = 0;
  for await (const chunk of chunks) {
    yield chunk;
    bytes += chunk.length;
    report(bytes);
  }
}

function configurationOf({ members: { members, targetVoters }, pinned }: StoreSnapshot): Configuration {
  const voters: Member[] = [];
  const learners: Learner[] = [];
  for (const { member, endpoint, role, promotes } of members) {
    if (!isMemberId(member)) continue;
    const one = { id: member, address: endpoint };
    if (role === "voter") voters.push(one);
    else learners.push({ ...one, promotes, replaces: undefined });
  }
  const pinnedVoters = pinned.voters.filter(isNodeId);
  const pinnedLearners = pinned.learners.filter(isNodeId);
  const directives = { ...noDirectives, targetVoters, pinnedVoters, pinnedLearners };
  return { voters, outgoing: [], learners, directives };
}

/** `file` is the result of `inspectSnapshotFile`, which verifies the checksum. */
export async function inspectSnapshot(
  path: string,
  file: DescribedSnapshot,
  onProgress?: OnProgress,
): Promise<SnapshotSummary> {
  return (await loadSnapshot(path, file, verifyBackup, onProgress)).summary;
}

async function loadSnapshot(
  path: string,
  { format, header, membership }: DescribedSnapshot,
  start: (format: number) => ContentRestoration,
  onProgress?: OnProgress,
): Promise<{ summary: SnapshotSummary; store: StoreState }> {
  const restoration = start(format);
  const pieces = counted(readSnapshotFile(path, header), (read) =>
    onProgress?.("Verifying", read, header.bytes),
  );
  for await (const piece of pieces) withVersionCheck(() => restoration.add(piece));
  const store = restoration.finish();
  const { lastIncluded, bytes, checksum, configuration } = header;
  const members = membersOf(configuration.configuration).map(({ id }) => nodeIdOf(id));
  const summary: SnapshotSummary = {
    path,
    clusterId: membership.clusterId,
    index: lastIncluded.index,
    term: lastIncluded.term,
    revision: store.revision,
    version: store.version,
    pairs: store.pairs.size,
    sessions: sessions(store).size,
    leases: store.leases.size,
    messages: [...store.queues.byName.values()].reduce((sum, queue) => sum + sizeOf(queue), 0),
    digest: comparableDigest(store)
      .map((word) => word.toString(16).padStart(8, "0"))
      .join(""),
    bytes,
    checksum,
    members,
  };
  return { summary, store };
}

/**
 * Creates a new single-node cluster from a snapshot file that `inspectSnapshotFile` has verified. Rejects with
 * `INVALID_ARGUMENT` if the directory is not empty. If the content is invalid, rejects with `SNAPSHOT_CORRUPT` before
 * creating anything.
 */
export async function restoreSnapshot(
  path: string,
  file: DescribedSnapshot,
  { dataDir, nodeId, ...options }: { readonly dataDir: string; readonly nodeId: NodeId } & NewClusterOptions,
): Promise<NewCluster> {
  const { store, summary } = await loadSnapshot(path, file, restoreBackup, options.onProgress);
  const {
    lastIncluded,
    configuration: { configuration },
  } = file.header;
  const from = { store, lastIncluded, configuration, clusterId: summary.clusterId };
  return replaceDirectory(dataDir, {}, (directory) =>
    makeNewCluster(from, { directory, nodeId, ...options }),
  );
}
