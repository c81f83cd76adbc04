/** Child processes, ports and temporary files. Nothing outlives the benchmark. */
import { type ChildProcessWithoutNullStreams, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

export const root: string = resolve(import.meta.dirname, "../../..");
export const scratch: string = mkdtempSync(join(tmpdir(), "quorate-bench-"));
const running = new Set<Child>();

process.on("exit", () => {
  for (const child of running) void child.kill();
  rmSync(scratch, { recursive: true, force: true, maxRetries: 10 });
});
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => process.exit(130));

/** A process in its own group, so that `kill` also ends its children. */
export class Child {
  readonly process: ChildProcessWithoutNullStreams;
  readonly closed: Promise<unknown>;
  /** The last part of the process's standard error output. */
  errors = "";
  killSignal: NodeJS.Signals = "SIGKILL";
  #lines: AsyncIterator<string> | undefined;

  constructor([program, ...args]: readonly string[], env: NodeJS.ProcessEnv = process.env) {
    // The user's QUORATE_* and ETCD_* variables would change the settings.
    const kept = Object.entries({ ...env, TMPDIR: scratch }).filter(
      ([name]) => !/^(QUORATE|ETCD)_/.test(name),
    );
    this.process = spawn(program as string, args, { detached: true, env: Object.fromEntries(kept) });
    const record = (text: unknown): void => {
      this.errors = `${this.errors}${text}`.slice(-400);
    };
    this.process.on("error", record).stdin.on("error", record);
    this.process.stderr.on("data", record);
    this.process.stdout.resume();
    running.add(this);
    this.closed = new Promise((done) => this.process.on("close", () => done(running.delete(this))));
  }

  /** Sends a line of JSON, and returns the next line of output. Kills the process after `timeoutMs`. */
  async ask<T>(what: string, request: object, timeoutMs = 60_000): Promise<T> {
    this.#lines ??= createInterface({ input: this.process.stdout })[Symbol.asyncIterator]();
    this.process.stdin.write(`${JSON.stringify(request)}\n`);
    const timer = setTimeout(() => this.kill(), timeoutMs);
    const line = this.process.stdout.readable ? await this.#lines.next() : undefined;
    clearTimeout(timer);
    if (line?.value !== undefined) return JSON.parse(line.value);
    await this.closed;
    throw new Error(`${what} failed: ${this.errors || `no result in ${timeoutMs} ms`}`);
  }

  async kill(): Promise<void> {
    try {
      if (running.has(this) && this.process.pid) process.kill(-this.process.pid, this.killSignal);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "ESRCH") throw error;
    }
    await this.closed;
  }
}

/** Returns the command that runs a module. `name` is relative to this folder. */
export function script(name: string, ...args: string[]): string[] {
  return [process.execPath, join(import.meta.dirname, `${name}.js`), ...args];
}

export async function isListening(port: number): Promise<boolean> {
  const socket = connect(port, "127.0.0.1");
  const isOpen = await once(socket, "connect").then(
    () => true,
    () => false,
  );
  socket.destroy();
  return isOpen;
}

export async function until(what: string, condition: () => Promise<boolean>): Promise<void> {
  const endMs = performance.now() + 60_000;
  while (!(await condition())) {
    if (performance.now() > endMs) throw new Error(`Timed out after 60 s waiting for ${what}.`);
    await sleep(20);
  }
}
