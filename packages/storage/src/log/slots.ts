/** The layout of the superblock file: two slots for the state record, followed by the slots of the journal. */
import type { Slot, SlotContents } from "@quorate/raft";
import { encodeChecked } from "../bytes.ts";

/** A slot is one disk block, so the system can write it without reading it first. */
export const slotBytes = 4096;
export const firstJournalSlot = 2;
export const slotCount: number = firstJournalSlot + 256;

/** An unused slot has a checksum too, so that a slot of zeros counts as corrupt. */
export const emptySlot: Uint8Array = Buffer.concat([encodeChecked([])], slotBytes);

/** Throws unless `content` consists of whole slots, which fit in the file from `first` on. */
export function assertFits(first: Slot, { length }: Uint8Array): void {
  if (length % slotBytes !== 0 || first + length / slotBytes > slotCount) {
    throw new RangeError(`Cannot write ${length} bytes at slot ${first}.`);
  }
}

/** Splits `content` into `count` views. If a file was truncated, its last slots are short or have no bytes. */
export function slotsOf(content: Uint8Array, count: number = slotCount): SlotContents {
  return Array.from({ length: count }, (_, at) => content.subarray(at * slotBytes, (at + 1) * slotBytes));
}

/** Returns the slots of a new file. */
export function emptySlots(): SlotContents {
  return new Array<Uint8Array>(slotCount).fill(emptySlot);
}

/** Returns the slots of a file after a write, without copying their bytes. */
export function withSlots(
  contents: SlotContents | undefined,
  first: Slot,
  content: Uint8Array,
): SlotContents {
  assertFits(first, content);
  const count = content.length / slotBytes;
  return (contents ?? emptySlots()).toSpliced(first, count, ...slotsOf(content, count));
}
