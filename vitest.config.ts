/**
 * `pnpm test` runs the "fast" project. `pnpm test:full` adds "slow", "processes" and "timed".
 *
 * Tests import the sources (condition `quorate-source`). Process tests use the built CLI. They run last, at most two
 * files at a time, because they are sensitive to timing.
 */
import { defineConfig } from "vitest/config";

const sources = {
  resolve: { conditions: ["quorate-source"] },
  ssr: { resolve: { conditions: ["quorate-source", "node", "import", "module", "default"] } },
};
const common = {
  pool: "forks",
  setupFiles: ["test/propertySeed.ts"],
  testTimeout: 180_000,
  hookTimeout: 60_000,
};

/** Long simulations, exhaustive searches, mutants, and tests that depend on real timers. */
const slow = [
  "test/{api,arguments,explorer,mutants,raft/specification,sim/recipes,sim/seeds}/*.test.ts",
  "test/sim/{determinism,liveness,livenessMutants,networkFaults,oracle,processFaults,viewer}.test.ts",
  "test/sim/cluster/{autopilot,directories,membership,oneCluster,powerCuts,restoredCluster,sessions}.test.ts",
  "test/sim/leases/{invariants,leaderChanges,mutualExclusion,stress}.test.ts",
  "test/sim/{checker/agreement,checker/knownHistories,property/checkSafety}.test.ts",
  "test/sim/service/{applications,checkService,pglite}.test.ts",
  "test/etcd/{import,port,transcripts}.test.ts",
  "test/storage/{crash,hostFaults,recovery}.test.ts",
  "test/{cli/guardedChild,client/fencing/pglite,client/longPolls,tidy/tree,transport/invalidInput}.test.ts",
];

/** Process tests that assert a duration, a stable term or a short lease, or that load the machine. They run alone. */
const timed = [
  "test/process/{foreignConnections,isolation,leases,lockCommand,partition,pausedLeader}.test.ts",
  "test/process/{nextRelease,sharedLimits,slowLinks,supervisor,transferCommand}.test.ts",
];

export default defineConfig({
  test: {
    // One worker per core. Vitest's default leaves one core idle.
    maxWorkers: "100%",
    projects: [
      {
        ...sources,
        test: {
          ...common,
          name: "fast",
          include: ["test/**/*.test.ts"],
          exclude: ["**/node_modules/**", "test/{nightly,process,system}/**", ...slow],
          // Loading the packages again for each file would take longer than the tests.
          isolate: false,
          sequence: { groupOrder: 0 },
        },
      },
      { ...sources, test: { ...common, name: "slow", include: slow, sequence: { groupOrder: 1 } } },
      {
        ...sources,
        test: {
          ...common,
          name: "processes",
          include: ["test/process/**/*.test.ts"],
          exclude: timed,
          maxWorkers: 2,
          sequence: { groupOrder: 2 },
        },
      },
      {
        ...sources,
        test: { ...common, name: "timed", include: timed, maxWorkers: 1, sequence: { groupOrder: 3 } },
      },
    ],
  },
});
