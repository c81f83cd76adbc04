/**
 * An append-only buffer that stores a few hundred changes of the key history in binary form. Compacted changes stay in
 * memory until their whole block is dropped. To bound that wasted memory, a block is also limited in bytes. Each change
 * has this layout:
 *
 *   revision      8 bytes, double
 *   next change   8 bytes, double: the sequence number of the key's next change, or 0
 *   flags         4 bytes: whether the key existed before the change, and whether it exists after the change
 *   key order     4 bytes: see `keyOrder`
 *   previous      a pair in the layout of packedPair.ts. If the key did not exist, the value is empty.
 */
import { type ByteString, type KeyRange, pairOverheadBytes, type StoredKeyValue } from "@quorate/protocol";
import {
  compareKeyAt,
  contentBytesAt,
  createSlab,
  hasKeyAt,
  keyBytesAt,
  modRevisionAt,
  packedBytes,
  packedKeyAt,
  packPair,
  type Slab,
  unpackPair,
} from "./packedPair.ts";

export interface ChangeBlock {
  /** The sequence number of the block's first change. All changes in the history are numbered consecutively. */
  readonly first: number;
  slab: Slab;
  /** The byte offset of each change. */
  readonly starts: number[];
  count: number;
  /** The number of leading changes that have been compacted. */
  compacted: number;
  end: number;
  /** A closed block accepts no more changes. */
  readonly isClosed: boolean;
  /**
   * Summaries of ranges of consecutive changes (see changeIndex.ts). Each range ends in this block. All views of the
   * block share the summaries. The summaries are not replicated.
   */
  readonly summaries: Map<string, SummarySlot>;
}

export interface Summary {
  /** The keys that the summarized changes affect, in sorted order. */
  readonly keys: readonly ByteString[];
  /** `sums[n]` is the number of creations minus the number of deletions, counting only the first `n` keys. */
  readonly sums: Int32Array;
}

export interface SummarySlot {
  summary?: Summary;
  /**
   * The generator that is building the summary. Any reader may advance it, so readers share the work. If one read is
   * cancelled, the other reads can finish the summary.
   */
  building?: Generator<void, Summary, void>;
}

export const maxBlockChanges = 256;
const maxBlockBytes = 262_144;
const minBlockBytes = 1_024;
/** A new block has 1/16 more space than it is estimated to need. */
const marginPart = 16;
/** A block that runs out of space grows by at least 1/4. */
const growthPart = 4;

const headerBytes = 24;
const hasBefore = 1;
const hasAfter = 2;

const noBytes = new Uint8Array(0);

/** `room` is the initial capacity in bytes. */
export function createBlock(first: number, room: number): ChangeBlock {
  return {
    first,
    slab: createSlab(room),
    starts: [],
    count: 0,
    compacted: 0,
    end: 0,
    isClosed: false,
    summaries: new Map(),
  };
}

/**
 * Creates the successor of a full block. The new block's size is estimated from the changes in `block`, to avoid both
 * unused space and reallocation.
 */
export function blockAfter(first: number, block: ChangeBlock | undefined): ChangeBlock {
  const { count, end } = block ?? { count: 1, end: 0 };
  const likely = (end * maxBlockChanges) / count;
  // Allow for one extra change, because a block is full only after a change has crossed the limit.
  const room = Math.min(
    maxBlockBytes + Math.min(maxBlockBytes, end / count),
    Math.max(minBlockBytes, likely + likely / marginPart),
  );
  return createBlock(first, Math.ceil(room));
}

/**
 * Returns a point-in-time view of the block. The view shares memory with the original block, which may keep growing.
 */
export function closedBlock(block: ChangeBlock): ChangeBlock {
  return { ...block, isClosed: true };
}

export function isFull({ isClosed, count, end }: ChangeBlock): boolean {
  return isClosed || count >= maxBlockChanges || end >= maxBlockBytes;
}

/** Returns the packed size of a change. */
export function neededBytes(key: ByteString, before: StoredKeyValue | undefined): number {
  return headerBytes + packedBytes(key, before);
}

export function addChange(
  block: ChangeBlock,
  revision: number,
  key: ByteString,
  before: StoredKeyValue | undefined,
  puts: boolean,
  sorted: number,
): void {
  const bytes = neededBytes(key, before);
  reserve(block, bytes);
  const { slab, end } = block;
  slab.view.setFloat64(end, revision);
  slab.view.setFloat64(end + 8, 0);
  slab.view.setUint32(end + 16, (before === undefined ? 0 : hasBefore) + (puts ? hasAfter : 0));
  slab.view.setInt32(end + 20, sorted);
  packPair(slab, end + headerBytes, before ?? emptyPair(key));
  block.starts[block.count] = end;
  block.count += 1;
  block.end += bytes;
}

