/** Runs `quorate` and `etcdctl` as a user would: one process for each operation. */
import { text } from "node:stream/consumers";
import type { Peer } from "../compare/peers.ts";
import { Child } from "../compare/processes.ts";

/** The arguments of both programs, and what the output must match. */
export interface Command {
  readonly quorate: readonly string[];
  readonly etcdctl: readonly string[];
  readonly output?: RegExp;
  /** If true, the command does not connect to the cluster. */
  readonly isOffline?: boolean;
}

export async function runCommand({ spec, servers }: Peer, command: Command): Promise<void> {
  const line =
    spec.server === "etcd"
      ? ["etcdctl", ...command.etcdctl]
      : [process.execPath, `${spec.checkout}/packages/quorate/bin/quorate.js`, ...command.quorate];
  const end = line.includes("--") ? line.indexOf("--") : line.length;
  if (!command.isOffline) line.splice(end, 0, "--endpoints", servers.endpoint(servers.leader));
  const child = new Child(line);
  const timer = setTimeout(() => child.kill(), 60_000);
  const [output] = await Promise.all([text(child.process.stdout), child.closed]);
  clearTimeout(timer);
  if (child.process.exitCode !== 0 || command.output?.test(output) === false) {
    throw new Error(`${line.join(" ")} failed: ${child.errors}${output.slice(-100)}`);
  }
}
