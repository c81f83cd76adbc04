/**
 * Reads a LevelDB database from its files, and changes none of them.
 *
 * LevelDB cannot be asked what a directory contains. Opening it replaces files, deletes a write-ahead log that it could
 * not read, and ignores the checksums of tables, so that a block of zeros aborts the process. Recovery and the offline
 * tools therefore decide on this reader's result, which consists of the records that match their checksums.
 */
import { join } from "node:path";
import { errorText, partitionPoint, QuorateError } from "@quorate/base";
import type { BatchOperation, BatchStore } from "@quorate/raft";
import type { KeyVersion } from "./encoding.ts";
import { decodeManifest, decodeWriteAheadLog } from "./logFile.ts";
import { decodeTable } from "./table.ts";

/** An open file. It stays readable if it is deleted. */
export interface ReadableFile {
  readonly bytes: number;
  /** Reads fewer bytes only at the end of the file. */
  read(offset: number, maxBytes: number): Promise<Buffer>;
}

export interface FileSource {
  list(folder: string): Promise<readonly string[]>;
  /** Returns undefined if the file does not exist. */
  open(path: string): Promise<ReadableFile | undefined>;
  readIfPresent(path: string): Promise<Buffer | undefined>;
}

export interface StoredDatabase extends Pick<BatchStore, "get" | "range"> {
  /** False if LevelDB has yet to create the database. */
  readonly exists: boolean;
  /** Why LevelDB must not open these files, such as "000005.ldb is corrupt". Empty if it may. */
  readonly faults: readonly string[];
  /** The names of the write-ahead logs that LevelDB will replay. */
  readonly logs: readonly string[];
  /** The names of the write-ahead logs with a torn or corrupt record, which LevelDB will skip too. */
  readonly tornLogs: readonly string[];
  /** The latest operation on each key whose latest operation is in a write-ahead log. */
  readonly logged: readonly BatchOperation[];
  /** The total sizes of the tables and of the write-ahead logs. */
  readonly bytes: { readonly tables: number; readonly logs: number };
}

/** A second name of a write-ahead log, which LevelDB does not know and therefore cannot delete. */
export const keptSuffix = ".kept";
const dataFileName = /^(\d+)\.(ldb|log|log\.kept)$/;

interface DataFile {
  readonly name: string;
  readonly number: number;
  readonly kind: "ldb" | "log" | "log.kept";
  readonly file: ReadableFile;
}

/** A value in a table, which stays on disk because the tables may be larger than the memory. */
interface Extent {
  readonly file: ReadableFile;
  readonly offset: number;
  readonly length: number;
}

interface Latest {
  readonly sequence: number;
  readonly value: Buffer | Extent | undefined;
  readonly isLogged: boolean;
}

/** Rejects with `UNSUPPORTED_VERSION` if a file has intact bytes that cannot be decoded. */
export async function readDatabase(folder: string, source: FileSource): Promise<StoredDatabase> {
  const { exists, files, fault } = await findFiles(folder, source);
  const faults = fault === undefined ? [] : [fault];
  const tornLogs: string[] = [];
  const latest = new Map<string, Latest>();
  for (const { name, kind, file } of files) {
    const content = await file.read(0, file.bytes);
    const isLogged = kind !== "ldb";
    const { versions, isCorrupt } = decoded(
      join(folder, name),
      content,
      isLogged ? decodeWriteAheadLog : decodeTable,
    );
    if (isCorrupt && isLogged) tornLogs.push(name);
    else if (isCorrupt) faults.push(`${name} is corrupt`);
    // The value from a compressed block has no place in the file, so it stays in memory.
    const locate = ({ value }: KeyVersion): Latest["value"] =>
      isLogged || value?.buffer !== content.buffer
        ? value
        : { file, offset: value.byteOffset - content.byteOffset, length: value.length };
    for (const version of versions) {
      const key = textOf(version.key);
      const { sequence } = version;
      if (sequence > (latest.get(key)?.sequence ?? -1)) {
        latest.set(key, { sequence, value: locate(version), isLogged });
      }
    }
  }
  const bytesOf = (wanted: DataFile["kind"]): number =>
    files.reduce((sum, { kind, file }) => sum + (kind === wanted ? file.bytes : 0), 0);
  return {
    ...readerOf(latest),
    exists,
    faults,
    logs: files.filter(({ kind }) => kind === "log").map(({ name }) => name),
    tornLogs,
    logged: [...latest].filter(([, { isLogged }]) => isLogged).map(operationOf),
    bytes: { tables: bytesOf("ldb"), logs: Math.max(bytesOf("log"), bytesOf("log.kept")) },
  };
}

/**
 * The decoders skip all bytes that do not match a checksum. If one throws, the bytes are therefore as some program
 * wrote them, and a repair or a rebuild must not drop them.
 */