function emptyPair(key: ByteString): StoredKeyValue {
  return { key, value: noBytes, format: "bytes", createRevision: 0, modRevision: 0, version: 0 };
}

/** Ensures that `bytes` more bytes fit into the block. */
export function reserve(block: ChangeBlock, bytes: number): void {
  const { slab, end } = block;
  if (end + bytes <= slab.bytes.length) return;
  const larger = createSlab(Math.max(end + bytes, Math.ceil(slab.bytes.length * (1 + 1 / growthPart))));
  larger.bytes.set(slab.bytes.subarray(0, end));
  block.slab = larger;
}

export function revisionAt({ slab, starts }: ChangeBlock, at: number): number {
  return slab.view.getFloat64(starts[at] as number);
}

export function nextOf({ slab, starts }: ChangeBlock, at: number): number {
  return slab.view.getFloat64((starts[at] as number) + 8);
}

export function setNext({ slab, starts }: ChangeBlock, at: number, change: number): void {
  slab.view.setFloat64((starts[at] as number) + 8, change);
}

/** Returns whether the key exists after the change. */
export function leavesPair({ slab, starts }: ChangeBlock, at: number): boolean {
  return (slab.view.getUint32((starts[at] as number) + 16) & hasAfter) !== 0;
}

export function keyAt({ slab, starts }: ChangeBlock, at: number): ByteString {
  return packedKeyAt(slab, (starts[at] as number) + headerBytes);
}

export function keyLengthAt({ slab, starts }: ChangeBlock, at: number): number {
  return keyBytesAt(slab, (starts[at] as number) + headerBytes);
}

/** Returns the positions of one revision's changes in key order. The nth position is stored with the nth change. */
export function keyOrder(changes: readonly { readonly key: ByteString }[]): number[] {
  const keys = changes.map(({ key }) => key);
  return keys.map((_, at) => at).sort((a, b) => ((keys[a] as ByteString) < (keys[b] as ByteString) ? -1 : 1));
}

/** Searches the changes of one revision, which start at `first` and end before `end`. Returns -1 if none has `key`. */
export function findKey({ slab, starts }: ChangeBlock, first: number, end: number, key: ByteString): number {
  for (let [low, high] = [first, end]; low < high; ) {
    const middle = (low + high) >>> 1;
    const at = first + slab.view.getInt32((starts[middle] as number) + 20);
    const order = compareKeyAt(slab, (starts[at] as number) + headerBytes, key);
    if (order === 0) return at;
    if (order < 0) low = middle + 1;
    else high = middle;
  }
  return -1;
}

export function isOfKey({ slab, starts }: ChangeBlock, at: number, key: ByteString): boolean {
  return hasKeyAt(slab, (starts[at] as number) + headerBytes, key);
}

/** Like `isInRange` for the change's key, but allocates no string. */
export function isOfRange({ slab, starts }: ChangeBlock, at: number, { from, to }: KeyRange): boolean {
  const start = (starts[at] as number) + headerBytes;
  return compareKeyAt(slab, start, from) >= 0 && (to === "" || compareKeyAt(slab, start, to) < 0);
}

/** Returns whether the key existed before the change. */
export function replacesPair({ slab, starts }: ChangeBlock, at: number): boolean {
  return (slab.view.getUint32((starts[at] as number) + 16) & hasBefore) !== 0;
}

/**
 * Returns whether the replaced pair was written after `revision`. If so, this change is not the key's first change
 * after `revision`.
 */
export function replacesLater({ slab, starts }: ChangeBlock, at: number, revision: number): boolean {
  const start = starts[at] as number;
  const isReplacing = (slab.view.getUint32(start + 16) & hasBefore) !== 0;
  return isReplacing && modRevisionAt(slab, start + headerBytes) > revision;
}

/** Returns the pair that the change replaced, or undefined if the key did not exist. */
export function beforeAt(block: ChangeBlock, at: number): StoredKeyValue | undefined {
  if (!replacesPair(block, at)) return undefined;
  const { slab, starts } = block;
  const start = starts[at] as number;
  return unpackPair(slab, start + headerBytes, packedKeyAt(slab, start + headerBytes));
}

/** Returns the size of the change, as counted towards the `historyBytes` limit. */
export function changeBytesAt({ slab, starts }: ChangeBlock, at: number): number {
  return pairOverheadBytes + contentBytesAt(slab, (starts[at] as number) + headerBytes);
}
