/** Reads CPU time, CPU wait, wake-ups and memory from Linux's `/proc`. */
import { execFileSync } from "node:child_process";
import { openSync, readdirSync, readFileSync, readSync } from "node:fs";

const ticksPerSecond = Number(execFileSync("getconf", ["CLK_TCK"], { encoding: "utf8" }));

/** Seconds of user and system time since the process began. */
export function processorSeconds(pid: number): number {
  const stat = readFileSync(`/proc/${pid}/stat`, "utf8");
  // The command name is in parentheses and may contain spaces. Later fields do not.
  const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  return (Number(fields[11]) + Number(fields[12])) / ticksPerSecond;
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
