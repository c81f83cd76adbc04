/**
 * Decodes a LevelDB table (doc/table_format.md in its source):
 *
 *   data blocks   filter block   metaindex block   index block   footer
 *
 * Each block is followed by a type and a checksum. The footer locates the last two blocks, the index locates the data
 * blocks, and the metaindex locates the filter.
 *
 * A node compresses nothing and always writes a filter. Any other program that opens the database, even only to read
 * it, moves the write-ahead log to a table with its own settings.
 */
import { uncompress } from "snappyjs";
import { Cursor, checksumOf, hasChecksum, hasValue, type KeyVersion, masked } from "./encoding.ts";

const footerBytes = 48;
const magic = Buffer.from("57fb808b247547db", "hex");
const trailerBytes = 5;
/** A key in a table ends with a type (1 byte) and a sequence number (7). */
const keySuffixBytes = 8;
/** A block ends with the offset of every 16th pair, and with the number of those offsets. */
const restartInterval = 16;
const blockTypes = { plain: 0, snappy: 1 };
/** Snappy needs at least 3 bytes for 64. */
const maxSnappyRatio = 22;

interface Extent {
  readonly offset: number;
  readonly size: number;
}

/**
 * Returns the versions in the blocks that match their checksums. Their values are views of `file`, unless the block is
 * compressed.
 */
export function decodeTable(file: Buffer): { versions: readonly KeyVersion[]; isCorrupt: boolean } {
  const { data, filters } = layoutOf(file);
  const blocks = (data ?? extentsWithoutIndex(file)).map((extent) => verifiedBlock(file, extent));
  const versions: KeyVersion[] = [];
  for (const block of blocks) {
    for (const [key, value] of block === undefined ? [] : pairsOf(block)) {
      const end = key.length - keySuffixBytes;
      const sequence = key.readUIntLE(end + 1, 6);
      versions.push({
        key: key.subarray(0, end),
        sequence,
        value: hasValue(key.readUInt8(end)) ? value : undefined,
      });
    }
  }
  const isWhole = data !== undefined && filters?.every((extent) => isIntact(file, extent)) === true;
  return { versions, isCorrupt: !isWhole || blocks.includes(undefined) };
}

/** Locates the blocks before the metaindex. A list is undefined if its block or the footer is corrupt. */
function layoutOf(file: Buffer): Partial<Record<"data" | "filters", readonly Extent[] | undefined>> {
  if (file.length < footerBytes || !file.subarray(-magic.length).equals(magic)) return {};
  const footer = new Cursor(file, file.length - footerBytes);
  const [filters, data] = [extentAt(footer), extentAt(footer)].map((extent) => {
    const list = verifiedBlock(file, extent);
    return list && pairsOf(list).map(([, value]) => extentAt(new Cursor(value)));
  });
  return { data, filters };
}

function extentAt(cursor: Cursor): Extent {
  return { offset: cursor.varint(), size: cursor.varint() };
}

function isIntact(file: Buffer, { offset, size }: Extent): boolean {
  const end = offset + size;
  if (end + trailerBytes > file.length) return false;
  return hasChecksum(file.subarray(offset, end + 1), file.readUInt32LE(end + 1));
}

function verifiedBlock(file: Buffer, extent: Extent): Buffer | undefined {
  if (!isIntact(file, extent)) return undefined;
  const end = extent.offset + extent.size;
  const block = file.subarray(extent.offset, end);
  const type = file[end];
  if (type === blockTypes.plain) return block;
  if (type === blockTypes.snappy) return uncompress(block, maxSnappyRatio * block.length);
  throw new Error(`a block has the unknown compression type ${type}`);
}

/** Each key is stored without the prefix that it shares with the previous key (table/block_builder.cc). */
function pairsOf(block: Buffer): (readonly [key: Buffer, value: Buffer])[] {
  const restarts = block.readUInt32LE(block.length - 4);
  const cursor = new Cursor(block.subarray(0, block.length - 4 * (restarts + 1)));
  const pairs: (readonly [Buffer, Buffer])[] = [];
  for (let key: Buffer = Buffer.alloc(0); cursor.hasMore; ) {
    const [sharedBytes, suffix, value] = pairAt(cursor);
    key = Buffer.concat([key.subarray(0, sharedBytes), suffix]);
    pairs.push([key, value]);
  }
  return pairs;
}

function pairAt(cursor: Cursor): readonly [sharedBytes: number, suffix: Buffer, value: Buffer] {
  const sharedBytes = cursor.varint();
  const suffixBytes = cursor.varint();
  const valueBytes = cursor.varint();
  return [sharedBytes, cursor.bytes(suffixBytes), cursor.bytes(valueBytes)];
}

/** Finds the data blocks from the start of the file, up to the first one that is corrupt. */
function extentsWithoutIndex(file: Buffer): readonly Extent[] {
  const extents: Extent[] = [];
  for (let offset = 0; ; ) {
    // The first key of a block shares 0 bytes. A compressed block starts with its length instead.
    const extent = file[offset] === 0 ? plainExtentAt(file, offset) : compressedExtentAt(file, offset);
    if (extent === undefined) return extents;
    extents.push(extent);
    offset += extent.size + trailerBytes;
  }
}

/** Tests after each pair whether the block ends there. */
function plainExtentAt(file: Buffer, offset: number): Extent | undefined {
  for (let cursor = new Cursor(file, offset), pairs = 1; cursor.hasMore; pairs += 1) {
    pairAt(cursor);
    const restarts = Math.ceil(pairs / restartInterval);
    const end = cursor.offset + 4 * (restarts + 1);
    if (end > file.length || file.readUInt32LE(end - 4) !== restarts) continue;
    const extent = { offset, size: end - offset };
    if (isIntact(file, extent)) return extent;
  }
  return undefined;
}

/** Tests at each byte that could be the block's type whether its checksum follows. */
function compressedExtentAt(file: Buffer, offset: number): Extent | undefined {
  for (let from = offset, sum = 0; ; ) {
    const end = file.indexOf(blockTypes.snappy, from);
    if (end === -1 || end + trailerBytes > file.length) return undefined;
    sum = checksumOf(file.subarray(from, end + 1), sum);
    if (masked(sum) === file.readUInt32LE(end + 1)) return { offset, size: end - offset };
    from = end + 1;
  }
}
