/**
 * Reads a log from a data directory or a backup, without interpreting its commands or its snapshot.
 *
 * The content of such a backup is the snapshot, followed by frames. A frame is a 4-byte length and a record of entries.
 */
import { basename, dirname, resolve } from "node:path";
import { extendChecksum, QuorateError } from "@quorate/base";
import {
  asIndex,
  type Configuration,
  type Entry,
  type Identity,
  incarnationOf,
  type LastIncluded,
  type MemberId,
  nodeIdOf,
  votersOnly,
} from "@quorate/raft";
import { getUint32, putUint32 } from "../bytes.ts";
import { readEntries } from "../log/read.ts";
import { decodeEntry, encodeRecord, endOfEntry } from "../log/records.ts";
import { newestRecord } from "../recovery/decide.ts";
import { type Salvage, salvage } from "../recovery/salvage.ts";
import { type DescribedSnapshot, preamble, type SnapshotExtent } from "../snapshots/format.ts";
import { origin } from "../stateRecord.ts";
import { writeSnapshotFile } from "./backup.ts";
import { DiskSnapshotFiles } from "./files.ts";
import { type Inspection, type Report, withInspection } from "./inspect.ts";
import { SalvagedFiles } from "./openFiles.ts";
import { recordsIn } from "./owner.ts";

const chunkBytes = 1_048_576;
const chunkEntries = 8_192;

/** A snapshot and all later entries, committed or not. Both methods verify what they read. */
export interface LogContent {
  readonly clusterId: string;
  /** Has no members if they are unknown. */
  readonly configuration: Configuration;
  readonly base: SnapshotExtent;
  /** The last entry. */
  readonly lastIncluded: LastIncluded;
  /** See `LogStore.isRestoring`. A backup omits it, because it describes the files of one machine. */
  readonly isRestoring?: true | undefined;
  snapshot(): AsyncIterable<Uint8Array>;
  entries(): AsyncIterable<readonly Entry[]>;
}

export interface DirectoryLog extends LogContent {
  readonly identity: Identity;
  readonly report: Report;
  readonly isApplication: boolean;
  /** The number of voters at the bootstrap. Undefined if the bootstrap record is lost. */
  readonly initialVoters: number | undefined;
  /** The last entry that the node is known to have had. It is above `lastIncluded` if entries were lost. */
  readonly knownIndex: number;
  /** A sentence for each reason why the log may be incomplete. */
  readonly doubts: readonly string[];
  /** A sentence for each part of the directory that is missing or corrupt, even if the log is whole. */
  readonly damage: readonly string[];
}

/**
 * Calls `use` with all that is intact of the log in a directory, whose node may be running. Changes nothing. Rejects
 * with `SNAPSHOT_CORRUPT` if no intact snapshot covers the compacted entries, and with `DATA_LOST` if the directory has
 * no data of a cluster. For `supportedVersion`, see `openDirectory`.
 */
export function withDirectoryLog<Result>(
  directory: string,
  use: (log: DirectoryLog) => Promise<Result>,
  supportedVersion?: number,
): Promise<Result> {
  return withInspection(directory, supportedVersion, async (inspection) => use(await logOf(inspection)));
}

/** Returns true for a directory of `quorate/raft`, and false for the store's. Rejects as `withDirectoryLog` does. */
export async function isApplicationDirectory(directory: string): Promise<boolean> {
  const files = new SalvagedFiles();
  const [record] = await recordsIn(directory, files.readIfPresent).finally(() => files.close());
  if (record !== undefined) return record.isApplication === true;
  return withDirectoryLog(directory, async ({ isApplication }) => isApplication);
}

async function logOf(inspection: Inspection): Promise<DirectoryLog> {
  const { report, sources, stored, damage } = inspection;
  const unreadable = (reason: string): QuorateError =>
    new QuorateError("DATA_LOST", `Cannot read the data in ${report.directory}. ${reason}`);
  const found = await salvage(sources, stored);
  const record = newestRecord(stored);
  const identity = record ? identityOf(record.member) : report.identity;
  if (found === undefined || identity === undefined) {
    throw unreadable(
      "Nothing in it shows that the node was a member of a cluster. Use another node or a backup.",
    );
  }
  const { snapshot, scan, batches, clusterId, knownIndex, configuration = votersOnly([]) } = found;
  const { index, term } = scan.tail.last;
  if (index === 0 && record !== undefined && record.lastIncluded.index > 0) {
    throw new QuorateError(
      "SNAPSHOT_CORRUPT",
      `${report.directory} has no intact snapshot, and its log begins after entry ${record.lastIncluded.index}. ` +
        "Use another node or a backup. Nothing was changed.",
    );
  }
  const base = snapshot?.header ?? { lastIncluded: origin, bytes: 0, checksum: 0 };
  return {
    report,
    identity,
    isApplication: found.isApplication === true,
    initialVoters: found.initialVoters,
    knownIndex,
    doubts: doubtsOf(inspection, found),
    damage,
    isRestoring: record?.isRestoring,
    clusterId,
    configuration,
    base,
    lastIncluded: { index, term },
    snapshot: () =>
      verifiedChunks(base, (at, bytes) =>
        sources.snapshots.read(snapshot!.name, preamble.length + at, bytes),
      ),
    async *entries() {
      for (let done: number = base.lastIncluded.index; done < index; ) {
        const to = asIndex(Math.min(index, done + chunkEntries));
        const read = await readEntries(batches, scan.tail, asIndex(done + 1), to, chunkBytes);
        if (read.kind === "fault") throw unreadable(`In its log, ${read.fault}.`);
        yield read.entries;
        done += read.entries.length;
      }
    },
  };
}

