/** Unstable API for other Quorate packages and tests. It loads no WebSocket or disk code. */

export { type AssembledNode, assembleNode, type NodePorts } from "./assembleNode.ts";
export { Autopilot } from "./autopilot/autopilot.ts";
export { type AutopilotOptions, resolveAutopilot } from "./autopilot/options.ts";
export { admit, type ClusterView, nextChanges } from "./autopilot/policy.ts";
export { handleMemberRequest, membershipService } from "./autopilot/requests.ts";
export { optionsFromEnvironment, settings } from "./environment.ts";
export { etcdBackend } from "./etcd/backend.ts";
export { loadMachines, MachineRunner } from "./hosting/runner.ts";
export { DelayMonitor } from "./isolation/delayMonitor.ts";
export { Link, type Message } from "./isolation/link.ts";
export type { NodeOptions } from "./options.ts";
export { nodeOptions } from "./options.ts";
export { commitIndexIn, type RemoteMembership, RemovalDetector } from "./removalDetector.ts";
export { bootstrapFromStore, type Predecessor, replayLog } from "./restore/newCluster.ts";
export { NodeRoutes } from "./routes.ts";
