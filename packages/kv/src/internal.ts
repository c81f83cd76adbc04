/** Unstable API for other Quorate packages and tests. It loads no WebSocket or disk code. */
export {
  type AssembledNode,
  assembleNode,
  type NodeOptions,
  type NodePorts,
} from "./assembleNode.ts";
export { nodeOptions } from "./optionNames.ts";
export { NodePages } from "./pages/nodePages.ts";
export { bearNewCluster, replayLog, type StoreAt } from "./recovery/newCluster.ts";
export {
  type ClientServer,
  createClientServer,
  type ServerOptions,
  type ServerPorts,
} from "./server/clientServer.ts";
export { LeaseClock, type LeaseClockPorts } from "./server/leaseClock.ts";
export { createMachineHost, type MachineHost } from "./server/machineHost.ts";
export { answerMemberRequest } from "./server/memberRequests.ts";
export { Office, type Verdict } from "./server/office.ts";
export { commitIndexIn, OwnRemoval, type ToldMembership } from "./server/ownRemoval.ts";
export { defaultServerLimits, type ServerLimits } from "./server/serverLimits.ts";
export {
  SessionClock,
  type SessionClockOptions,
  type SessionClockPorts,
} from "./server/sessionClock.ts";
