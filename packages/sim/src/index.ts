/**
 * Test your code in virtual time, under crashes, pauses and partitions.
 *
 * **Stability: Experimental**, except for `virtualCluster`, which is stable. The rest can change in any release. Lists
 * of names, such as the invariants and the kinds of faults, may grow in a patch release.
 *
 * The simulator runs the production code with network, disk and clock faults, and checks the safety invariants after
 * every event. One seed determines the whole run.
 *
 * @module
 */

export type { Cancel, Clock } from "@quorate/base";
export {
  assertNoViolation,
  type Fault,
  type FaultKind,
  healthyProfile,
  type InvariantName,
  type LinkProfile,
  type MinimizeOptions,
  minimize,
  type Profile,
  type ProfileName,
  type RecorderOptions,
  type ReplayOptions,
  RunRecorder,
  type RunRecording,
  readSchedule,
  renderPage,
  type Schedule,
  type ScriptedFault,
  type SimulationOptions,
  type SimulationResult,
  type Violation,
  type WorldOptions,
  writeSchedule,
} from "@quorate/sim-cluster";
export {
  assertLinearizable,
  type CheckOptions,
  checkLinearizability,
  type KeyValueInput,
  type KeyValueOutput,
  keyValueModel,
  type Model,
  type NoResponse,
  noResponse,
  type Operation,
  OperationRecorder,
  type RegisterInput,
  type RegisterOutput,
  type RegisterState,
  registerModel,
  type Verdict,
} from "@quorate/sim-cluster/linearizability";
export { firstViolation, simulate } from "./checkSafety/simulate.ts";
export type { HttpHost } from "./nodejs/net/httpHost.ts";
export type { ProcessExit } from "./nodejs/runtime/runtime.ts";
export type { RemoteFault } from "./nodejs/runtime/service.ts";
export { type Postgres, postgres } from "./postgres/postgres.ts";
export { type Redis, redis } from "./redis/redis.ts";
export type { RedisReply } from "./redis/resp.ts";
export type { ProcessContext } from "./virtualCluster/processes.ts";
export type { Remote, RemoteOptions } from "./virtualCluster/remote.ts";
export {
  type VirtualClusterOptions,
  type VirtualRun,
  virtualCluster,
} from "./virtualCluster/virtualCluster.ts";
export type { Host, VirtualClientOptions, VirtualWorld } from "./virtualCluster/virtualWorld.ts";
