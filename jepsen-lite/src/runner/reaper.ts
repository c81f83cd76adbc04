/**
 * A process that cleans up after the runner. Its standard input carries `+PID` and `-PID` lines, and the system closes
 * that pipe however the runner ends. The reaper then kills the listed processes and removes the temporary directory.
 */
import { rm } from "node:fs/promises";
import { createInterface } from "node:readline";

const pids = new Set<number>();
for await (const line of createInterface({ input: process.stdin })) {
  const pid = Number(line);
  if (pid > 0) pids.add(pid);
  else pids.delete(-pid);
}
for (const pid of pids) {
  try {
    process.kill(pid, "SIGKILL");
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ESRCH") console.error(error);
  }
}
await rm(process.argv[2] as string, { recursive: true, force: true, maxRetries: 10 });
