/** Bugs that let one cluster honour the identifiers of another. */
import { type Mutant, unsearched } from "../mutant.ts";

const run = { kind: "seeds", layer: "store", nodes: 3, durationMs: 100, profile: "restores" } as const;
const duplicates = "test/raft/node/duplicateGuard.test.ts";
const oneRestore = unsearched("the simulator restores a backup on one node");

export const restore: readonly Mutant[] = [
  {
    id: "no-cluster-id",
    name: "the handshake does not identify the cluster",
    source: "an earlier version of this project",
    file: "packages/client/src/rpc/connection.ts",
    find: 'hello.cluster ?? ""',
    replace: '"0"',
    killedBy: "test/client/clusterChange.test.ts",
    search: {
      ...run,
      as: ["durability", "exactly once", "complete watches", "lease deadline", "lease exclusion", "fencing"],
    },
  },
  {
    id: "fixed-revision-bump",
    name: "a restore raises the revision by a fixed amount",
    source: "an earlier version of this project",
    file: "packages/node/src/restore/newCluster.ts",
    find: "firstRevision(now.getTime(), minRevision)",
    replace: "Math.max(store.revision + 2 ** 40, minRevision)",
    killedBy: "test/node/restore/newCluster.test.ts",
    search: { ...run, as: ["lease terms rise"] },
  },
  {
    id: "duplicate-serves-first",
    name: "a restored node serves before it has challenged its peers",
    source: "an earlier version of this project",
    file: "packages/raft/src/node/node.ts",
    find: "this.#peers.duplicates.challengeAll(() => this.#restore());",
    replace: "this.#restore();",
    killedBy: duplicates,
    search: oneRestore,
  },
  {
    id: "duplicate-forgotten",
    name: "a node that has stopped for another cluster starts again",
    source: "only one cluster of a lineage serves",
    file: "packages/raft/src/node/peers/duplicateGuard.ts",
    find: "log.markDuplicate(address)",
    replace: "Promise.resolve()",
    killedBy: duplicates,
    search: oneRestore,
  },
  {
    id: "used-node-stops",
    name: "a rebuilt node stops for its old cluster after it has served a client",
    source: "an earlier version of this project",
    file: "packages/raft/src/node/peers/duplicateGuard.ts",
    find: "this.#hasClient = true;",
    replace: "this.#hasClient = false;",
    killedBy: duplicates,
    search: oneRestore,
  },
  {
    id: "new-client-takes-first-cluster",
    name: "a new client uses the first of two related clusters that responds",
    source: "an earlier version of this project",
    file: "packages/client/src/rpc/router.ts",
    find: "options.endpoints.length > 1",
    replace: "options.endpoints.length < 0",
    killedBy: "test/client/otherCluster.test.ts",
    search: oneRestore,
  },
  {
    id: "starting-cluster-counts-as-older",
    name: "a new client takes a rebuilt node that is still starting for the older cluster",
    source: "an earlier version of this project",
    file: "packages/client/src/rpc/survey.ts",
    find: "status.term === 0",
    replace: "status.term < 0",
    killedBy: "test/client/otherCluster.test.ts",
    search: oneRestore,
  },
  {
    id: "client-misses-new-members",
    name: "a client does not connect to members that join after it did",
    source: "an earlier version of this project",
    file: "packages/kv/src/server/server.ts",
    find: "this.#announce({ configuration: event.index })",
    replace: "this.#announce({})",
    killedBy: "test/node/growingCluster.test.ts",
    search: unsearched("a simulated client can always reach its endpoints again"),
  },
];
