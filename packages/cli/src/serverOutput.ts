/**
 * Standard output and standard error of `quorate node` and `quorate cluster`.
 *
 * Output may be lost if the disk is full, a pipe is not read or the terminal is paused. Writing never blocks the event
 * loop, and never prevents the process from exiting. `process.stdout` is unsuitable because it blocks on a terminal.
 * pino's destination is unsuitable because it retries forever at exit.
 */
import { write, writeSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

/** New output is dropped while this many bytes are queued. */
const maxBacklogBytes = 1024 * 1024;
const retryMs = 50;
const flushTimeoutMs = 1_000;
const flushPollMs = 5;

class ServerOutput {
  /** True while a thread is in write(2). */
  isWriting = false;
  backlogBytes = 0;
  readonly #fd: number;
  readonly #queue: Buffer[] = [];

  constructor(fd: number) {
    this.#fd = fd;
  }

  write(text: string): void {
    if (text === "" || this.backlogBytes >= maxBacklogBytes) return;
    const bytes = Buffer.from(text);
    const isIdle = this.backlogBytes === 0;
    this.#queue.push(bytes);
    this.backlogBytes += bytes.length;
    if (isIdle) this.#writeQueue();
  }

  /** Makes one synchronous attempt to write the queued output. */
  writeNow(): void {
    try {
      if (this.#queue.length > 0) writeSync(this.#fd, Buffer.concat(this.#queue));
    } catch {
      // Ignore the write error, because there is nowhere to report it.
    }
  }

  #writeQueue(): void {
    const bytes = Buffer.concat(this.#queue.splice(0));
    this.isWriting = true;
    write(this.#fd, bytes, (error, written) => {
      this.isWriting = false;
      if (error?.code === "EAGAIN") {
        this.#queue.unshift(bytes);
        setTimeout(() => this.#writeQueue(), retryMs).unref();
        return;
      }
      // After any other error, drop these bytes. Still try to write later output, because the disk may have space by
      // then.
      const done = error === null ? written : bytes.length;
      if (done < bytes.length) this.#queue.unshift(bytes.subarray(done));
      this.backlogBytes -= done;
      if (this.backlogBytes > 0) this.#writeQueue();
    });
  }
}

export const serverStdout: ServerOutput = new ServerOutput(1);
export const serverStderr: ServerOutput = new ServerOutput(2);

// Write the pending log lines before a crash, because they help to explain it.
process.once("uncaughtExceptionMonitor", () => serverStderr.writeNow());

/** Waits up to about two seconds for pending output, then exits with `process.exitCode`. */
export async function flushAndExit(): Promise<never> {
  const outputs = [serverStdout, serverStderr];
  await waitWhile(() => outputs.some(({ backlogBytes }) => backlogBytes > 0));
  // process.exit() waits for the thread pool. If a thread is blocked in a write, only a signal can end the
  // process.
  if (await waitWhile(() => outputs.some(({ isWriting }) => isWriting))) {
    process.kill(process.pid, "SIGKILL");
  }
  process.exit();
}

/**
 * Waits while `condition` holds, and returns true on timeout. The timeout is measured by counting polls instead of
 * reading a clock, so time during which this process is paused does not count.
 */
async function waitWhile(condition: () => boolean): Promise<boolean> {
  for (let waitedMs = 0; condition() && waitedMs < flushTimeoutMs; waitedMs += flushPollMs) {
    await sleep(flushPollMs);
  }
  return condition();
}

export function dashboardUrl(endpoint: string): string {
  return new URL("/ui", endpoint.replace(/^ws/, "http")).href;
}
