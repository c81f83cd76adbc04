import type { Cluster } from "@quorate/client";
import type { SimulatedCluster } from "../cluster/cluster.ts";
import type { SimulatedProcess } from "../world/process.ts";

export interface Departing {
  readonly name: string;
  readonly process: SimulatedProcess;
  readonly cluster: Cluster;
}

/**
 * Closes or kills a client. `kind` prefixes the probe name. If `isSilent`, nodes do not see its connections
 * close.
 */
export function depart(
  { world, checks }: SimulatedCluster,
  { name, process, cluster }: Departing,
  kind: "client" | "lease client",
  isGraceful: boolean,
  isSilent: boolean,
): void {
  world.trace.note(name, isGraceful ? "leaves" : "crashes");
  checks.history.probe(`${kind} ${isGraceful ? "left" : "crashed"}`);
  if (isGraceful) {
    void cluster.close();
    return;
  }
  // Operations in flight keep an unknown outcome.
  process.kill();
  world.network.processEnded(process, isSilent);
}
