import type { FaultKind, FaultOf } from "./fault.ts";
import type { FaultyCluster } from "./faultyCluster.ts";

export interface FaultContext {
  readonly cluster: FaultyCluster;
  /** The mean latency of a healthy disk. */
  readonly healthyLatencyMs: number;
  /** Calls `run` after `delayMs`, unless the nemesis has stopped by then. */
  later(delayMs: number, run: () => void): void;
}

export type Injectors<Kinds extends FaultKind> = {
  readonly [Kind in Kinds]: (context: FaultContext, fault: FaultOf<Kind>) => void;
};
