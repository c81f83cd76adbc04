import { openSync, readSync } from "node:fs";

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
