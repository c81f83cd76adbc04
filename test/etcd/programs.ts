/** Runs other programs against the etcd ports of real node processes. */
import { execFile, type SpawnOptions, spawn } from "node:child_process";
import { once } from "node:events";
import { promisify } from "node:util";
import { freePortBlock } from "quorate/internal/freePorts";
import { onTestFailed, onTestFinished } from "vitest";
import { killWithParent } from "../harness/real/nodeProcess.ts";
import { RealCluster } from "../harness/real/realCluster.ts";
import type { Target } from "./cluster.ts";

export interface Nodes extends Target {
  /** Restarts the node that was killed before, if there is one. Then kills this node, by default the leader. */
  kill(index?: number): Promise<void>;
}

/** Starts an empty cluster of three processes. */
export async function startNodes(quotaBytes?: number): Promise<Nodes> {
  const cluster = await RealCluster.prepare({ size: 3 });
  const port = await freePortBlock(3);
  const urls = cluster.nodes.map((_, index) => `http://127.0.0.1:${port + index}`);
  const startAll = (): Promise<void> => {
    for (const [index, node] of cluster.nodes.entries()) {
      if (!node.isRunning) node.start({ moreArguments: ["--etcd-listen", urls[index] as string] });
    }
    return cluster.healthy();
  };
  await startAll();
  if (quotaBytes !== undefined) await (await cluster.client()).setLimits({ quotaBytes });
  return {
    urls,
    async kill(index = -1) {
      await startAll();
      await (cluster.nodes[index] ?? (await cluster.leader())).kill();
    },
    [Symbol.asyncDispose]: () => cluster.dispose(),
  };
}

/** Returns the standard output. Rejects with the standard error output if the program fails. */
export async function run([file = "", ...args]: readonly string[], input?: string): Promise<string> {
  const result = promisify(execFile)(file, args, { timeout: 90_000 });
  result.child.stdin?.end(input);
  return (await result).stdout.trim();
}

export interface Program {
  /** Returns both output streams so far. */
  output(): string;
  stop(signal?: NodeJS.Signals): Promise<void>;
}

/** Starts a program that is killed at the end of the test. A failed test prints the end of its output. */
export function start([file = "", ...args]: readonly string[], options: SpawnOptions = {}): Program {
  const child = spawn(file, args, options);
  const exited = once(child, "exit");
  killWithParent(child);
  let output = "";
  for (const stream of [child.stdout, child.stderr]) {
    stream?.on("data", (text) => {
      output += text;
    });
  }
  const stop = async (signal: NodeJS.Signals = "SIGKILL"): Promise<void> => {
    child.kill(signal);
    await exited;
  };
  onTestFinished(() => stop());
  onTestFailed(() => console.error(`--- ${file}\n${output.slice(-4_000)}`));
  return { output: () => output, stop };
}
