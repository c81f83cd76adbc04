/** Reads CPU time, CPU wait, wake-ups and memory from Linux's `/proc`. */
import { execFileSync } from "node:child_process";
import { openSync, readdirSync, readFileSync, readSync } from "node:fs";

const ticksPerSecond = Number(execFileSync("getconf", ["CLK_TCK"], { encoding: "utf8" }));

/** Adds the user time in the given field of `stat` to the system time that follows it. */
function statSeconds(pid: number, field: number): number {
  const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
  // The command name is in parentheses and may contain spaces. Later fields do not.
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  return (Number(fields[field]) + Number(fields[field + 1])) / ticksPerSecond;
}

/** Seconds of user and system time since the process began. */
export function processorSeconds(pid: number): number {
  return statSeconds(pid, 11);
}

/** Seconds of user and system time of this process's children that have ended. */
export function childrenSeconds(): number {
  return statSeconds(process.pid, 13);
}

/** Returns the run time of the threads that are alive, which Linux counts in nanoseconds. */
function threadSeconds(pid: number): number {
  let nanoseconds = 0;
  for (const thread of readdirSync(`/proc/${pid}/task`)) {
    try {
      nanoseconds += Number.parseInt(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, "utf8"), 10);
    } catch (error) {
      if (!["ENOENT", "ESRCH"].includes(String((error as NodeJS.ErrnoException).code))) throw error;
    }
  }
  return nanoseconds / 1e9;
}

/** Returns a function that gives the CPU seconds that the processes have used from now on. */
export function processorMeter(pids: readonly number[]): () => number {
  const starts = pids.map((pid) => ({ pid, coarse: processorSeconds(pid), fine: threadSeconds(pid) }));
  return () =>
    starts.reduce((sum, start) => {
      const coarse = processorSeconds(start.pid) - start.coarse;
      const fine = threadSeconds(start.pid) - start.fine;
      // Ticks are too coarse for a short run, but only they include the threads that have ended.
      return sum + (fine < 0 || coarse - fine > 2 / ticksPerSecond ? coarse : fine);
    }, 0);
}

/** Returns the combined CPU use of the processes over `seconds`, as a percentage of one core. */
export async function shareOfOneCore(pids: readonly number[], seconds: number): Promise<number> {
  const before = pids.map(processorSeconds);
  const began = performance.now();
  await new Promise((resolve) => setTimeout(resolve, seconds * 1_000));
  const elapsed = (performance.now() - began) / 1_000;
  const used = pids.reduce((sum, pid, position) => sum + processorSeconds(pid) - (before[position] ?? 0), 0);
  return (100 * used) / elapsed;
}

function statusField(status: string, name: string): number {
  return Number(new RegExp(`^${name}:\\s*(\\d+)`, "m").exec(status)?.[1]);
}

/** Private memory is anonymous memory. Resident memory adds the mapped files, which processes share. */
export function memoryOf(pid: number): { privateBytes: number; residentBytes: number } {
  const status = readFileSync(`/proc/${pid}/status`, "utf8");
  return {
    privateBytes: 1_024 * statusField(status, "RssAnon"),
    residentBytes: 1_024 * statusField(status, "VmRSS"),
  };
}

/** Returns how often the threads of a process have gone to sleep. */
export function wakeUpsOf(pid: number): number {
  return readdirSync(`/proc/${pid}/task`)
    .map((thread) => readFileSync(`/proc/${pid}/task/${thread}/status`, "utf8"))
    .reduce((sum, status) => sum + statusField(status, "voluntary_ctxt_switches"), 0);
}

/** Measures how long a process's main thread, or the calling thread, was runnable but waiting for a CPU. */
export class ProcessorWait {
  readonly #schedule: number | undefined;
  readonly #buffer: Buffer = Buffer.alloc(128);

  constructor(of: number | "thread-self") {
    this.#schedule = openSchedule(of);
  }

  /** Returns the wait since the thread started, or 0 if the system does not report it. */
  totalMs(): number {
    if (this.#schedule === undefined) return 0;
    const length = readSync(this.#schedule, this.#buffer, 0, this.#buffer.length, 0);
    const [, waitedNs] = this.#buffer.toString("latin1", 0, length).split(" ");
    return Number(waitedNs) / 1e6;
  }
}

/** The file contains the run time and the wait time in nanoseconds, and the number of time slices. */
function openSchedule(of: number | "thread-self"): number | undefined {
  try {
    return openSync(`/proc/${of}/schedstat`, "r");
  } catch {
    return undefined;
  }
}
