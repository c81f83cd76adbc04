/**
 * Rebuilds a cluster that has lost its majority by turning one node's data into a new single-node cluster.
 *
 * Acknowledged writes that this node never received are lost, and unacknowledged writes may appear. Because of this
 * risk, the operator must name the node explicitly, and the old data is kept in a subdirectory.
 */
import { join } from "node:path";
import { invalidArgument } from "@quorate/base";
import { requiredGraceMs } from "@quorate/kv/machine";
import { type Member, membersOf, nodeIdOf } from "@quorate/raft";
import {
  archivePath,
  rebuildRecordName,
  replaceDirectory,
  withDirectoryLog,
  writeDurably,
} from "@quorate/storage/internal";
import { makeLogCluster } from "./applicationLog.ts";
import {
  type DirectoryFacts,
  type DirectoryStore,
  makeNewCluster,
  readDirectoryStore,
} from "./directoryStore.ts";
import type { NewCluster, NewClusterOptions } from "./newCluster.ts";

interface LogRebuildRecord {
  /** The time of the rebuild, in ISO 8601 format. */
  readonly at: string;
  readonly nodeId: string;
  readonly from: {
    readonly clusterId: string;
    readonly incarnation: string;
    readonly members: readonly string[];
    /** The index of the node's last entry. */
    readonly index: number;
    readonly term: number;
    /**
     * Set if this node had lost log entries and had not yet received them again. The value is the last index that its
     * log had before it lost those entries.
     */
    readonly recoveryTargetIndex: number | null;
    /** What was missing or corrupt, and why acknowledged entries may be lost. */
    readonly damage: readonly string[];
    /** The path of the archived data. */
    readonly directory: string;
  };
  readonly to: { readonly clusterId: string; readonly member: string };
}

export interface RebuildRecord extends LogRebuildRecord {
  readonly to: { readonly clusterId: string; readonly member: string; readonly revision: number };
  readonly sessionsEnded: number;
  readonly infiniteSessionsEnded: number;
  readonly graceMs: number;
}

export interface Rebuilt {
  readonly record: RebuildRecord;
  readonly cluster: NewCluster;
}

export interface RebuildOptions extends Partial<Omit<NewClusterOptions, "address">> {
  readonly address?: string | undefined;
  readonly now: Date;
}

/**
 * Replaces the contents of an inspected directory with a new single-node cluster. `address` defaults to the node's
 * previous address.
 */
export function rebuildDirectory(
  { identity: { nodeId, incarnation }, report: { directory } }: DirectoryFacts,
  { now, address, minRevision, skipGracePeriod = false }: RebuildOptions,
): Promise<Rebuilt> {
  const archiveId = `rebuild-${incarnation}`;
  const archive = archivePath(directory, archiveId);
  return replaceDirectory(directory, { archiveId }, async (made) => {
    // Read the store again while the directory is locked, because the node may have run since the inspection.
    const old = await readDirectoryStore(directory);
    const first = {
      directory: made,
      nodeId,
      address: address ?? addressOf(old),
      skipGracePeriod,
      now,
      minRevision,
    };
    const cluster = await makeNewCluster(old, first);
    const { clusterId, member, revision, sessionsEnded, infiniteSessionsEnded, graceMs } = cluster;
    const to = { clusterId, member, revision };
    const record = { ...recordOf(old, archive, now), to, sessionsEnded, infiniteSessionsEnded, graceMs };
    await writeRecord(made, record);
    return { record, cluster };
  });
}

/** Does the same for a directory of `quorate/raft`. Leaves the application's files alone. */
export function rebuildLog(
  { identity, report: { directory } }: DirectoryFacts,
  { now, address }: Pick<RebuildOptions, "now" | "address">,
): Promise<LogRebuildRecord> {
  const archiveId = `rebuild-${identity.incarnation}`;
  return replaceDirectory(directory, { archiveId }, (made) =>
    withDirectoryLog(directory, async (old) => {
      const first = { directory: made, nodeId: identity.nodeId, address: address ?? addressOf(old), now };
      const { clusterId, member } = await makeLogCluster(old, first);
      const record = { ...recordOf(old, archivePath(directory, archiveId), now), to: { clusterId, member } };
      await writeRecord(made, record);
      return record;
    }),
  );
}

function writeRecord(directory: string, record: LogRebuildRecord): Promise<void> {
  const text = `${JSON.stringify(record, undefined, 2)}\n`;
  return writeDurably(join(directory, rebuildRecordName), Buffer.from(text));
}

function recordOf(old: DirectoryFacts, archive: string, now: Date): Omit<LogRebuildRecord, "to"> {
  const { clusterId, identity, configuration, lastIncluded, knownIndex, damage, doubts } = old;
  return {
    at: now.toISOString(),
    nodeId: identity.nodeId,
    from: {
      clusterId,
      incarnation: identity.incarnation,
      members: membersOf(configuration).map(({ id }) => id),
      index: lastIncluded.index,
      term: lastIncluded.term,
      recoveryTargetIndex: knownIndex > lastIncluded.index ? knownIndex : null,
      damage: [...damage, ...doubts],
      directory: archive,
    },
  };
}

/** Returns undefined if the node's member list is lost, or does not include the node. */
export function storedAddress({ configuration, identity }: DirectoryFacts): string | undefined {
  return membersOf(configuration).find(({ id }: Member) => nodeIdOf(id) === identity.nodeId)?.address;
}

function addressOf(old: DirectoryFacts): string {
  const address = storedAddress(old);
  if (address !== undefined) return address;
  throw invalidArgument(
    `No stored member list includes node ${old.identity.nodeId}, so its address is unknown. Specify the address.`,
  );
}

const otherMemberRisks = [
  "If another member has survived, use `quorate doctor` to see whose log is longer.",
  "The other members cannot rejoin with their old data directories. If a majority of them is restarted, two separate " +
    "clusters will accept writes.",
];

/** Describes the possible data loss, for the operator to read before confirming. */
export function formatRebuildRisks({
  damage,
  doubts,
  configuration,
  lastIncluded,
  clusterId,
  store,
}: DirectoryFacts & Partial<DirectoryStore>): readonly string[] {
  const members = membersOf(configuration).map(({ id }) => nodeIdOf(id));
  return [
    `The node belongs to cluster ${clusterId}${members.length === 0 ? "" : `, whose members are ${members.join(", ")}`}.`,
    ...damage,
    `Its log ends at entry ${lastIncluded.index} (term ${lastIncluded.term}). Any later writes are permanently lost.`,
    ...doubts,
    "Its last entries are kept, even if they were never committed.",
    ...(store === undefined
      ? []
      : [
          `The new cluster has ${store.pairs.size} keys, less those that are attached to sessions.`,
          `All sessions and leases end. No lease is granted until ${requiredGraceMs(store) / 1_000} s after the new ` +
            "cluster elects a leader. If no old lease is still in use, you can skip this grace period.",
        ]),
    ...(members.length === 1 ? [] : otherMemberRisks),
  ];
}
