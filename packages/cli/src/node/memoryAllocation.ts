/**
 * By default, glibc raises its mmap threshold when a large block is freed. Later blocks then fragment the
 * heap, and memory from a snapshot restore or a burst of writes is never returned to the system. A fixed
 * threshold of 512 KiB covers most of the store's slabs. Other C libraries ignore these variables.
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
