/**
 * Each node runs in its own process group, so Ctrl-C reaches only the supervisor. A node exits when its IPC
 * channel closes.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { fileURLToPath } from "node:url";
import { nodeEnvironment, nodeExecArgv } from "@quorate/node/internal/tuning";
import { type NodeMessage, type ProcessStates, supervisedVariable } from "../node/supervisorLink.ts";

export interface NodeSpec {
  readonly id: string;
  readonly endpoint: string;
  /** The arguments after `quorate`. */
  readonly args: readonly string[];
}

export interface NodeProcess {
  readonly pid: number | null;
  kill(signal: "SIGTERM" | "SIGKILL" | "SIGSTOP" | "SIGCONT"): void;
  send(states: ProcessStates): void;
}

export interface NodeProcessHandlers {
  message(message: NodeMessage): void;
  /** Receives each line of standard error. */
  line(text: string): void;
  /** Called once, after all other handlers. */
  exited(code: number | null, signal: string | null): void;
}

export type StartNode = (args: readonly string[], handlers: NodeProcessHandlers) => NodeProcess;

/** Lines of standard error are truncated to this length. */
const lineLengthMax = 16_384;

const command = fileURLToPath(new URL("../../dist/bin.js", import.meta.url));

/** Clears any TLS variables inherited from the shell, because the nodes always listen at ws:// addresses. */
const withoutTls = { QUORATE_TLS_CA: undefined, QUORATE_TLS_CERT: undefined, QUORATE_TLS_KEY: undefined };

export const startNodeProcess: StartNode = (args, handlers) => {
  const flags = nodeExecArgv(process.env.NODE_OPTIONS, args.includes("--etcd-listen"));
  const child = spawn(process.execPath, [...flags, command, ...args], {
    detached: true,
    windowsHide: true,
    stdio: ["ignore", "ignore", "pipe", "ipc"],
    env: { ...nodeEnvironment(process.env), ...withoutTls, [supervisedVariable]: "1" },
  });
  let ended = false;
  let resumer: ChildProcess | undefined;
  const end = (code: number | null, signal: string | null): void => {
    if (ended) return;
    ended = true;
    resumer?.kill();
    handlers.exited(code, signal);
  };
  child.on("message", (message) => handlers.message(message as NodeMessage));
  child.on("error", (error) => {
    handlers.line(error.message);
    if (child.pid === undefined) end(null, null);
  });
  // Unlike "exit", "close" is emitted after the last line has been read.
  child.on("close", end);
  child.stderr?.setEncoding("utf8");
  child.stderr?.on("data", lineReader(handlers.line));
  return {
    pid: child.pid ?? null,
    kill(signal): void {
      resumer?.kill();
      resumer = signal === "SIGSTOP" ? resumeOnExit(child, handlers) : undefined;
      // On Windows, every signal kills the process at once.
      if (signal === "SIGTERM" && process.platform === "win32" && child.connected) {
        child.send(signal, () => {});
      } else {
        child.kill(signal);
      }
    },
    send(states): void {
      // Ignore a send error, which means that the node is exiting. The `exited` handler reports the exit.
      if (child.connected) child.send(states, () => {});
    },
  };
};

/**
 * Starts a shell that resumes a paused node if the supervisor dies, so that the node can exit. The shell waits until
 * its standard input closes, which happens when the supervisor dies.
 */
function resumeOnExit({ pid }: ChildProcess, { line }: NodeProcessHandlers): ChildProcess {
  return spawn("/bin/sh", ["-c", `read _; kill -CONT ${pid}`], {
    detached: true,
    stdio: ["pipe", "ignore", "ignore"],
  }).on("error", (error) => line(error.message));
}

/** Splits a stream into lines. An unterminated line is emitted when it reaches the length limit. */
export function lineReader(line: (text: string) => void): (chunk: string) => void {
  let rest = "";
  return (chunk) => {
    const lines = (rest + chunk).split("\n");
    rest = lines.pop() ?? "";
    for (const text of lines) if (text !== "") line(text.slice(0, lineLengthMax));
    if (rest.length < lineLengthMax) return;
    line(rest.slice(0, lineLengthMax));
    rest = "";
  };
}
