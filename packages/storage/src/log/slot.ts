import { decodeStateRecord, type StateRecord } from "./stateRecord.ts";

export const slotBytes = 4096;
const copyBytes = slotBytes / 2;

export type Slots = readonly [StateRecord | undefined, StateRecord | undefined];

/** Returns the slot for the write with this sequence number. */
export function slotOf(sequence: number): 0 | 1 {
  return sequence % 2 === 0 ? 0 : 1;
}

/**
 * Puts a copy of an encoded state record in each half of a slot, so that one flipped byte does not destroy
 * the slot and stop the node. A torn write may update only one copy. That copy is valid, because its batch is
 * already durable.
 */
export function encodeSlot(bytes: Uint8Array): Uint8Array {
  if (bytes.length > copyBytes)
    throw new RangeError(`A state record of ${bytes.length} bytes does not fit in a slot.`);
  const slot = Buffer.alloc(slotBytes);
  slot.set(bytes, 0);
  slot.set(bytes, copyBytes);
  return slot;
}

/** Decodes both slots. A corrupt slot is undefined. */
export function decodeSlots(content: readonly [Uint8Array, Uint8Array] | undefined): Slots | undefined {
  return content && [decodeSlot(content[0], 0), decodeSlot(content[1], 1)];
}

function decodeSlot(content: Uint8Array, slot: 0 | 1): StateRecord | undefined {
  const copies = [
    decodeStateRecord(content.subarray(0, copyBytes)),
    decodeStateRecord(content.subarray(copyBytes)),
  ];
  const [one, other] = copies.map((record) => (isInOwnSlot(record, slot) ? record : undefined));
  if (one === undefined || other === undefined) return one ?? other;
  return one.sequence > other.sequence ? one : other;
}

/** A record in the wrong slot comes from a misdirected write. Sequence 0 is valid in both slots. */
function isInOwnSlot(record: StateRecord | undefined, slot: 0 | 1): boolean {
  return record !== undefined && (record.sequence === 0 || slotOf(record.sequence) === slot);
}
