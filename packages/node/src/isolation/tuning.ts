/** Memory tuning for processes that run only a node. */

import { totalmem } from "node:os";
import { setFlagsFromString } from "node:v8";

const MiB = 2 ** 20;

/**
 * Returns the heap limit for a node with its own heap. Keys and many small values are on the heap, and the quota can
 * be raised while the node runs, so the limit follows the machine's memory instead of V8's maximum of 4 GiB.
 */
export function heapLimitMiB(): number {
  return Math.floor((0.75 * memoryLimitBytes()) / MiB);
}

/** Returns the memory of the container, or else of the machine. */
export function memoryLimitBytes(): number {
  return Math.min(totalmem(), process.constrainedMemory() || Infinity);
}

/** Returns the peak memory of a node with a full quota. test/node/soak/memory.nightly.test.ts measures it. */
export function neededMemoryBytes(quotaBytes: number): number {
  return 128 * MiB + 4 * quotaBytes;
}

/**
 * Returns startup flags for the sizes that the user has not set. Under load, each collection must copy most young
 * objects, so a small young generation (4 MiB per semi-space) keeps pauses short. A call to the etcd port allocates so
 * much that it would often be copied twice, so `servesEtcd` allows 16 MiB. V8 gets one helper thread instead of four,
 * because on a busy machine, its helpers keep the main thread waiting for a CPU.
 */
export function nodeExecArgv(
  nodeOptions: string | undefined,
  servesEtcd: boolean = false,
): readonly string[] {
  const sizes = {
    "--max-semi-space-size": servesEtcd ? 16 : 4,
    "--max-old-space-size": heapLimitMiB(),
    "--v8-pool-size": 1,
  };
  return Object.entries(sizes)
    .filter(([flag]) => !nodeOptions?.replaceAll("_", "-").includes(flag))
    .map(([flag, size]) => `${flag}=${size}`);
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
 * never returned to the system. With a fixed threshold of 512 KiB, large buffers are always allocated with
 * mmap. With one arena, the threads reuse each other's free memory. C libraries other than glibc ignore these
 * variables.
 */
const allocatorSettings: Readonly<Record<string, string>> = {
  MALLOC_ARENA_MAX: "1",
  MALLOC_MMAP_THRESHOLD_: "524288",
  MALLOC_TRIM_THRESHOLD_: "4194304",
};

/** Adds the allocator settings, which glibc reads only at startup. The user's settings take precedence. */
export function nodeEnvironment(environment: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  const { GLIBC_TUNABLES: tunables } = environment;
  return tunables?.includes("glibc.malloc") ? environment : { ...allocatorSettings, ...environment };
}
