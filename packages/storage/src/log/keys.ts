/**
 * The keys and records in the batch store. Entries sort by index, before all other keys.
 *
 *   e<index, 8 bytes>   a log entry
 *   m/bootstrap         the bootstrap record, once the node is a member
 *   m/peers             the peer watermarks
 *   m/record            the state record, written with every batch
 */
import { asIndex, type BatchOperation, type Index } from "@quorate/raft";
import { getUint53, putUint53 } from "./bytes.ts";

const entryPrefix = 0x65;

export const bootstrapKey: Uint8Array = Buffer.from("m/bootstrap");
export const recordKey: Uint8Array = Buffer.from("m/record");
export const peersKey: Uint8Array = Buffer.from("m/peers");

export function entryKey(index: Index): Uint8Array {
  const key = new Uint8Array(9);
  key[0] = entryPrefix;
  putUint53(key, 1, index);
  return key;
}

/** Sorts after all entry keys and before all other keys. */
export const entriesEnd: Uint8Array = Uint8Array.of(entryPrefix + 1);

/** `firstKey` and `lastKey` enclose all keys. */
export const firstKey: Uint8Array = Uint8Array.of(0);
export const lastKey: Uint8Array = Uint8Array.of(0xff);

/** Returns undefined for a malformed key, which a corrupt store may return. */
export function indexOfKey(key: Uint8Array): Index | undefined {
  return key.length === 9 && key[0] === entryPrefix ? asIndex(getUint53(key, 1)) : undefined;
}

/** Deletes entries `first`..`last` (inclusive). */
export function deletions(first: number, last: number): BatchOperation[] {
  const operations: BatchOperation[] = [];
  for (let index = first; index <= last; index += 1) {
    operations.push({ kind: "delete", key: entryKey(asIndex(index)) });
  }
  return operations;
}
