/**
 * Starts the worker thread or child process of an isolated node. Neither the thread nor the child keeps the
 * application's process (the host) alive.
 */
import { fork } from "node:child_process";
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { Worker } from "node:worker_threads";
import { bundledError } from "@quorate/base";
import type { Message } from "./link.ts";
import { heapLimitMiB, nodeEnvironment, nodeExecArgv } from "./tuning.ts";

export interface Runner {
  post(batch: Message[]): void;
  kill(): void;
  /** Resolves with the cause of the exit once the thread or process has ended and released its ports and locks. */
  readonly exited: Promise<unknown>;
}

type Receive = (batch: Message[]) => void;

/** V8 uses a third of this size for each semi-space of the young generation. See `nodeExecArgv`. */
const maxYoungGenerationSizeMb = 12;

export function spawnWorker(receive: Receive): Runner {
  const worker = new (opaque(Worker))(entryPoint(), {
    name: "quorate",
    execArgv: [],
    env: environment(threadFlags),
    // The host's `--max-old-space-size` takes precedence.
    resourceLimits: { maxYoungGenerationSizeMb, maxOldGenerationSizeMb: heapLimitMiB() },
  });
  let cause: unknown;
  worker.on("message", receive).on("error", (error) => {
    cause ??= error;
  });
  worker.unref();
  return {
    post: (batch) => worker.postMessage(batch),
    kill: () => void worker.terminate(),
    exited: new Promise((resolve) => {
      worker.once("exit", (code) => resolve(cause ?? new Error(`Its thread exited with code ${code}.`)));
    }),
  };
}

export function spawnProcess(receive: Receive): Runner {
  const env = nodeEnvironment(environment(threadFlags, processFlags));
  const child = opaque(fork)(entryPoint(), {
    execArgv: [...nodeExecArgv(env.NODE_OPTIONS)],
    env,
    serialization: "advanced",
    stdio: ["ignore", "inherit", "inherit", "ipc"],
    // Give the child its own process group, so that Ctrl+C cannot kill the child before it has installed its signal
    // handlers.
    detached: true,
  });
  child.on("message", (batch) => receive(batch as Message[]));
  child.unref();
  child.channel?.unref();
  return {
    // A send fails only if the child has ended, which `exited` reports.
    post: (batch) => child.connected && child.send(batch, () => {}),
    kill: () => child.pid !== undefined && child.kill("SIGKILL"),
    exited: new Promise((resolve) => {
      child.on("error", resolve);
      child.once("exit", (code, signal) =>
        resolve(new Error(`Its process exited with ${signal ?? `code ${code}`}.`)),
      );
    }),
  };
}

/** Hides a call from Turbopack, which would try to bundle every file that the unknown script path could name. */
function opaque<T>(start: T): T {
  return [start].pop() as T;
}

/** Returns the compiled entry point, even if this module runs from its source. */
function entryPoint(): string {
  // A CommonJS bundle has no `import.meta.url`.
  const url: string | undefined = import.meta.url;
  const path = url?.startsWith("file:") && resolve(fileURLToPath(url), "../../../dist/nodeMain.js");
  if (path && existsSync(path)) return path;
  throw bundledError("the script of a node in a worker thread or child process");
}

/** Flags for networking, TypeScript and module resolution, including the hooks of Yarn Plug'n'Play. */
const threadFlags =
  /^--(tls-m|dns-|(no-)?network-family-|preserve-symlinks$|[\w-]*(strip|transform)-types$)|\.pnp\.(cjs|loader\.mjs)"?$/;
/** Flags that only a child process needs. In the host, these flags already apply to every worker thread. */
const processFlags = /^--(tls-cipher-list|use-\w+-ca|openssl-|\w+-fips|max.old.space.size)/;

/**
 * Returns the host's environment with only the allowed Node.js flags. Other flags would run the application's
 * preloads, loaders or `--eval` script again, or take the host's inspector port.
 */
function environment(...allowed: readonly RegExp[]): NodeJS.ProcessEnv {
  // Remove WATCH_REPORT_DEPENDENCIES. Under `node --watch`, it makes a child send extra messages over the IPC channel.
  const { NODE_OPTIONS = "", WATCH_REPORT_DEPENDENCIES: _, ...others } = process.env;
  const words = [
    ...(NODE_OPTIONS.match(/(?:"(?:\\.|[^"\\])*"|\S)+/g) ?? []),
    ...process.execArgv.map((word) => word.replace(/[\s"]/g, (character) => JSON.stringify(character))),
  ];
  const flags: string[] = [];
  for (const word of words) flags.push(word.startsWith("-") ? word : `${flags.pop()} ${word}`);
  return {
    ...others,
    NODE_OPTIONS: flags.filter((flag) => allowed.some((each) => each.test(flag))).join(" "),
  };
}
