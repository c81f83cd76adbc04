import { type Mutant, unsearched } from "../mutant.ts";

const indexModel = "test/kv/machine/keyspace.test.ts";
const everywhere = unsearched("all replicas make the same error, and runs use few keys");

export const keyIndex: readonly Mutant[] = [
  {
    id: "index-view-shared",
    name: "writes modify the key index of a snapshot view",
    source: "a snapshot is a copy-on-write clone",
    file: "packages/kv/src/machine/mvcc/keyspace.ts",
    find: "copy.index = this.index.clone();",
    replace: "copy.index = this.index;",
    killedBy: indexModel,
    search: unsearched("a small snapshot completes before the next entry is applied"),
  },
  {
    id: "slot-page-shared",
    name: "writes replace the records of a snapshot view",
    source: "a snapshot is a copy-on-write clone",
    file: "packages/kv/src/machine/mvcc/keyspace.ts",
    find: "    this.ownPages.clear();\n",
    replace: "",
    killedBy: indexModel,
    search: unsearched("a small snapshot completes before the next entry is applied"),
  },
  {
    id: "count-includes-bound",
    name: "a count includes its exclusive upper bound",
    source: "range ends are exclusive, as in etcd",
    file: "packages/kv/src/machine/orderedMap.ts",
    find: "const slot = lowerBound(node.keys, key);",
    replace: 'const slot = lowerBound(node.keys, key + "\\0");',
    killedBy: indexModel,
    search: everywhere,
  },
  {
    id: "bulk-delete-takes-neighbours",
    name: "deleting many keys also deletes the keys between them",
    source: "the keys of a session are not a range",
    file: "packages/kv/src/machine/mvcc/keyspace.ts",
    find: "      if (this.read(slot) !== records[next]) return undefined;\n",
    replace: "",
    killedBy: indexModel,
    search: everywhere,
  },
  {
    id: "history-page-shared",
    name: "compaction clears changes that a snapshot view still needs",
    source: "a snapshot is a copy-on-write clone",
    file: "packages/kv/src/machine/mvcc/history.ts",
    find: "pages.splice(0, 2, copyPage(pages[1]));",
    replace: "pages.shift();",
    killedBy: "test/kv/machine/history.test.ts",
    search: unsearched("a small snapshot completes before the next entry is applied"),
  },
  {
    id: "descending-bound",
    name: "a descending list includes its exclusive upper bound",
    source: "range ends are exclusive, as in etcd",
    file: "packages/kv/src/machine/mvcc/keyspace.ts",
    find: "to, reused, true)",
    replace: "to, reused, false)",
    killedBy: indexModel,
    search: everywhere,
  },
];
