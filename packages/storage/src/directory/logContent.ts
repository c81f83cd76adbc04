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
  nodeIdOf,
} from "@quorate/raft";
import { getUint32, putUint32 } from "../bytes.ts";
import { positionAt, readEntries, restoredState } from "../log/read.ts";
import { decodeEntry, encodeRecord, endOfEntry } from "../log/records.ts";
import { type DescribedSnapshot, preamble, type SnapshotExtent } from "../snapshots/format.ts";
import { origin } from "../stateRecord.ts";
import { writeSnapshotFile } from "./backup.ts";
import { DiskSnapshotFiles } from "./files.ts";
import { type DirectoryCopy, type Report, withCopy } from "./inspect.ts";

const chunkBytes = 1_048_576;
const chunkEntries = 8_192;

/** A snapshot and all later entries, committed or not. Both methods verify what they read. */
export interface LogContent {
  readonly clusterId: string;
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
}

/**
 * Calls `use` with the log of a directory, whose node may be running. Changes nothing. Rejects with `SNAPSHOT_CORRUPT`
 * if no intact snapshot covers the compacted entries, and with `DATA_LOST` if the directory has no usable log.
 * The log may have lost its last entries, as its report shows. For `supportedVersion`, see `openDirectory`.
 */
export function withDirectoryLog<Result>(
  directory: string,
  use: (log: DirectoryLog) => Promise<Result>,
  supportedVersion?: number,
): Promise<Result> {
  return withCopy(directory, supportedVersion, async (copy) => use(await logOfCopy(copy)));
}

async function logOfCopy({ report, data }: DirectoryCopy): Promise<DirectoryLog> {
  const unreadable = (reason: string): QuorateError =>
    new QuorateError("DATA_LOST", `Cannot read the data in ${report.directory}. ${reason}`);
  if (data?.plan.bootstrap === undefined || data.plan.record.rollbackReport !== undefined)
    throw unreadable(report.verdict);
  const { bootstrap, record, scan, keepTo, lastIncluded: start } = data.plan;
  const [newest] = data.plan.snapshots;
  if (start.index < record.lastIncluded.index) {
    throw new QuorateError(
      "SNAPSHOT_CORRUPT",
      `${report.directory} has no intact snapshot, and its log begins after entry ${record.lastIncluded.index}. ` +
        "Use another node or a backup. Nothing was changed.",
    );
  }
  const last = keepTo === start.index ? start : await positionAt(data.batches, scan.tail, keepTo);
  if (last === undefined) throw unreadable(`Entry ${keepTo} is missing or corrupt.`);
  const { configurations } = restoredState({ ...record, last }, bootstrap, scan, newest?.header);
  const base = newest?.header ?? { lastIncluded: origin, bytes: 0, checksum: 0 };
  return {
    report,
    isRestoring: record.isRestoring,
    identity: { nodeId: nodeIdOf(record.member), incarnation: incarnationOf(record.member) },
    clusterId: bootstrap.clusterId,
    configuration: configurations.at(-1)!.configuration,
    base,
    lastIncluded: { index: last.index, term: last.term },
    snapshot: () =>
      verifiedChunks(base, (at, bytes) => data.snapshots.read(newest!.name, preamble.length + at, bytes)),
    async *entries() {
      for (let done: number = base.lastIncluded.index; done < keepTo; ) {
        const to = asIndex(Math.min(keepTo, done + chunkEntries));
        const read = await readEntries(data.batches, scan.tail, asIndex(done + 1), to, chunkBytes);
        if (read.kind === "fault") throw unreadable(`In its log, ${read.fault}.`);
        yield read.entries;
        done += read.entries.length;
      }
    },
  };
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
  if (sum !== checksum)
    throw new QuorateError("SNAPSHOT_CORRUPT", `The snapshot at entry ${lastIncluded.index} is corrupt.`);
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
