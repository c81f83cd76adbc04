import { readFileSync } from "node:fs";
import { until } from "./waiting.ts";

/** A zombie does not count as running, because an orphan may not be reaped for a long time. */
export function isRunning(pid: number): boolean {
  try {
    return !/^State:\tZ/m.test(readFileSync(`/proc/${pid}/status`, "utf8"));
  } catch {
    return false;
  }
}

/** Waits for a process id. A shell creates the file before it writes, and signalling process 0 ends the test run. */
export function readPid(path: string): Promise<number> {
  return until(`${path} holds a process id`, () => Number(readFileSync(path, "utf8")) || false);
}
