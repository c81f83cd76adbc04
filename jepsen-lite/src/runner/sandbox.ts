/** Owns the child processes and temporary files of a run. None of them outlives the runner, even after SIGKILL. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, existsSync, mkdirSync, mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import { type Recorder, withTimeout } from "./recorder.ts";

export type Environment = Readonly<Record<string, string>>;

/** The root of this repository. */
export const repository: string = join(import.meta.dirname, "..", "..", "..");

export function isInstalled(program: string): boolean {
  return (process.env.PATH ?? "").split(delimiter).some((folder) => existsSync(join(folder, program)));
}

export class Child {
  readonly process: ChildProcess;
  /** Resolves with the exit code, or with the name of the signal that ended the process. */
  readonly exited: Promise<number | string>;
  /** The exit codes and signals that are expected because of an injected fault. */
  readonly expectedExits: Set<number | string> = new Set();
  running = true;
  /** The end of the standard error output. */
  log = "";
  /** See `ExitEvent.killTime`. */
  killTime: number | undefined;
  readonly #recorder: Recorder;

  constructor(process: ChildProcess, recorder: Recorder) {
    this.#recorder = recorder;
    this.process = process;
    process.on("error", (error) => {
      this.log += `${error.message}\n`;
    });
    process.stderr?.on("data", (text) => {
      this.log = `${this.log}${text}`.slice(-4_000);
    });
    this.exited = new Promise((resolve) => {
      process.once("close", (code, signal) => {
        this.running = false;
        resolve(code ?? (signal as string));
      });
    });
  }

  /** Ends the process and returns how it exited. After SIGTERM, only exit code 0 is expected. */
  stop(signal: "SIGKILL" | "SIGTERM" = "SIGKILL"): Promise<number | string> {
    this.expectedExits.add(signal === "SIGKILL" ? signal : 0);
    if (signal === "SIGKILL") this.killTime ??= this.#recorder.now();
    this.process.kill(signal);
    return withTimeout(`a process to exit after ${signal}`, 30_000, this.exited);
  }
}

export class Sandbox {
  readonly directory: string = mkdtempSync(join(tmpdir(), "quorate-jepsen-"));
  readonly #children = new Set<Child>();
  readonly #recorder: Recorder;
  readonly #logs: string;
  readonly #reaper: ChildProcess;
  #closed: Promise<void> | undefined;

  /** The standard error output of each process is kept in the directory `logs`. */
  constructor(recorder: Recorder, logs: string) {
    this.#recorder = recorder;
    this.#logs = logs;
    // The reaper is detached, so that a signal sent to the runner's process group does not reach it.
    this.#reaper = spawn(process.execPath, [join(import.meta.dirname, "reaper.js"), this.directory], {
      detached: true,
      stdio: ["pipe", "ignore", "inherit"],
    });
    mkdirSync(logs, { recursive: true });
  }

  /** Starts a node or a client, and records its exit in the history. */
  start(name: string, command: readonly string[], environment: Environment, ipc = false): Child {
    const child = this.#spawn(name, command, environment, ipc);
    child.process.once("close", (code, signal) => {
      if (this.#closed !== undefined && signal === "SIGKILL") return;
      const expected = child.expectedExits.has(code ?? (signal as string));
      this.#recorder.record({
        kind: "exit",
        name,
        code,
        signal,
        expected,
        ...(child.killTime !== undefined && { killTime: child.killTime }),
        ...(expected ? {} : { log: child.log }),
      });
    });
    return child;
  }

  /** Runs a command to completion. Rejects if it fails. */
  async execute(command: readonly string[], environment: Environment = {}): Promise<void> {
    const child = this.#spawn("commands", command, environment, false);
    const exit = await withTimeout(command.join(" "), 60_000, child.exited);
    if (exit !== 0) throw new Error(`${command.join(" ")} exited with ${exit}: ${child.log}`);
  }

  close(): Promise<void> {
    this.#closed ??= Promise.allSettled([...this.#children].map((child) => child.stop())).then(async () => {
      this.#reaper.stdin?.end();
      await once(this.#reaper, "exit");
    });
    return this.#closed;
  }

  #spawn(name: string, command: readonly string[], environment: Environment, ipc: boolean): Child {
    if (this.#closed !== undefined) throw new Error(`Cannot start ${name}: the run has ended.`);
    const spawned = spawn(command[0] as string, command.slice(1), {
      detached: true,
      env: { ...process.env, ...environment },
      stdio: ["ignore", "ignore", "pipe", ipc ? "ipc" : "ignore"],
    });
    const child = new Child(spawned, this.#recorder);
    this.#children.add(child);
    this.#reaper.stdin?.write(`+${spawned.pid}\n`);
    spawned.stderr?.on("data", (text) => appendFileSync(join(this.#logs, `${name}.log`), text));
    spawned.once("exit", () => {
      this.#children.delete(child);
      this.#reaper.stdin?.write(`-${spawned.pid}\n`);
    });
    return child;
  }
}
