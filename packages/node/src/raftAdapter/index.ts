/** @quorate/node/raftAdapter: runs the state machine of `quorate/raft`. It loads no WebSocket or disk code. */
export { worded } from "../status/observable.ts";
export { startRaftOnly } from "../status/observedNode.ts";
export { type AdapterPorts, MachineAdapter, throwIfStartAborted } from "./adapter.ts";
export type * from "./stateMachine.ts";
export { chunksOf } from "./streams.ts";
export { resolveTuning, type TuningOptions, type TuningSettings, tuning } from "./tuning.ts";
