import { type ProcessContext, type VirtualWorld, virtualCluster } from "@quorate/sim";

/** Runs `script` with one node, and returns its result. */
export async function inWorld<T>(script: (world: VirtualWorld) => Promise<T>, seed: number = 1): Promise<T> {
  return (await virtualCluster({ nodes: 1, seed, timeline: false }, script)).value;
}

/** Runs `main` in the process "a", and returns its result. */
export function inProcess<T>(
  main: (context: ProcessContext, world: VirtualWorld) => T,
  seed?: number,
): Promise<Awaited<T>> {
  return inWorld(
    (world) =>
      new Promise((resolve, reject) => {
        world.process("a", (context) =>
          Promise.resolve()
            .then(() => main(context, world))
            .then(resolve as never, reject),
        );
      }),
    seed,
  );
}

/** Like `inWorld`, for a script that takes hours of virtual time. */
export async function inLongWorld<T>(script: (world: VirtualWorld) => Promise<T>): Promise<T> {
  return (await virtualCluster({ nodes: 1, timeline: false, withinMs: 1e8, heartbeatMs: 1_000 }, script))
    .value;
}
