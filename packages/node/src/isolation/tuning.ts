/** Memory tuning for processes that run only a node. */

import { setFlagsFromString } from "node:v8";

const youngGeneration = "--max-semi-space-size";

/**
 * Returns startup flags that limit each semi-space of the young generation to 4 MiB, unless the user has set that size.
 * Under load, most young objects are still in use, so each collection must copy them. A small young generation holds
 * fewer objects to copy, which keeps pauses short.
 */
export function nodeExecArgv(nodeOptions: string | undefined): readonly string[] {
  return nodeOptions?.replaceAll("_", "-").includes(youngGeneration) ? [] : [`${youngGeneration}=4`];
}

/**
 * These flags disable parallel garbage collection, in which the main thread waits for all helper threads. On a busy
 * machine, a helper thread may have to wait 100 ms for a CPU. Concurrent marking stays enabled, because the main thread
 * does not wait for it.
 */
export const collectorFlags: readonly string[] = [
  "--no-parallel-scavenge",
  "--no-parallel-compaction",
  "--no-parallel-pointer-update",
  // Without the next flag, a young-generation collection waits until a helper has finished the previous sweep.
  "--no-concurrent-array-buffer-sweeping",
  // A buffer is freed only when the small object that owns it is collected. To free buffers sooner, start a collection
  // after the heap has grown by 60% instead of 100%.
  "--heap-growing-percent=60",
];

let isDedicated = false;

/** Returns true if no application shares this process with the node. */
export function isDedicatedProcess(): boolean {
  return isDedicated;
}

/** Declares that this process runs only a node, and applies `collectorFlags`. Call it before starting the node. */
export function dedicateProcess(): void {
  isDedicated = true;
  for (const flag of collectorFlags) setFlagsFromString(flag);
}

/**
 * By default, glibc raises its mmap threshold when a large block is freed. Later large blocks are then allocated on the
 * heap instead of with mmap. These blocks fragment the heap, so memory from a snapshot restore or a burst of writes is
 * never returned to the system. With a fixed threshold of 512 KiB, most of the store's data buffers are allocated with
 * mmap. C libraries other than glibc ignore these variables.
 */
const allocatorSettings: Readonly<Record<string, string>> = {
  MALLOC_MMAP_THRESHOLD_: "524288",
  MALLOC_TRIM_THRESHOLD_: "4194304",
};

/** Adds the allocator settings, which glibc reads only at startup. The user's settings take precedence. */
export function nodeEnvironment(environment: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  const { GLIBC_TUNABLES: tunables } = environment;
  return tunables?.includes("glibc.malloc") ? environment : { ...allocatorSettings, ...environment };
}
