/** The public simulator, and the internal parts that scripted tests use. Mutant tests load this file as one module. */
export * from "@quorate/sim";
export { createRandom, namedProfiles } from "@quorate/sim/internal";
export { SimulatedCluster } from "../../../packages/sim/src/cluster/cluster.ts";
export { SimulatedHost } from "../../../packages/sim/src/cluster/host.ts";
export type { History } from "../../../packages/sim/src/invariants/history.ts";
export { checkAutopilot } from "../../../packages/sim/src/liveness/autopilot.ts";
export { checkHealthySet, checkSettled } from "../../../packages/sim/src/liveness/checks.ts";
export { checkConvergence } from "../../../packages/sim/src/liveness/convergence.ts";
export { allNodes, healthySetOf } from "../../../packages/sim/src/liveness/healthySet.ts";
export { checkLeases } from "../../../packages/sim/src/liveness/leases.ts";
export {
  checkLiveness,
  chooseHealthySet,
  completeSet,
  healSet,
} from "../../../packages/sim/src/liveness/liveness.ts";
export { checkLoss } from "../../../packages/sim/src/liveness/loss.ts";
export { restartAll, restartOne } from "../../../packages/sim/src/liveness/restarts.ts";
export { healthyLink } from "../../../packages/sim/src/network/paths.ts";
export { openSimulation, runFor, type Simulation } from "../../../packages/sim/src/simulation.ts";
export { StoreWorkload } from "../../../packages/sim/src/workload/kv/clients.ts";
export { World } from "../../../packages/sim/src/world.ts";
