/**
 * A page of the keyspace's slots. A slot first holds its record as an object. Packing moves the page's records into one
 * buffer, because millions of objects that are replaced at random fragment the heap and make its collection slow.
 */
import { ByteReader, ByteWriter } from "@quorate/base/pure";
import type { ByteString } from "@quorate/protocol";
import { isSmall, type PairRecord, packRecord, unpackRecord } from "./pairRecord.ts";

export const pageLength = 256;

export interface SlotPage {
  /** The key in each slot. A free slot holds the number of the next free slot. */
  readonly keys: (ByteString | number)[];
  /** The records that are not packed. */
  readonly records: (PairRecord | undefined)[];
  /** The packed record of slot `n` starts at `offsets[n]` in `bytes`. */
  bytes: Uint8Array;
  offsets: Uint32Array;
  /** True if another copy of the page may still read `bytes` and `offsets`. */
  isShared: boolean;
  /** The number of writes since the page was packed. */
  writes: number;
}

const nothingPacked = { bytes: new Uint8Array(0), offsets: new Uint32Array(pageLength + 1), writes: 0 };
const scratch = new ByteWriter(0);
const scratchOffsets = new Uint32Array(pageLength + 1);

/** Returns an independent copy of the page, or an empty page. */
export function copyPage(page: SlotPage | undefined): SlotPage {
  const { bytes, offsets, writes } = page ?? nothingPacked;
  const keys = page?.keys.slice() ?? new Array(pageLength);
  return {
    keys,
    records: page?.records.slice() ?? new Array(pageLength),
    bytes,
    offsets,
    isShared: true,
    writes,
  };
}

/** The slot must hold a key. */
export function recordAt({ keys, records, bytes, offsets }: SlotPage, at: number): PairRecord {
  return (
    records[at] ??
    (unpackRecord(new ByteReader(bytes.subarray(offsets[at])), keys[at] as ByteString) as PairRecord)
  );
}

/** Writes the record over the slot's packed record, if the page allows that and both have the same length. */
export function overwrite({ bytes, offsets, isShared }: SlotPage, at: number, record: PairRecord): boolean {
  if (isShared || !isSmall(record)) return false;
  scratch.length = 0;
  packRecord(scratch, record);
  if (scratch.length !== (offsets[at + 1] as number) - (offsets[at] as number)) return false;
  bytes.set(scratch.bytes.subarray(0, scratch.length), offsets[at]);
  return true;
}

export function pack(page: SlotPage): void {
  const { keys, records, bytes, offsets } = page;
  scratch.length = 0;
  for (let at = 0; at < pageLength; at += 1) {
    // Copy each run of packed records at once.
    const from = offsets[at] as number;
    for (; records[at] === undefined && typeof keys[at] === "string"; at += 1)
      scratchOffsets[at + 1] = scratch.length + (offsets[at + 1] as number) - from;
    scratch.append(bytes.subarray(from, offsets[at]));
    const record = records[at];
    if (record !== undefined && isSmall(record)) {
      packRecord(scratch, record);
      records[at] = undefined;
    }
    if (at < pageLength) scratchOffsets[at + 1] = scratch.length;
  }
  const { length } = scratch;
  // Reuse the buffer if it fits, because V8 starts a full collection after each 64 MiB of new buffers.
  if (page.isShared || length > bytes.length || length < 0.9 * bytes.length) {
    page.bytes = new Uint8Array(Math.floor(1.02 * length));
    page.offsets = new Uint32Array(pageLength + 1);
  }
  page.bytes.set(scratch.bytes.subarray(0, length));
  page.offsets.set(scratchOffsets);
  page.isShared = false;
  page.writes = 0;
}
