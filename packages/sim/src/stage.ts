import type { NodeFactory } from "./cluster/cluster.ts";
import { SimulatedCluster } from "./cluster/cluster.ts";
import { deployAutopilot } from "./cluster/deployment.ts";
import { storeNodeFactory } from "./cluster/nodeFactory.ts";
import { Nemesis } from "./faults/nemesis.ts";
import type { Profile } from "./faults/profile.ts";
import { Checks } from "./invariants/checks.ts";
import { History } from "./invariants/history.ts";
import { healthyLink } from "./network/paths.ts";
import type { WorldOptions } from "./options.ts";
import { World } from "./world.ts";

/** The nodes, environment, faults and checks that `simulate`, `checkSafety` and `virtualCluster` share. */
export interface Stage {
  readonly world: World;
  readonly cluster: SimulatedCluster;
  readonly history: History;
  readonly nemesis: Nemesis;
  readonly profile: Profile;
}

/** Creates a stage without starting its nodes. By default, they are full nodes. */
export function openStage(
  { seed, nodes, keptLines = 200, onLine, recorder }: WorldOptions,
  profile: Profile,
  factory: NodeFactory = storeNodeFactory(profile.options, !profile.smallRevisions, profile.thresholds),
): Stage {
  const world = new World(seed, { keptLines, onLine });
  const history = new History(world.scheduler, world.trace);
  const cluster = new SimulatedCluster(world, new Checks(history), nodes, factory, profile.spares);
  if (profile.autopilot) deployAutopilot(cluster, profile.autopilot);
  world.paths.link = { ...healthyLink, ...profile.link };
  const clocks = world.random("clock rates");
  for (const host of cluster.hosts) {
    host.normalClockRate += (profile.clockDrift ?? 0) * (2 * clocks.fraction() - 1);
    host.setClockRate(host.normalClockRate);
    host.diskProfile.meanLatencyMs = profile.meanDiskLatencyMs;
  }
  const stage = { world, cluster, history, nemesis: new Nemesis(cluster, profile), profile };
  recorder?.attach(stage);
  return stage;
}
