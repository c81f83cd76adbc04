/** The public simulator, and the internal parts that scripted tests use. Mutant tests load this file as one module. */
export * from "@quorate/sim";
export { namedProfiles } from "@quorate/sim-cluster";
export { createRandom } from "@quorate/sim-cluster/random";
export { SimulatedCluster } from "../../../packages/sim-cluster/src/cluster/cluster.ts";
export { SimulatedHost } from "../../../packages/sim-cluster/src/cluster/host.ts";
export { healthyLink } from "../../../packages/sim-cluster/src/environment/network/paths.ts";
export { World } from "../../../packages/sim-cluster/src/environment/world.ts";
export type { History } from "../../../packages/sim-cluster/src/invariants/history.ts";
export { checkAutopilot } from "../../../packages/sim-cluster/src/phases/liveness/autopilot.ts";
export { checkHealthySet, checkSettled } from "../../../packages/sim-cluster/src/phases/liveness/checks.ts";
export { checkConvergence } from "../../../packages/sim-cluster/src/phases/liveness/convergence.ts";
export { allNodes, healthySetOf } from "../../../packages/sim-cluster/src/phases/liveness/healthySet.ts";
export { checkLeases } from "../../../packages/sim-cluster/src/phases/liveness/leases.ts";
export {
  checkLiveness,
  chooseHealthySet,
  completeSet,
  healSet,
} from "../../../packages/sim-cluster/src/phases/liveness/liveness.ts";
export { checkLoss } from "../../../packages/sim-cluster/src/phases/liveness/loss.ts";
export { restartAll, restartOne } from "../../../packages/sim-cluster/src/phases/liveness/restarts.ts";
export { openSimulation, runFor, type Simulation } from "../../../packages/sim-cluster/src/setup.ts";
export { StoreWorkload } from "../../../packages/sim-cluster/src/workloads/store.ts";
