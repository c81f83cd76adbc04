/** The CPU and memory figures of a simulated process. They are those of a machine with little to do. */
import { realProcess } from "../real.ts";
import { inProcess, type Replacement, type Replacements, uptimeMs } from "./replacements.ts";
import type { Runtime } from "./runtime.ts";

const os = realProcess.getBuiltinModule("node:os");
const v8 = realProcess.getBuiltinModule("node:v8");
const perfHooks = realProcess.getBuiltinModule("node:perf_hooks");

const MiB = 2 ** 20;
const cores = 4;
const totalBytes = 8_192 * MiB;
const freeBytes = 6_144 * MiB;
const memory: NodeJS.MemoryUsage = {
  rss: 64 * MiB,
  heapTotal: 32 * MiB,
  heapUsed: 16 * MiB,
  external: 2 * MiB,
  arrayBuffers: MiB,
};
/** Libraries divide one difference of times by another, so the times must grow. */
const busyShare = 0.125;

const busyUs = (runtime: Runtime): number => Math.round(1_000 * busyShare * uptimeMs(runtime));
/** Each process has a machine of its own, which has started a minute earlier. */
const machineMs = (runtime: Runtime): number => 60_000 + uptimeMs(runtime);
const constant = (value: unknown): Replacement => inProcess(() => structuredClone(value));

/** The fields of these results depend on the version of Node.js. */
function zeroed(real: unknown): object {
  const fields = Object.entries(real as object);
  return Object.fromEntries(fields.map(([key, value]) => [key, typeof value === "number" ? 0 : value]));
}

const cpus = inProcess((runtime) => {
  const user = Math.round(busyShare * machineMs(runtime));
  const times = { user, nice: 0, sys: 0, idle: Math.round(machineMs(runtime)) - user, irq: 0 };
  return Array.from({ length: cores }, () => ({ model: "Virtual CPU", speed: 3_000, times: { ...times } }));
});

const cpuUsage = inProcess((runtime, _call, previous) => ({
  user: busyUs(runtime) - (previous?.user ?? 0),
  system: 0,
}));

const eventLoopUtilization = inProcess((runtime, _call, one, other) => {
  const msOf = (reading?: { active: number; idle: number }) => (reading ? reading.active + reading.idle : 0);
  const ms = other ? msOf(one) - msOf(other) : uptimeMs(runtime) - msOf(one);
  return { idle: (1 - busyShare) * ms, active: busyShare * ms, utilization: busyShare };
});

/** The real histogram would get no sample in virtual time, which libraries take for a blocked event loop. */
const monitorEventLoopDelay = inProcess((_runtime, _call, options) => {
  const histogram = perfHooks.createHistogram();
  histogram.record(1e6 * (options?.resolution ?? 10));
  return Object.assign(histogram, { enable: () => true, disable: () => true, reset() {} });
});

export function usage(): Replacements {
  const processes = [process, realProcess];
  const ofProcess = {
    availableMemory: constant(freeBytes),
    constrainedMemory: constant(0),
    cpuUsage,
    memoryUsage: constant(memory),
    resourceUsage: inProcess((runtime, { real }) => ({ ...zeroed(real()), userCPUTime: busyUs(runtime) })),
    threadCpuUsage: cpuUsage,
  };
  const ofMachine = {
    availableParallelism: constant(cores),
    cpus,
    freemem: constant(freeBytes),
    loadavg: constant([1, 1, 1].map(() => busyShare * cores)),
    totalmem: constant(totalBytes),
    uptime: inProcess((runtime) => machineMs(runtime) / 1_000),
  };
  const getHeapStatistics = inProcess((_runtime, { real }) => ({
    ...zeroed(real()),
    total_heap_size: memory.heapTotal,
    used_heap_size: memory.heapUsed,
    heap_size_limit: totalBytes / 4,
  }));
  const getHeapSpaceStatistics = inProcess((_runtime, { real }) => (real() as object[]).map(zeroed));
  return [
    [processes.map((each) => each.memoryUsage), { rss: constant(memory.rss) }],
    [processes, ofProcess],
    [[os], ofMachine],
    [[v8], { getHeapSpaceStatistics, getHeapStatistics }],
    [[performance, perfHooks.performance, perfHooks], { eventLoopUtilization, monitorEventLoopDelay }],
  ];
}
