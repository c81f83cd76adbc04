import type { FaultKind, FaultOf } from "./fault.ts";
import type { FaultyCluster } from "./faultyCluster.ts";

export interface Site {
  readonly cluster: FaultyCluster;
  /** The mean latency of a healthy disk. */
  readonly calmLatencyMs: number;
  /** Calls `run` after `delayMs`, unless the nemesis has stopped by then. */
  later(delayMs: number, run: () => void): void;
}

export type Strikes<Kinds extends FaultKind> = {
  readonly [Kind in Kinds]: (site: Site, fault: FaultOf<Kind>) => void;
};