function identityOf(member: MemberId): Identity {
  return { nodeId: nodeIdOf(member), incarnation: incarnationOf(member) };
}

function doubtsOf(
  { start, stored }: Inspection,
  { scan, knownIndex, configuration }: Salvage,
): readonly string[] {
  const lastIndex = scan.tail.last.index;
  const doubts: string[] = [];
  if (knownIndex > lastIndex) {
    doubts.push(`Its log once reached entry ${knownIndex}, but the entries after ${lastIndex} were lost.`);
  } else if (start?.plan.outcome === "recovering") {
    doubts.push("Its last entries may not be those that it acknowledged.");
  }
  if (start === undefined) {
    doubts.push("Its superblock is damaged or outdated, so it may have lost later entries.");
  }
  if (configuration === undefined) doubts.push("Its member list is lost.");
  const reporters = newestRecord(stored)?.rollbackReport?.reporters.join(" and ");
  if (reporters !== undefined) doubts.push(`${reporters} reported that this directory is an older copy.`);
  return doubts;
}

type ReadContent = (offset: number, bytes: number) => Promise<Uint8Array>;

/** Reads a snapshot. Throws `SNAPSHOT_CORRUPT` after the last chunk if the checksum differs. */
export async function* verifiedChunks(
  { lastIncluded, bytes, checksum }: SnapshotExtent,
  read: ReadContent,
): AsyncIterable<Uint8Array> {
  let sum = 0;
  for (let offset = 0; offset < bytes; offset += chunkBytes) {
    const chunk = await read(offset, Math.min(chunkBytes, bytes - offset));
    sum = extendChecksum(sum, chunk);
    yield chunk;
  }
  if (sum !== checksum) {
    throw new QuorateError("SNAPSHOT_CORRUPT", `The snapshot at entry ${lastIncluded.index} is corrupt.`);
  }
}

/** Writes a backup as `writeSnapshotFile` does, and reports the number of bytes written so far. */
export async function writeLogBackup(
  path: string,
  log: LogContent,
  onProgress: (bytes: number) => void,
): Promise<void> {
  const { clusterId, configuration, base, lastIncluded } = log;
  const membership = { clusterId, genesis: 0, isApplication: true } as const;
  const metadata = {
    lastIncluded,
    chain: 0,
    configuration: { index: asIndex(0), configuration },
    membership,
    base,
  };
  await writeSnapshotFile(path, metadata, backupContent(log), onProgress);
}

async function* backupContent(log: LogContent): AsyncIterable<Uint8Array> {
  yield* log.snapshot();
  for await (const entries of log.entries()) {
    const { bytes } = encodeRecord(entries, 0);
    const length = new Uint8Array(4);
    putUint32(length, 0, bytes.length);
    yield* [length, bytes];
  }
}

/** Takes the result of `inspectSnapshotFile`. A node's own snapshot file is a backup without entries. */
export function logOfBackup(
  path: string,
  { header, membership, base = header }: DescribedSnapshot,
): LogContent {
  const files = new DiskSnapshotFiles(dirname(resolve(path)));
  const corrupt = (): QuorateError =>
    new QuorateError("SNAPSHOT_CORRUPT", `${path} has missing or corrupt entries. Use another backup.`);
  const read: ReadContent = async (offset, bytes) => {
    if (offset + bytes > header.bytes) throw corrupt();
    return files.read(basename(path), preamble.length + offset, bytes);
  };
  return {
    clusterId: membership.clusterId,
    configuration: header.configuration.configuration,
    base,
    lastIncluded: header.lastIncluded,
    snapshot: () => verifiedChunks(base, read),
    async *entries() {
      let last = base.lastIncluded;
      for (let offset = base.bytes; offset < header.bytes; ) {
        const record = await read(offset + 4, getUint32(await read(offset, 4), 0));
        const entries: Entry[] = [];
        for (let at = 0; at < record.length; at = endOfEntry(record, at)) {
          const entry = decodeEntry(record.subarray(at, endOfEntry(record, at)))?.entry;
          if (entry?.index !== last.index + 1 || entry.term < last.term) throw corrupt();
          entries.push(entry);
          last = entry;
        }
        yield entries;
        offset += 4 + record.length;
      }
      if (last.index !== header.lastIncluded.index || last.term !== header.lastIncluded.term) throw corrupt();
    },
  };
}
