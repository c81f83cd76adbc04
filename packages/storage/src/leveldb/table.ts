/**
 * Decodes an uncompressed LevelDB table (doc/table_format.md in its source):
 *
 *   data blocks   filter block   metaindex block   index block   footer
 *
 * Each block is followed by a type and a checksum. The footer locates the last two blocks, and the index locates the
 * data blocks.
 */
import { Cursor, hasChecksum, type KeyVersion, valueType } from "./encoding.ts";

const footerBytes = 48;
const magic = Buffer.from("57fb808b247547db", "hex");
const trailerBytes = 5;
/** A key in a table ends with a type (1 byte) and a sequence number (7). */
const keySuffixBytes = 8;
/** A block ends with the offset of every 16th pair, and with the number of those offsets. */
const restartInterval = 16;

interface Extent {
  readonly offset: number;
  readonly size: number;
}

/** Returns the versions in the blocks that match their checksums. Their values are views of `file`. */
export function decodeTable(file: Buffer): { versions: readonly KeyVersion[]; isCorrupt: boolean } {
  const layout = layoutOf(file);
  const blocks = layout?.data.map((extent) => verifiedBlock(file, extent)) ?? blocksWithoutIndex(file);
  const versions: KeyVersion[] = [];
  for (const block of blocks) {
    for (const [key, value] of block === undefined ? [] : pairsOf(block)) {
      const end = key.length - keySuffixBytes;
      const sequence = key.readUIntLE(end + 1, 6);
      versions.push({
        key: key.subarray(0, end),
        sequence,
        value: key[end] === valueType ? value : undefined,
      });
    }
  }
  const isWhole = layout?.other.every((extent) => verifiedBlock(file, extent) !== undefined) ?? false;
  return { versions, isCorrupt: !isWhole || blocks.includes(undefined) };
}

/** Locates the blocks before the index. Returns undefined if the footer or the index is corrupt. */
function layoutOf(file: Buffer): { data: readonly Extent[]; other: readonly Extent[] } | undefined {
  if (file.length < footerBytes || !file.subarray(-magic.length).equals(magic)) return undefined;
  const footer = new Cursor(file, file.length - footerBytes);
  const metaindex = extentAt(footer);
  const index = verifiedBlock(file, extentAt(footer));
  if (index === undefined) return undefined;
  const data = pairsOf(index).map(([, value]) => extentAt(new Cursor(value)));
  const offset = data.reduce((end, { size }) => end + size + trailerBytes, 0);
  const filter = { offset, size: metaindex.offset - trailerBytes - offset };
  return { data, other: [filter, metaindex] };
}

function extentAt(cursor: Cursor): Extent {
  return { offset: cursor.varint(), size: cursor.varint() };
}

function verifiedBlock(file: Buffer, { offset, size }: Extent): Buffer | undefined {
  const end = offset + size;
  if (size < 0 || end + trailerBytes > file.length) return undefined;
  const isIntact = hasChecksum(file.subarray(offset, end + 1), file.readUInt32LE(end + 1));
  return isIntact ? file.subarray(offset, end) : undefined;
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
  const [sharedBytes, suffixBytes, valueBytes] = [cursor.varint(), cursor.varint(), cursor.varint()];
  return [sharedBytes, cursor.bytes(suffixBytes), cursor.bytes(valueBytes)];
}

/** Finds the data blocks from the start of the file, by testing after each pair whether its block ends there. */
function blocksWithoutIndex(file: Buffer): (Buffer | undefined)[] {
  const blocks: Buffer[] = [];
  const cursor = new Cursor(file);
  for (let offset = 0, pairs = 1; cursor.hasMore; pairs += 1) {
    pairAt(cursor);
    const restarts = Math.ceil(pairs / restartInterval);
    const end = cursor.offset + 4 * (restarts + 1);
    if (end > file.length || file.readUInt32LE(end - 4) !== restarts) continue;
    const block = verifiedBlock(file, { offset, size: end - offset });
    if (block === undefined) continue;
    blocks.push(block);
    offset = end + trailerBytes;
    cursor.offset = offset;
    pairs = 0;
  }
  return blocks;
}
