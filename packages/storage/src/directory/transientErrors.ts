/** Retries file system calls that fail because the host is briefly short of a resource. */
import { setTimeout as sleep } from "node:timers/promises";

const transientCodes: readonly unknown[] = ["EMFILE", "ENFILE", "ENOMEM", "EAGAIN", "EBUSY", "EINTR"];

/** The delays between attempts. They add up to about five seconds. */
const retryDelaysMs = [10, 20, 50, 100, 200, 400, 400, 800, 1_000, 1_000, 1_000];

/**
 * Runs `operation`, and runs it again after a transient error. Rejects with the last error if the cause persists.
 *
 * Never use this function to repeat a sync. After a failed sync the kernel may discard the dirty pages, so a second
 * sync can succeed although the data is lost (Rebello et al., "Can Applications Recover from fsync Failures?", 2020).
 */
export async function retryTransient<Result>(operation: () => Promise<Result>): Promise<Result> {
  for (const delayMs of retryDelaysMs) {
    try {
      return await operation();
    } catch (error) {
      if (!isTransient(error)) throw error;
    }
    await sleep(delayMs);
  }
  return operation();
}

function isTransient(error: unknown): boolean {
  if (!(error instanceof Error)) return false;
  const { code } = error as NodeJS.ErrnoException;
  if (code === "LEVEL_DATABASE_NOT_OPEN") return isTransient(error.cause);
  // LevelDB does not report the errno, so match the error messages of glibc and musl. These errors are safe to retry,
  // because they come from open(2) and never from a sync.
  if (code === "LEVEL_IO_ERROR")
    return /: (Too many open files|No file descriptors)[a-z ]*$/.test(error.message);
  return transientCodes.includes(code);
}
