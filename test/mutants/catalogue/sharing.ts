/** Bugs in semaphores, read-write locks and shards. */
import { type Mutant, unsearched } from "../mutant.ts";

const search = unsearched("its test runs the recipe under seeded faults");
const locks = {
  file: "packages/kv/src/machine/lease/waiters.ts",
  killedBy: "test/recipes/sharedLocks.gate.test.ts",
  search,
};
const shards = {
  file: "packages/recipes/src/shards/worker.ts",
  killedBy: "test/recipes/shards.gate.test.ts",
  search,
};

export const sharing: readonly Mutant[] = [
  {
    ...locks,
    id: "unclaimed-permit-ignored",
    name: "a semaphore does not count unclaimed permits",
    source: "a grant takes a permit before it is claimed",
    find: "grants.length < capacity",
    replace: "grants.filter(({ claimed }) => claimed).length < capacity",
  },
  {
    ...locks,
    id: "reader-joins-writer",
    name: "a reader gets a lock that a writer holds",
    source: "an exclusive grant excludes shared ones",
    find: "grants[0].capacity > 0 && ",
    replace: "",
  },
  {
    ...shards,
    id: "shard-trusts-assignment",
    name: "a worker starts a shard without waiting for its previous owner",
    source: "only the shard's lease gives ownership",
    find: "this.#store.shardPrefix + key",
    replace: "this.#store.shardPrefix + key + this.#member.term",
  },
  {
    ...shards,
    id: "shard-checkpoint-unfenced",
    name: "the checkpoint of a shard is not fenced",
    source: "a previous owner must not overwrite a checkpoint",
    find: "fence: lease",
    replace: "",
  },
];
