/**
 * The snapshot file format. Only a complete file has a trailer.
 *
 *   preamble   "quorate snapshot", 16 bytes
 *   content    the snapshot data, whose size is recorded in the trailer
 *   trailer    CRC-32 of the rest of the trailer (4 bytes), header size (4 bytes), header as UTF-8 JSON
 *   footer     the size of the trailer, 4 bytes
 *
 * The header includes the content's size and checksum, which are known only after the content has been written. Files
 * are append-only, so the header must be stored after the content.
 */

import { extendChecksum, isRecord } from "@quorate/base";
import {
  asIndex,
  asTerm,
  type ConfigurationAt,
  decodeConfiguration,
  encodeConfiguration,
  type SnapshotFile,
  type SnapshotFiles,
  type SnapshotHeader,
} from "@quorate/raft";
import { decodeChecked, encodeChecked, equalBytes, getUint32, putUint32 } from "../bytes.ts";
import { assertDirectoryFormat, formatMark, formatOf } from "../formats.ts";
import { isCount, isMembership, type Membership, type Ownership, parseJson } from "../stateRecord.ts";

/** The first bytes of every snapshot file. */
export const preamble: Uint8Array = Buffer.from("quorate snapshot", "latin1");

export const footerBytes = 4;

/** The size limit of a trailer. It is large enough for a configuration with hundreds of members. */
export const maxTrailerBytes = 1_048_576;

export interface Trailer {
  readonly header: SnapshotHeader;
  /** The cluster that the snapshot belongs to. A node ignores snapshots of other clusters. */
  readonly membership: Membership & Ownership;
  /** Set in a backup of a log. The content is this snapshot, followed by the entries up to `header.lastIncluded`. */
  readonly base?: SnapshotExtent | undefined;
}

export interface DescribedSnapshot extends Trailer {
  /** The disk format in which the file was written. */
  readonly format: number;
}

/** All numbers are 0 for a log that has no snapshot. */
export type SnapshotExtent = Pick<SnapshotHeader, "lastIncluded" | "bytes" | "checksum">;

export function encodeTrailer({ header, membership, base }: Trailer): Uint8Array {
  const { configuration, ...rest } = header;
  const members = Buffer.from(encodeConfiguration(configuration.configuration)).toString("base64");
  const json = JSON.stringify({
    ...formatMark,
    ...rest,
    configurationIndex: configuration.index,
    configuration: members,
    membership,
    base: extentOf(base),
  });
  const trailer = encodeChecked([Buffer.from(json, "utf8")]);
  const footer = new Uint8Array(footerBytes);
  putUint32(footer, 0, trailer.length);
  return Buffer.concat([trailer, footer]);
}

/**
 * Decodes a trailer. `bytes` must not include the footer. Returns undefined if the trailer is corrupt. Throws if the
 * format is unsupported.
 */
export function decodeTrailer(bytes: Uint8Array): DescribedSnapshot | undefined {
  const body = decodeChecked(bytes);
  if (body === undefined || 8 + body.length !== bytes.length) return undefined;
  const value = parseJson(Buffer.from(body).toString("utf8"));
  if (!isRecord(value)) return undefined;
  const format = formatOf(value);
  const { chain, membership } = value;
  const extent = extentOf(value);
  const base = extentOf(value.base);
  const configuration = configurationOf(value.configurationIndex, value.configuration);
  if (extent === undefined || !isCount(chain)) return undefined;
  if (configuration === undefined || !isMembership(membership)) return undefined;
  if (value.base !== undefined && (base === undefined || base.bytes > extent.bytes)) return undefined;
  const { lastIncluded, ...content } = extent;
  const header = { lastIncluded, chain, configuration, ...content };
  return { format, header, membership, ...(base && { base }) };
}

function extentOf(value: unknown): SnapshotExtent | undefined {
  if (!isRecord(value) || !isRecord(value.lastIncluded)) return undefined;
  const { bytes, checksum } = value;
  const { index, term } = value.lastIncluded;
  if (!isCount(index) || !isCount(term) || !isCount(bytes) || !isCount(checksum)) return undefined;
  return { lastIncluded: { index: asIndex(index), term: asTerm(term) }, bytes, checksum };
}

function configurationOf(index: unknown, members: unknown): ConfigurationAt | undefined {
  if (!isCount(index) || typeof members !== "string") return undefined;
  const configuration = decodeConfiguration(Buffer.from(members, "base64"));
  return configuration && { index: asIndex(index), configuration };
}

/**
 * Returns a file name that sorts by index. The name includes the checksum, so different contents get different names.
 */
export function fileNameOf({ lastIncluded, checksum }: SnapshotHeader): string {
  const index = String(lastIncluded.index).padStart(16, "0");
  return `${index}-${lastIncluded.term}-${checksum.toString(16).padStart(8, "0")}.snapshot`;
}

export function isSnapshotName(name: string): boolean {
  return /^\d{16}-\d+-[\da-f]{8}\.snapshot$/.test(name);
}

export type SnapshotSource = Pick<SnapshotFiles, "list" | "read">;

/** The size of one read. */
const readChunkBytes = 1_048_576;

export interface StoredSnapshot {
  readonly header: SnapshotHeader;
  readonly name: string;
}

export interface FoundSnapshots {
  /** This cluster's snapshots with a valid trailer, newest first. Their content is not verified yet. */
  readonly complete: readonly (StoredSnapshot & DescribedSnapshot)[];
  /** Files that are named like a snapshot, but are malformed or belong to another cluster. */
  readonly unusable: readonly string[];
  /** Names of all files. */
  readonly names: readonly string[];
}

export async function findSnapshots(
  files: SnapshotSource,
  membership: Membership | "any" | undefined,
): Promise<FoundSnapshots> {
  const complete: (StoredSnapshot & DescribedSnapshot)[] = [];
  const unusable: string[] = [];
  const listed = await files.list();
  for (const file of listed) {
    if (!isSnapshotName(file.name)) continue;
    const described = await readTrailer(files, file);
    if (described) assertDirectoryFormat(described.format, described.membership.isApplication === true);
    if (described && (membership === "any" || described.membership.genesis === membership?.genesis)) {
      complete.push({ ...described, name: file.name });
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
  files: SnapshotSource,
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
export async function isIntact(files: SnapshotSource, { header, name }: StoredSnapshot): Promise<boolean> {
  if (!equalBytes(await files.read(name, 0, preamble.length), preamble)) return false;
  let sum = 0;
  for (let offset = 0; offset < header.bytes; ) {
    const wanted = Math.min(readChunkBytes, header.bytes - offset);
    const piece = await files.read(name, preamble.length + offset, wanted);
    if (piece.length !== wanted) return false;
    sum = extendChecksum(sum, piece);
    offset += wanted;
  }
  return sum === header.checksum;
}
