/** Bugs that let one cluster honour the identifiers of another. */
import { inFile, type Mutant } from "../mutant.ts";

const run = { kind: "seeds", layer: "store", nodes: 3, durationMs: 100, profile: "restores" } as const;

export const restore: readonly Mutant[] = [
  {
    name: "the handshake does not identify the cluster",
    source: "an earlier version of this project",
    file: "packages/client/src/connection.ts",
    find: 'hello.cluster ?? ""',
    replace: '"0"',
    killedBy: inFile("test/kv/clusterChange.test.ts")(
      "writes under a new session if another client has its old session id",
    ),
    search: {
      ...run,
      as: ["durability", "exactly once", "complete watches", "lease deadline", "lease exclusion", "fencing"],
    },
  },
  {
    name: "a restore raises the revision by a fixed amount",
    source: "an earlier version of this project",
    file: "packages/kv/src/recovery/newCluster.ts",
    find: "now.getTime() * 1_000",
    replace: "store.revision + 2 ** 40",
    killedBy: inFile("test/kv/newCluster.test.ts")(
      "starts at the wall clock in microseconds, or at minRevision if that is higher",
    ),
    search: { ...run, as: ["lease terms rise"] },
  },
];
