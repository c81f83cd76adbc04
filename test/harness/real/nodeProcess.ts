/** Runs `quorate node` as a child process. Nodes that are still running are killed when the test process exits. */
import { type ChildProcess, execFile, spawn } from "node:child_process";
import { join } from "node:path";
import { diagnostics, within } from "./waiting.ts";

const root = join(import.meta.dirname, "..", "..", "..");

/** The built command of a checkout, as an installed package would run it. */
export const commandIn = (checkout = root): string =>
  join(checkout, "packages", "quorate", "bin", "quorate.js");
export const quorateCommand: string = commandIn();

export interface CommandResult {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** Runs a command to its end. */
export function quorate(...args: readonly string[]): Promise<CommandResult> {
  return new Promise((resolve) => {
    execFile(process.execPath, [quorateCommand, ...args], (error, stdout, stderr) =>
      resolve({ code: error === null ? 0 : Number(error.code ?? Number.NaN), stdout, stderr }),
    );
  });
}

export interface Exit {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

export interface NodeSpec {
  readonly id: string;
  readonly listen: string;
  /** The advertised addresses. Must be the same for all nodes. */
  readonly peers: Readonly<Record<string, string>>;
  /** Joins the cluster at these addresses instead of bootstrapping a new one. */
  readonly join?: readonly string[];
  readonly dataDir: string;
  readonly moreArguments?: readonly string[];
  readonly environment?: Readonly<Record<string, string>>;
  /** Wraps the command line, for example to set a file size limit. */
  readonly wrap?: (commandLine: readonly string[]) => readonly string[];
}

/**
 * Kills the child when the test process dies, which closes the reaper's stdin. An `exit` handler is not enough: a test
 * that times out never cleans up, and Vitest ends its workers with a signal.
 */
export function killWithParent(child: ChildProcess): void {
  const reaper = spawn("sh", ["-c", `read line; kill -KILL ${child.pid}`], {
    stdio: ["pipe", "ignore", "ignore"],
    detached: true,
  });
  child.once("exit", () => reaper.kill("SIGKILL"));
}

const maxLogLines = 2_000;
/** Log lines per node to include in a timeout error. */
const shownLogLines = 60;

export class NodeProcess {
  readonly spec: NodeSpec;
  #child: ChildProcess | undefined;
  #exited: Promise<Exit> = Promise.resolve({ code: null, signal: null });
  #log: string[] = [];
  /** True if the test sent a signal that ends the process. */
  #exitExpected = false;

  constructor(spec: NodeSpec) {
    this.spec = spec;
  }

  get id(): string {
    return this.spec.id;
  }

  get isRunning(): boolean {
    return this.#child !== undefined;
  }

  get pid(): number {
    const pid = this.#child?.pid;
    if (pid === undefined) throw new Error(`Node ${this.id} is not running`);
    return pid;
  }

  /** The node's stderr since its last start. */
  get log(): string {
    return this.#log.join("\n");
  }

  /** The exit status of the latest run. */
  get exited(): Promise<Exit> {
    return this.#exited;
  }

  start(changes: Partial<NodeSpec> = {}): void {
    if (this.#child !== undefined) throw new Error(`Node ${this.id} is already running`);
    const spec = { ...this.spec, ...changes };
    const peers = Object.entries(spec.peers).map(([id, address]) => `${id}=${address}`);
    const cluster = spec.join === undefined ? ["--peers", peers.join(",")] : ["--seeds", spec.join.join(",")];
    const options = ["--id", spec.id, "--listen", spec.listen, ...cluster];
    const wrap = spec.wrap ?? ((args: readonly string[]) => args);
    const [command, ...args] = wrap([
      process.execPath,
      quorateCommand,
      "node",
      ...options,
      "--data-dir",
      spec.dataDir,
      ...(spec.moreArguments ?? []),
    ]);
    this.#log = [];
    const child = spawn(command as string, args, {
      stdio: ["ignore", "ignore", "pipe"],
      env: { ...process.env, NODE_ENV: "", QUORATE_AUTOPILOT_BOOTSTRAP_DELAY_MS: "0", ...spec.environment },
    });
    this.#follow(child);
  }

  #follow(child: ChildProcess): void {
    this.#child = child;
    killWithParent(child);
    const log = this.#log;
    let end = "";
    const report = (): string => `--- ${this.id}${end}\n${log.slice(-shownLogLines).join("\n")}`;
    diagnostics.add(report);
    this.#exitExpected = false;
    let rest = "";
    child.stderr?.setEncoding("utf8").on("data", (text: string) => {
      const lines = (rest + text).split("\n");
      rest = lines.pop() ?? "";
      this.#log.push(...lines);
      if (this.#log.length > maxLogLines) this.#log.splice(0, this.#log.length - maxLogLines);
    });
    this.#exited = new Promise((resolve) => {
      child.once("close", (code, signal) => {
        // Keep the log of an unexpected exit, so that a failing test can show the cause.
        if (this.#exitExpected) diagnostics.delete(report);
        else end = `, exited with code ${code}, signal ${signal}`;
        if (this.#child === child) this.#child = undefined;
        if (rest !== "") this.#log.push(rest);
        resolve({ code, signal });
      });
    });
  }

  /** Sends a signal without waiting for its effect. */
  signal(signal: NodeJS.Signals): void {
    if (signal !== "SIGSTOP" && signal !== "SIGCONT") this.#exitExpected = true;
    process.kill(this.pid, signal);
  }

  /** Kills the process, even if it is paused, and waits for it to exit. */
  async kill(): Promise<void> {
    if (this.#child === undefined) return;
    this.signal("SIGKILL");
    await this.ended(10_000);
  }

  /** Sends SIGTERM and waits for the process to exit. */
  async stop(): Promise<Exit> {
    if (this.#child !== undefined) this.signal("SIGTERM");
    return this.ended();
  }

  /** Waits for the current run to exit. */
  ended(withinMs = 20_000): Promise<Exit> {
    return within(`node ${this.id} to exit`, this.#exited, withinMs);
  }
}
