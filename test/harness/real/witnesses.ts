import { spawn } from "node:child_process";
import { once } from "node:events";
import type { Cluster } from "@quorate/client";
import { onTestFinished } from "vitest";
import { until } from "./waiting.ts";

export interface Holder {
  /** Sends a command of witnessHolder.js, and waits until it has begun. */
  command(line: string): Promise<unknown>;
  send(line: string): unknown;
  freeze(): unknown;
  kill(): Promise<unknown>;
}

/** Starts a process that holds the lock `name`. It embeds a node if `options` has an `id`. */
export async function startHolder(
  name: string,
  options: object,
  prefix: readonly string[] = [],
): Promise<Holder> {
  const [program = "", ...args] = [...prefix, process.execPath, `${import.meta.dirname}/witnessHolder.js`];
  const child = spawn(program, [...args, name, JSON.stringify(options)], {
    stdio: ["pipe", "pipe", "inherit"],
  });
  const exited = once(child, "exit");
  const kill = () => Promise.all([child.kill("SIGKILL"), exited]);
  onTestFinished(async () => void (await kill()));
  let output = "";
  child.stdout.on("data", (text) => (output += text));
  const printed = (line: string) =>
    until(`${name} prints ${line}`, () => output.includes(`${line}\n`), { withinMs: 60_000 });
  await printed("held");
  const send = (line: string) => child.stdin.write(`${line}\n`);
  return {
    command: (line) => Promise.all([send(line), printed(line)]),
    send,
    freeze: () => child.kill("SIGSTOP"),
    kill,
  };
}

/** Waits until the first grant of a lease has ended, and returns why. */
export function endOf(cluster: Cluster, name: string): Promise<string> {
  return until(`${name} ends`, async () => (await cluster.lease.history(name))[0]?.end ?? undefined);
}

/** Returns the state of a lease, after the witnesses have had the time to notice the death of another process. */
export async function settledState(
  cluster: Cluster,
  name: string,
  options: object,
  prefix?: readonly string[],
): Promise<string> {
  const control = `control-${performance.now()}`;
  await (await startHolder(control, options, prefix)).kill();
  await endOf(cluster, control);
  return (await cluster.lease.get(name))?.state ?? "free";
}
