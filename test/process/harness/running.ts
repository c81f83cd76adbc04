import { readFileSync } from "node:fs";

/** A zombie does not count as running, because an orphan may not be reaped for a long time. */
export function isRunning(pid: number): boolean {
  try {
    return !/^State:\tZ/m.test(readFileSync(`/proc/${pid}/status`, "utf8"));
  } catch {
    return false;
  }
}
