/**
 * A page of the keyspace's slots. A slot first holds its record as an object. Packing moves the page's records into one
 * buffer, because millions of objects that are replaced at random fragment the heap and make its collection slow.
 */
import { ByteCounter, ByteReader, ByteWriter, type Sink } from "@quorate/base/pure";
import type { ByteString } from "@quorate/protocol";
import { type PairRecord, readRecord, writeRecord } from "./pairRecord.ts";

export const pageLength = 256;

export interface SlotPage {
  /** The key in each slot. A free slot holds the number of the next free slot. */
  readonly keys: (ByteString | number)[];
  /** The records that are not packed. */
  readonly records: (PairRecord | undefined)[];
  /** Never modified, so copies of the page share it. The record of slot `n` is at `offsets[n]`. */
  packed: { readonly bytes: Uint8Array; readonly offsets: Uint32Array };
  /** The number of writes to the page. */
  writes: number;
}

const nothingPacked = { bytes: new Uint8Array(0), offsets: new Uint32Array(pageLength + 1) };

/** Returns an independent copy of the page, or an empty page. */
export function copyPage(page: SlotPage | undefined): SlotPage {
  return {
    keys: page?.keys.slice() ?? new Array(pageLength),
    records: page?.records.slice() ?? new Array(pageLength),
    packed: page?.packed ?? nothingPacked,
    writes: page?.writes ?? 0,
  };
}

/** The slot must hold a key. The result does not keep the page's buffer in memory. */
export function recordAt({ keys, records, packed }: SlotPage, at: number): PairRecord {
  const record = records[at];
  if (record !== undefined) return record;
  const source = new ByteReader(packed.bytes.subarray(packed.offsets[at]));
  return readRecord(source, keys[at] as ByteString, source.varint("hash") | 0);
}

/** Packs the records that have small values. A large value has a buffer of its own already. */
export function pack(page: SlotPage): void {
  const { keys, records, packed } = page;
  const offsets = new Uint32Array(pageLength + 1);
  const counter = new ByteCounter();
  const oldLength = (at: number): number =>
    (packed.offsets[at + 1] as number) - (packed.offsets[at] as number);
  const isPacked = (at: number): boolean => records[at] === undefined && typeof keys[at] === "string";
  for (let at = 0; at < pageLength; at += 1) {
    if (isPacked(at)) counter.length += oldLength(at);
    else writeIfSmall(counter, records[at]);
    offsets[at + 1] = counter.length;
  }
  const writer = new ByteWriter(counter.length);
  for (let at = 0; at < pageLength; at += 1) {
    const first = at;
    while (isPacked(at)) at += 1;
    if (at > first)
      writer.bytes.set(packed.bytes.subarray(packed.offsets[first], packed.offsets[at]), offsets[first]);
    writer.length = offsets[at] as number;
    if (writeIfSmall(writer, records[at])) records[at] = undefined;
  }
  page.packed = { bytes: writer.bytes, offsets };
}

function writeIfSmall(sink: Sink, record: PairRecord | undefined): boolean {
  if (typeof record?.value !== "string") return false;
  sink.varint(record.hash >>> 0);
  writeRecord(sink, record);
  return true;
}
