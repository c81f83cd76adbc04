import { type Mutant, swarmRuns, unsearched } from "../mutant.ts";

const common = { source: "an earlier version of this project", killedBy: "test/node/current.test.ts" };

export const sickNodes: readonly Mutant[] = [
  {
    ...common,
    id: "frozen-watch",
    name: "a node that is not current keeps its watches",
    file: "packages/kv/src/server/server.ts",
    find: "this.#watches.fellBehind();",
    replace: "",
    search: swarmRuns("complete watches"),
  },
  {
    ...common,
    id: "job-never-starts",
    name: "a follower keeps a read that it cannot finish, so an elected replica does not start its job",
    file: "packages/raft/src/node/driver/coreDriver.ts",
    find: 'if (this.state.role !== "leader") waiters.expireReads(nowMs);',
    replace: "",
    search: swarmRuns("sick node"),
  },
  {
    ...common,
    id: "contact-is-progress",
    name: "a node that knows a leader counts as current",
    file: "packages/raft/src/node/status/readProbe.ts",
    find: "if (this.#checksSinceRead < 2 ||",
    replace: "if (this.#contact !== undefined || this.#checksSinceRead < 2 ||",
    search: swarmRuns("complete watches", "sick node"),
  },
  {
    ...common,
    id: "no-start-limit",
    name: "a holder waits without a limit for a call that comes before its work",
    file: "packages/recipes/src/supervision/startLimit.ts",
    find: "scope.onEnd(clock.after(startLimitMs, () => scope.abort()));",
    replace: "",
    killedBy: "test/recipes/startLimit.test.ts",
    search: unsearched("no simulated fault blocks one call while the same client's renewals succeed"),
  },
];