function decoded<Result>(path: string, content: Buffer, decode: (content: Buffer) => Result): Result {
  try {
    return decode(content);
  } catch (cause) {
    throw new QuorateError(
      "UNSUPPORTED_VERSION",
      `Cannot decode ${path}, although it matches its checksums: ${errorText(cause)}. Another program has probably ` +
        "opened the database. Nothing was changed. Keep this directory. If the other members form a majority, start " +
        "the node with an empty directory. If they do not, use another node or a backup.",
      { cause },
    );
  }
}

/**
 * Opens the files that the manifest lists. If it is corrupt or outdated, returns all files, because the sequence
 * numbers also order their content. Any other file is obsolete or unfinished, and LevelDB deletes it.
 */
async function findFiles(
  folder: string,
  source: FileSource,
): Promise<{ exists: boolean; files: readonly DataFile[]; fault?: string }> {
  const current = await source.readIfPresent(join(folder, "CURRENT"));
  const manifestName = /^(MANIFEST-\d+)\n$/.exec(String(current))?.[1];
  const content =
    manifestName === undefined ? undefined : await source.readIfPresent(join(folder, manifestName));
  const all = await openDataFiles(folder, source);
  const exists = current !== undefined;
  if (!exists && all.length === 0) return { exists, files: [] };
  const manifest = content && decoded(join(folder, manifestName!), content, decodeManifest);
  if (manifest === undefined) {
    return { exists, files: all, fault: `${manifestName ?? "CURRENT"} is missing or corrupt` };
  }
  const { logNumber, tables } = manifest;
  const files = all.filter(({ kind, number }) =>
    kind === "ldb" ? tables.has(number) : kind === "log.kept" || number >= logNumber,
  );
  const sizeOf = (wanted: DataFile["kind"], at: number): number | undefined =>
    files.find(({ kind, number }) => kind === wanted && number === at)?.file.bytes;
  const isWhole =
    (logNumber === 0 || sizeOf("log", logNumber) !== undefined) &&
    [...tables].every(([number, bytes]) => sizeOf("ldb", number) === bytes);
  if (isWhole) return { exists, files };
  return { exists, files: all, fault: `${manifestName} lists a file that is missing or has another size` };
}

async function openDataFiles(folder: string, source: FileSource): Promise<readonly DataFile[]> {
  const files: DataFile[] = [];
  for (const name of (await source.list(folder)).toSorted()) {
    const [, number, kind] = dataFileName.exec(name) ?? [];
    const file = kind === undefined ? undefined : await source.open(join(folder, name));
    if (file !== undefined) {
      files.push({ name, number: Number(number), kind: kind as DataFile["kind"], file });
    }
  }
  return files;
}

function operationOf([text, { value }]: readonly [string, Latest]): BatchOperation {
  const key = Buffer.from(text, "latin1");
  return value === undefined ? { kind: "delete", key } : { kind: "put", key, value: value as Buffer };
}

function readerOf(latest: ReadonlyMap<string, Latest>): Pick<BatchStore, "get" | "range"> {
  const keys = [...latest.keys()].filter((key) => latest.get(key)!.value !== undefined).sort();
  const lowerBound = (key: Uint8Array): number => {
    const text = textOf(key);
    return partitionPoint(0, keys.length, (at) => keys[at]! < text);
  };
  return {
    async get(key) {
      const value = latest.get(textOf(key))?.value;
      return value && (await readValues([value]))[0];
    },
    async range(from, to, limit) {
      const start = lowerBound(from);
      const found = keys.slice(start, Math.min(lowerBound(to), start + limit));
      const values = await readValues(found.map((key) => latest.get(key)!.value!));
      return found.map((key, at) => [Buffer.from(key, "latin1"), values[at]!]);
    },
  };
}

/** Reads each table once, because its values are in the order of their keys and may be very small. */
async function readValues(values: readonly (Buffer | Extent)[]): Promise<readonly Buffer[]> {
  const extents = values.filter((value) => "file" in value);
  const spans = new Map<ReadableFile, { readonly start: number; readonly bytes: Buffer }>();
  for (const { file, offset: start } of extents) {
    if (spans.has(file)) continue;
    const last = extents.findLast((extent) => extent.file === file)!;
    spans.set(file, { start, bytes: await file.read(start, last.offset + last.length - start) });
  }
  return values.map((value) => {
    if (!("file" in value)) return value;
    const { start, bytes } = spans.get(value.file)!;
    return bytes.subarray(value.offset - start, value.offset - start + value.length);
  });
}

/** Strings in latin1 compare in byte order. */
function textOf(key: Uint8Array): string {
  return Buffer.from(key.buffer, key.byteOffset, key.length).toString("latin1");
}
