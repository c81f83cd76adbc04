import { crc32 } from "node:zlib";
import type { SnapshotFile, SnapshotFiles, SnapshotHeader } from "@quorate/raft";
import { equalBytes, getUint32 } from "../log/bytes.ts";
import type { Membership } from "../log/stateRecord.ts";
import {
  type DescribedSnapshot,
  decodeTrailer,
  footerBytes,
  isSnapshotName,
  maxTrailerBytes,
  preamble,
} from "./snapshotFile.ts";

/** The size of one read. */
const readChunkBytes = 1_048_576;

export interface StoredSnapshot {
  readonly header: SnapshotHeader;
  readonly name: string;
}

export interface FoundSnapshots {
  /** This cluster's snapshots with a valid trailer, newest first. Their content is not verified yet. */
  readonly complete: readonly StoredSnapshot[];
  /** Files that are named like a snapshot, but are malformed or belong to another cluster. */
  readonly unusable: readonly string[];
  /** Names of all files. */
  readonly names: readonly string[];
}

export async function findSnapshots(
  files: SnapshotFiles,
  membership: Membership | undefined,
): Promise<FoundSnapshots> {
  const complete: StoredSnapshot[] = [];
  const unusable: string[] = [];
  const listed = await files.list();
  for (const file of listed) {
    if (!isSnapshotName(file.name)) continue;
    const described = await readTrailer(files, file);
    if (described !== undefined && described.membership.genesis === membership?.genesis) {
      complete.push({ header: described.header, name: file.name });
    } else {
      unusable.push(file.name);
    }
  }
  complete.sort((one, other) => newerFirst(one.header, other.header));
  unusable.sort();
  return { complete, unusable, names: listed.map(({ name }) => name).sort() };
}

function newerFirst(one: SnapshotHeader, other: SnapshotHeader): number {
  return other.lastIncluded.index - one.lastIncluded.index || other.lastIncluded.term - one.lastIncluded.term;
}

/** Reads the trailer. Returns undefined if it is missing or corrupt. Throws if the format is unsupported. */
export async function readTrailer(
  files: SnapshotFiles,
  { name, bytes }: SnapshotFile,
): Promise<DescribedSnapshot | undefined> {
  if (bytes < preamble.length + footerBytes) return undefined;
  const footer = await files.read(name, bytes - footerBytes, footerBytes);
  const length = footer.length === footerBytes ? getUint32(footer, 0) : 0;
  const from = bytes - footerBytes - length;
  if (length > maxTrailerBytes || from < preamble.length) return undefined;
  const described = decodeTrailer(await files.read(name, from, length));
  if (described === undefined || preamble.length + described.header.bytes !== from) return undefined;
  return described;
}

/** Reads the whole content, and returns true if it matches the header. */
export async function isIntact(files: SnapshotFiles, { header, name }: StoredSnapshot): Promise<boolean> {
  if (!equalBytes(await files.read(name, 0, preamble.length), preamble)) return false;
  let sum = 0;
  for (let offset = 0; offset < header.bytes; ) {
    const wanted = Math.min(readChunkBytes, header.bytes - offset);
    const piece = await files.read(name, preamble.length + offset, wanted);
    if (piece.length !== wanted) return false;
    sum = crc32(piece, sum);
    offset += wanted;
  }
  return sum === header.checksum;
}
