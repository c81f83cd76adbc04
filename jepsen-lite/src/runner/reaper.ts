/**
 * A process that cleans up after the runner. The runner writes `+PID` to the reaper's standard input when a child
 * starts, and `-PID` when the child exits. That pipe closes when the runner ends, even after SIGKILL. The reaper then
 * kills the remaining children and removes the temporary directory.
 */
import { rm } from "node:fs/promises";
import { createInterface } from "node:readline";

/** libfaketime creates these files for each process, and cannot remove them if the process is killed. */
async function removeSharedMemory(pid: number): Promise<void> {
  for (const name of ["faketime_shm", "sem.faketime_sem"]) {
    await rm(`/dev/shm/${name}_${pid}`, { force: true }).catch(console.error);
  }
}

const pids = new Set<number>();
for await (const line of createInterface({ input: process.stdin })) {
  const pid = Number(line);
  if (pid > 0) pids.add(pid);
  else if (pids.delete(-pid)) await removeSharedMemory(-pid);
}
for (const pid of pids) {
  try {
    process.kill(pid, "SIGKILL");
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ESRCH") console.error(error);
  }
  await removeSharedMemory(pid);
}
await rm(process.argv[2] as string, { recursive: true, force: true, maxRetries: 10 });
