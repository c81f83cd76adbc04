/** Runs local nodes with the built CLI, as separate processes in a temporary directory. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { freePortBlock } from "quorate/internal/freePorts";

export interface LocalNodes {
  readonly endpoints: readonly string[];
  readonly nodes: readonly ChildProcess[];
  stop(): Promise<void>;
}

export async function startNodes(size = 3): Promise<LocalNodes> {
  const command = fileURLToPath(new URL("bin/quorate.js", import.meta.resolve("quorate/package.json")));
  const directory = mkdtempSync(join(tmpdir(), "quorate-bench-"));
  const addresses: [string, string][] = [];
  for (const id of "abcdefg".slice(0, size)) addresses.push([id, `ws://127.0.0.1:${await freePortBlock(1)}`]);
  const peers = addresses.map(([id, address]) => `${id}=${address}`).join(",");
  const nodes = addresses.map(([id, address]) => {
    const options = ["--id", id, "--listen", address, "--peers", peers, "--data-dir", join(directory, id)];
    return spawn(process.execPath, [command, "node", ...options, "--log-level", "warn"], {
      stdio: ["ignore", "ignore", "inherit"],
    });
  });
  return {
    endpoints: addresses.map(([, address]) => address),
    nodes,
    async stop() {
      for (const node of nodes) node.kill("SIGTERM");
      await Promise.all(nodes.map((node) => node.exitCode ?? node.signalCode ?? once(node, "exit")));
      rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
    },
  };
}
