import type { Cluster } from "@quorate/client";
import type { SimulatedCluster } from "../cluster/cluster.ts";
import type { SimulatedProcess } from "../environment/process.ts";

export interface Departing {
  readonly name: string;
  readonly process: SimulatedProcess;
  readonly cluster: Cluster;
}

/**
 * Closes or kills a client. `kind` is the prefix of the probe name. If `isSilent` is true, nodes do not see the
 * client's connections close.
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
  // The client's pending operations never complete, so their outcome stays unknown.
  process.kill();
  world.network.processEnded(process, isSilent);
}
