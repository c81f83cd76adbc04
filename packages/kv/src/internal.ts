/** Unstable API for other Quorate packages and tests. It loads no WebSocket or disk code. */
export {
  type AssembledNode,
  assembleNode,
  type NodeOptions,
  type NodePorts,
} from "./assembleNode.ts";
export { nodeOptions } from "./optionNames.ts";
export { NodeRoutes } from "./pages/nodePages.ts";
export { bootstrapFromStore, replayLog, type StoreAt } from "./recovery/newCluster.ts";
export {
  type ClientServer,
  createClientServer,
  type ServerOptions,
  type ServerPorts,
} from "./server/clientServer.ts";
export { LeaseTimers, type LeaseTimersPorts } from "./server/leaseClock.ts";
export { createMachineHost, type MachineHost } from "./server/machineHost.ts";
export { handleMemberRequest } from "./server/memberRequests.ts";
export { type KeepAliveResult, SessionTracker } from "./server/office.ts";
export { commitIndexIn, type RemoteMembership, RemovalDetector } from "./server/ownRemoval.ts";
export { defaultServerLimits, type ServerLimits } from "./server/serverLimits.ts";
export {
  SessionExpirer,
  type SessionExpirerOptions,
  type SessionExpirerPorts,
} from "./server/sessionClock.ts";
