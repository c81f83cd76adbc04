/** Bugs in automatic membership. */
import { type Mutant, unsearched } from "../mutant.ts";

const common = {
  source: "the rules in the autopilot guide",
  file: "packages/kv/src/autopilot/policy.ts",
  killedBy: "test/sim/cluster/autopilot.test.ts",
  search: unsearched("the fault profiles run without autopilot, which has its own random test"),
};

export const autopilot: readonly Mutant[] = [
  {
    ...common,
    id: "bootstrap-without-delay",
    name: "a wiped node bootstraps before its cluster can contact it",
    file: "packages/raft/src/node/bootstrap.ts",
    find: "delayMs > 0 &&",
    replace: "false &&",
  },
  {
    ...common,
    id: "cluster-forgotten",
    name: "an empty node forgets that it has seen a cluster",
    file: "packages/raft/src/node/bootstrap.ts",
    find: "log.promise(joinOnly)",
    replace: "Promise.resolve()",
  },
  {
    ...common,
    id: "reachable-member-evicted",
    name: "autopilot evicts a reachable member",
    file: "packages/kv/src/autopilot/autopilot.ts",
    find: "peer?.connected ? 0 : unreachableMs",
    replace: "unreachableMs + healthyMs",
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
    id: "operator-removal-undone",
    name: "a node that an operator removed joins again",
    find: 'id, kind === "remove")',
    replace: "id, false)",
  },
];
