/** Decodes LevelDB's write-ahead log and its manifest, which have the format in doc/log_format.md of its source. */
import { Cursor, hasChecksum, hasValue, type KeyVersion } from "./encoding.ts";

const blockBytes = 32_768;
/** A fragment starts with a checksum (4 bytes), a length (2) and a type (1). */
const headerBytes = 7;
const fragmentTypes = { full: 1, first: 2, middle: 3, last: 4 };

interface LogFile {
  readonly records: readonly Buffer[];
  /** True if bytes were skipped. A file that merely ends within a record is not corrupt. */
  readonly isCorrupt: boolean;
}

/**
 * Returns the same records as LevelDB. After a corrupt fragment, it skips the rest of the block, because a search for
 * the next header could find an imitation in a user's value.
 */
function decodeLogFile(file: Buffer): LogFile {
  const records: Buffer[] = [];
  let isCorrupt = false;
  let fragments: Buffer[] | undefined;
  for (let start = 0; start < file.length; start += blockBytes) {
    const block = file.subarray(start, start + blockBytes);
    for (let at = 0, end = 0; at + headerBytes <= block.length; at = end) {
      end = at + headerBytes + block.readUInt16LE(at + 4);
      if (end > block.length && end <= blockBytes) break;
      if (end > block.length || !hasChecksum(block.subarray(at + 6, end), block.readUInt32LE(at))) {
        isCorrupt = true;
        fragments = undefined;
        break;
      }
      const type = block[at + 6];
      const content = block.subarray(at + headerBytes, end);
      if (type === fragmentTypes.full) records.push(content);
      else if (type === fragmentTypes.first) fragments = [content];
      else if (type === fragmentTypes.middle || type === fragmentTypes.last) fragments?.push(content);
      else throw new Error(`a record has the unknown type ${type}`);
      if (type === fragmentTypes.last && fragments !== undefined) records.push(Buffer.concat(fragments));
      if (type === fragmentTypes.full || type === fragmentTypes.last) fragments = undefined;
    }
  }
  return { records, isCorrupt };
}

/** A batch starts with the sequence number of its first operation (8 bytes) and a count (4). */
const batchHeaderBytes = 12;

/** Each record of a write-ahead log is one batch (db/write_batch.cc). */
export function decodeWriteAheadLog(file: Buffer): { versions: readonly KeyVersion[]; isCorrupt: boolean } {
  const { records, isCorrupt } = decodeLogFile(file);
  const versions: KeyVersion[] = [];
  for (const batch of records) {
    const cursor = new Cursor(batch, batchHeaderBytes);
    for (let sequence = Number(batch.readBigUInt64LE(0)); cursor.hasMore; sequence += 1) {
      const type = cursor.varint();
      const key = cursor.string();
      versions.push({ key, sequence, value: hasValue(type) ? cursor.string() : undefined });
    }
  }
  return { versions, isCorrupt };
}

/** The files that make up a database. */
export interface Manifest {
  /** The number of the oldest write-ahead log that is not in a table yet, or 0 if the database was never opened. */
  readonly logNumber: number;
  /** The size of each table, by its number. */
  readonly tables: ReadonlyMap<number, number>;
}

const tags = {
  comparator: 1,
  logNumber: 2,
  nextFileNumber: 3,
  lastSequence: 4,
  compactionPointer: 5,
  deletedTable: 6,
  newTable: 7,
  previousLogNumber: 9,
};
const knownTags = new Set(Object.values(tags));

/** Each record of a manifest changes the set of files (db/version_edit.cc). Returns undefined if it is corrupt. */
export function decodeManifest(file: Buffer): Manifest | undefined {
  const { records, isCorrupt } = decodeLogFile(file);
  const tables = new Map<number, number>();
  let logNumber: number | undefined;
  for (const record of records) {
    for (const cursor = new Cursor(record); cursor.hasMore; ) {
      const tag = cursor.varint();
      if (!knownTags.has(tag)) throw new Error(`a field has the unknown tag ${tag}`);
      if (tag === tags.comparator) {
        cursor.string();
        continue;
      }
      // Every other field starts with a number. For a table, that is its level.
      const number = cursor.varint();
      if (tag === tags.logNumber) logNumber = number;
      else if (tag === tags.compactionPointer) cursor.string();
      else if (tag === tags.deletedTable) tables.delete(cursor.varint());
      else if (tag === tags.newTable) {
        tables.set(cursor.varint(), cursor.varint());
        // The smallest and the largest key.
        cursor.string();
        cursor.string();
      }
    }
  }
  return isCorrupt || logNumber === undefined ? undefined : { logNumber, tables };
}
