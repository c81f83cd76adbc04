/** `virtualCluster` for tests that also need the hosts and the history behind the world. */
import { healthyProfile, type Profile, type VirtualWorld } from "@quorate/sim";
import { runScript } from "../../../packages/sim/src/virtualCluster/virtualCluster.ts";
import { resolveProfile } from "../../../packages/sim-cluster/src/faults/profile.ts";
import { openStage, type Stage } from "../../../packages/sim-cluster/src/setup.ts";

export type { Stage };

export interface StageOptions extends Partial<Profile> {
  readonly seed?: number;
  readonly nodes?: number;
  readonly withinMs?: number;
  /** If false, the script starts the nodes. */
  readonly startsNodes?: boolean;
}

/** Runs `script` on healthy nodes, three by default. The seed chooses the snapshot options. */
export async function onStage(
  { seed = 1, nodes = 3, withinMs, startsNodes = true, ...settings }: StageOptions,
  script: (world: VirtualWorld, stage: Stage) => Promise<void>,
): Promise<void> {
  const stage = openStage({ seed, nodes }, resolveProfile(seed, { ...healthyProfile, ...settings }, true));
  if (startsNodes) stage.cluster.startAll();
  await runScript(stage, (world) => script(world, stage), withinMs === undefined ? {} : { withinMs });
}

/** Rejects if `promise` is still pending after `limitMs`. */
export function within<T>(world: VirtualWorld, limitMs: number, promise: Promise<T>): Promise<T> {
  const late = new Error(`The promise did not settle within ${limitMs} ms.`);
  return new Promise((resolve, reject) => {
    const cancel = world.clock.after(limitMs, () => reject(late));
    promise.finally(cancel).then(resolve, reject);
  });
}

/** Like `world.until`, but rejects after `limitMs`. */
export function metWithin(world: VirtualWorld, limitMs: number, condition: () => boolean): Promise<void> {
  return within(world, limitMs, world.until(condition));
}
