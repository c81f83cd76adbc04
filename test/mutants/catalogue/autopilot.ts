/** Bugs in automatic membership. */
import { type Mutant, unsearched } from "../mutant.ts";

const common = {
  source: "the rules in the autopilot guide",
  file: "packages/node/src/autopilot/policy.ts",
  killedBy: "test/node/autopilot/autopilot.gate.test.ts",
  search: unsearched("a scripted test covers this rule, and the random runs do not aim at it"),
};

const oneCluster = "test/node/autopilot/oneCluster.gate.test.ts";
const runs = { kind: "seeds", layer: "store", nodes: 5, durationMs: 8_000, profile: "autopilot" } as const;

export const autopilot: readonly Mutant[] = [
  {
    ...common,
    id: "unlisted-node-admitted",
    name: "a node that bootstrapped alone admits a node that it does not list",
    find: "if (isAlone && bootstrapsWith",
    replace: "if (false && bootstrapsWith",
    killedBy: "test/node/autopilot/seeds.gate.test.ts",
    search: { ...runs, as: ["one cluster"] },
  },
  {
    ...common,
    id: "tokens-restart",
    name: "a new cluster counts its tokens from 1",
    file: "packages/kv/src/server/handlers/writes.ts",
    find: "revisionFromClock && host.store.revision === 0",
    replace: "false",
    killedBy: "test/node/autopilot/seeds.gate.test.ts",
    search: { ...runs, as: ["tokens never restart"] },
  },
  {
    ...common,
    id: "bootstrap-without-delay",
    name: "a wiped node bootstraps before its cluster can contact it",
    file: "packages/raft/src/node/standing/start.ts",
    find: "settings.bootstrapDelayMs > 0",
    replace: "false",
  },
  {
    ...common,
    id: "cluster-forgotten",
    name: "an empty node forgets that it has seen a cluster",
    file: "packages/raft/src/node/standing/driver.ts",
    find: "ports.log.ruleOutBootstrap()",
    replace: "Promise.resolve()",
  },
  {
    ...common,
    id: "reachable-member-evicted",
    name: "autopilot evicts a reachable member",
    file: "packages/node/src/autopilot/autopilot.ts",
    find: "peer?.connected ? 0 : unreachableMs",
    replace: "unreachableMs + healthyMs",
    search: { ...runs, as: ["no false eviction"] },
  },
  {
    ...common,
    id: "live-member-replaced",
    name: "a joining node replaces a live member with its id",
    find: "healthOf(id).unreachableMs < replaceAfterMs",
    replace: "false",
    killedBy: "test/kv/server/members.test.ts",
  },
  {
    ...common,
    id: "removal-below-target",
    name: "autopilot removes a dead voter without a replacement",
    find: "(voters.length > target ?",
    replace: "(voters.length >= target ?",
  },
  {
    ...common,
    id: "silent-peers-not-greeted",
    name: "a member without a leader waits for its old connections to time out",
    file: "packages/raft/src/node/greeter.ts",
    find: "void transport.greet(target)",
    replace: "void transport",
    killedBy: oneCluster,
  },
  {
    ...common,
    id: "stopping-voter-keeps-vote",
    name: "a stopping voter keeps its vote",
    file: "packages/node/src/lifecycle.ts",
    find: '"leave" : "handOver"',
    replace: '"leave" : "none"',
    killedBy: oneCluster,
    search: { ...runs, as: ["scale-down"] },
  },
  {
    ...common,
    id: "stalled-voter-kept",
    name: "a voter that stores no entries counts as healthy",
    find: "?? voters.find(isStalled)",
    replace: "",
    killedBy: oneCluster,
    search: { ...runs, as: ["hung disk"] },
  },
  {
    ...common,
    id: "delay-before-reachable",
    name: "the bootstrap delay starts before the node is reachable",
    file: "packages/raft/src/node/node.ts",
    find: "isBound &&",
    replace: "",
    killedBy: "test/node/autopilot/addresses.test.ts",
  },
  {
    ...common,
    id: "operator-removal-undone",
    name: "a node that an operator removed joins again",
    find: 'id, kind === "remove")',
    replace: "id, false)",
  },
];
