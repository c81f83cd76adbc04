/** Checks the private structure of the key index and the keyspace. Each check visits every key. */
import type { ByteString } from "@quorate/protocol";
import type { KeyIndex, KeyLeaf, KeyNode } from "../../../../packages/kv/src/machine/mvcc/keyIndex.ts";
import type { Keyspace } from "../../../../packages/kv/src/machine/mvcc/keyspace.ts";
import { keyPart, packedBytesAt, packedKeyAt } from "../../../../packages/kv/src/machine/mvcc/packedPair.ts";
import type { SlabAllocator } from "../../../../packages/kv/src/machine/mvcc/slabs.ts";

interface IndexFields {
  readonly root: KeyNode;
  readonly slabs: SlabAllocator;
  readonly maxItems: number;
}

/** Throws if the keyspace is inconsistent. */
export function checkKeyspace(keyspace: Keyspace): void {
  const { index, slabs } = keyspace as unknown as { index: KeyIndex; slabs: SlabAllocator };
  checkIndex(index);
  let live = 0;
  const cursor = index.from();
  for (let address = cursor.next(); address !== undefined; address = cursor.next()) {
    live += packedBytesAt(slabs.slabAt(address), slabs.byteAt(address));
  }
  if (live !== slabs.live)
    throw new Error(`Live key-value pairs use ${live} bytes, but slabs.live is ${slabs.live}.`);
}

/** Throws if the tree is inconsistent. */
export function checkIndex(index: KeyIndex): void {
  const fields = index as unknown as IndexFields;
  const { keys } = checkNode(fields, fields.root);
  if (keys !== index.size) throw new Error(`The index contains ${keys} keys, but its size is ${index.size}.`);
}

function checkNode(
  index: IndexFields,
  node: KeyNode,
  from?: ByteString,
  to?: ByteString,
): { keys: number; depth: number } {
  const { length } = node.children ?? node.addresses;
  if (length > index.maxItems || (length === 0 && node !== index.root)) {
    throw new Error(`A key index node has ${length} items, but must have 1 to ${index.maxItems}.`);
  }
  if (node.children === undefined) {
    checkLeaf(index, node, from, to);
    return { keys: length, depth: 0 };
  }
  const { separators } = node;
  if (separators.length !== length - 1) {
    throw new Error(`A node has ${separators.length} separators for ${length} children.`);
  }
  const parts = node.children.map((child, slot) =>
    checkNode(index, child, slot === 0 ? from : separators[slot - 1], separators[slot] ?? to),
  );
  const depth = parts[0]?.depth ?? 0;
  if (parts.some((part) => part.depth !== depth)) throw new Error("Leaves of the index differ in depth.");
  const keys = parts.reduce((sum, part) => sum + part.keys, 0);
  if (keys !== node.size) throw new Error(`A node contains ${keys} keys, but its size is ${node.size}.`);
  return { keys, depth: depth + 1 };
}

function checkLeaf(
  { slabs }: IndexFields,
  { addresses, parts, shared }: KeyLeaf,
  from?: ByteString,
  to?: ByteString,
): void {
  const keys = addresses.map((address) => packedKeyAt(slabs.slabAt(address), slabs.byteAt(address)));
  const [first = ""] = keys;
  if (parts.length !== keys.length)
    throw new Error(`A leaf has ${parts.length} key parts for ${keys.length} keys.`);
  for (const [slot, key] of keys.entries()) {
    const before = slot === 0 ? from : keys[slot - 1];
    const isAfter = before === undefined || (slot === 0 ? key >= before : key > before);
    if (!isAfter || (to !== undefined && key >= to)) throw new Error(`Key ${key} is out of order.`);
    const isOfLeaf = key.length >= shared && key.startsWith(first.slice(0, shared));
    if (!isOfLeaf || parts[slot] !== keyPart(key, shared))
      throw new Error(`The index entry of key ${key} does not match the key.`);
  }
}
