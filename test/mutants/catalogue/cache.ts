import { type Mutant, unsearched } from "../mutant.ts";

const search = unsearched("the recipe's test runs its own seeds");

export const cache: readonly Mutant[] = [
  {
    id: "cache-splits-transaction",
    name: "a cache applies each event of a transaction separately",
    source: "a cache equals the store at one revision",
    file: "packages/client/src/kv/cache.ts",
    find: "if (!event.last) continue;",
    replace: "",
    killedBy: "test/client/cache.gate.test.ts",
    search,
  },
  {
    id: "update-unconditional",
    name: "kv.update writes without comparing the revision",
    source: "no update is lost",
    file: "packages/client/src/kv/update.ts",
    find: "{ ifRevision: entry.modRevision }",
    replace: "{}",
    killedBy: "test/client/cache.gate.test.ts",
    search,
  },
];
