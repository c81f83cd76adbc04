/** Unstable API for other Quorate packages. It loads no WebSocket or disk code. */

export { type AssembledNode, assembleNode, type NodePorts } from "./assembleNode.ts";
export { type AutopilotOptions, resolveAutopilot } from "./autopilot/options.ts";
export { changeRefusal, QueryGuard } from "./machineCode/queryGuard.ts";
export { loadMachines, MachineRunner } from "./machineCode/runner.ts";
export { raftStatusOf } from "./nodeControl.ts";
export { bootstrapFromStore, type Predecessor, replayStore } from "./restore/newCluster.ts";
