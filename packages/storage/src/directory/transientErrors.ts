/** Retries file system calls that fail because the host is briefly short of a resource. */
import { type Backoff, holdingTimers, isError, retry } from "@quorate/base";

const transientCodes: readonly unknown[] = ["EMFILE", "ENFILE", "ENOMEM", "EAGAIN", "EBUSY", "EINTR"];

const backoff: Backoff = { firstMs: 10, capMs: 1_000 };
/** The delays before this many retries add up to about five seconds. */
const maxRetries = 11;

/**
 * Runs `operation`, and runs it again after a transient error. Rejects with the last error if the cause persists.
 *
 * Never use this function to repeat a sync. After a failed sync the kernel may discard the dirty pages, so a second
 * sync can succeed although the data is lost (Rebello et al., "Can Applications Recover from fsync Failures?", 2020).
 */
export function retryTransient<Result>(operation: () => Promise<Result>): Promise<Result> {
  const shouldRetry = (error: unknown, tries: number): boolean => tries < maxRetries && isTransient(error);
  return retry({ clock: holdingTimers }, { backoff, shouldRetry }, operation);
}

function isTransient(error: unknown): boolean {
  if (!isError(error)) return false;
  const { code } = error as NodeJS.ErrnoException;
  if (code === "LEVEL_DATABASE_NOT_OPEN") return isTransient(error.cause);
  // LevelDB does not report the errno, so match the error messages of glibc and musl. These errors are safe to retry,
  // because they come from open(2) and never from a sync.
  if (code === "LEVEL_IO_ERROR") {
    return /: (Too many open files|No file descriptors)[a-z ]*$/.test(error.message);
  }
  // Windows refuses to rename or delete a file while another program, such as a virus scanner, has it open.
  if (process.platform === "win32" && (code === "EPERM" || code === "EACCES")) return true;
  return transientCodes.includes(code);
}
