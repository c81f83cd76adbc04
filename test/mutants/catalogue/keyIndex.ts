import { type Mutant, unsearched } from "../mutant.ts";

const indexModel = "test/kv/machine/keyIndex.test.ts";
const byBytes = "keys compare by bytes";
const everywhere = unsearched("all replicas make the same error, and runs use few keys");

export const keyIndex: readonly Mutant[] = [
  {
    id: "index-view-shared",
    name: "writes modify the key index of a snapshot view",
    source: "a snapshot is a copy-on-write clone",
    file: "packages/kv/src/machine/mvcc/keyIndex.ts",
    find: "    this.owner = {};\n",
    replace: "",
    killedBy: indexModel,
    search: unsearched("a small snapshot completes before the next entry is applied"),
  },
  {
    id: "leaf-prefix-ignored",
    name: "an insert ignores the common prefix of a leaf",
    source: byBytes,
    file: "packages/kv/src/machine/mvcc/keyIndex.ts",
    find: "return -1 - (hasCommonPrefix(leaf, slabs, key) ? low : endFor(leaf, slabs, key));",
    replace: "return -1 - (hasCommonPrefix(leaf, slabs, key) ? low : Math.min(low, leaf.addresses.length));",
    killedBy: indexModel,
    search: everywhere,
  },
  {
    id: "signed-key-bytes",
    name: "key bytes compare as signed values",
    source: byBytes,
    file: "packages/kv/src/machine/mvcc/packedPair.ts",
    find: "const signBit = -0x8000_0000;",
    replace: "const signBit = 0;",
    killedBy: indexModel,
    search: everywhere,
  },
  {
    id: "separator-wrong-leaf",
    name: "a separator key is looked up in the left leaf",
    source: "a B+ tree separator belongs to the right subtree",
    file: "packages/kv/src/machine/mvcc/keyIndex.ts",
    find: "if ((separators[middle] as ByteString) <= key) low = middle + 1;",
    replace: "if ((separators[middle] as ByteString) < key) low = middle + 1;",
    killedBy: indexModel,
    search: everywhere,
  },
  {
    id: "descending-bound",
    name: "a descending list includes its exclusive upper bound",
    source: "range ends are exclusive, as in etcd",
    file: "packages/kv/src/machine/mvcc/keyIndex.ts",
    find: "this.slot = step > 0 ? from : from - 1;",
    replace: "this.slot = step > 0 || found >= 0 ? from : from - 1;",
    killedBy: indexModel,
    search: everywhere,
  },
];
