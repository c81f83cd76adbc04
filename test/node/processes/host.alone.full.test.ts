/** The commands on a real mount point and on a real terminal. */
import { execFileSync, spawn } from "node:child_process";
import { existsSync, mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { freePortBlock } from "quorate/internal/freePorts";
import { describe, expect, it, onTestFinished } from "vitest";
import { NodeProcess, quorateCommand } from "../../harness/real/nodeProcess.ts";
import { missingRequirement } from "../../harness/real/requirements.ts";
import { SupervisorProcess } from "../../harness/real/supervisorProcess.ts";
import { until } from "../../harness/real/waiting.ts";
import { temporaryDirectory } from "../../harness/temporaryDirectory.ts";

function quorate(...args: readonly string[]): string {
  return execFileSync(process.execPath, [quorateCommand, ...args], { encoding: "utf8" });
}

function mountVolume(): string {
  const path = temporaryDirectory();
  // This is the mode of a new disk. By default, all users can write to a tmpfs, and root does not restore into that.
  execFileSync("mount", ["-t", "tmpfs", "-o", "mode=755", "tmpfs", path]);
  onTestFinished(() => void execFileSync("umount", ["-l", path]));
  mkdirSync(join(path, "lost+found"));
  return path;
}

describe("a mount point", () => {
  it("is a data directory for cluster, doctor, snapshot, rebuild and node", async ({ skip }) => {
    const missing = missingRequirement(["mount", "umount"], true);
    if (missing !== undefined) skip(missing);
    const first = mountVolume();
    const dataDir = mountVolume();
    const port = await freePortBlock(1);
    const listen = `ws://127.0.0.1:${port}`;
    await using cluster = new SupervisorProcess([
      "--nodes",
      "1",
      "--base-port",
      `${port}`,
      "--data-dir",
      first,
    ]);
    await cluster.ready();
    quorate("put", "key", "value", "--endpoints", listen);
    cluster.signal("SIGTERM");
    await cluster.ended();
    quorate("doctor", first);
    const backup = join(first, "backup");
    quorate("snapshot", "save", backup, "--data-dir", join(first, "a"));
    quorate("snapshot", "restore", backup, "--data-dir", dataDir, "--id", "a", "--listen", listen);
    quorate("rebuild", dataDir, "--confirm", "a");
    quorate("rebuild", dataDir, "--confirm", "a");
    quorate("doctor", dataDir);
    const node = new NodeProcess({ id: "a", listen, peers: { a: listen }, dataDir });
    node.start();
    onTestFinished(() => node.kill());
    expect(quorate("get", "key", "--endpoints", listen, "--timeout", "30s")).toBe("value");
    expect(existsSync(join(dataDir, "lost+found"))).toBe(true);
  });
});

describe("a closed terminal", () => {
  it.for(["node", "cluster"])("stops quorate %s with exit code 0", async (command, { skip }) => {
    const missing = missingRequirement(["script"], false);
    if (missing !== undefined) skip(missing);
    const cwd = temporaryDirectory();
    const port = await freePortBlock(1);
    const listen = `ws://127.0.0.1:${port}`;
    const options =
      command === "node"
        ? `--id a --listen ${listen} --data-dir a`
        : `--nodes 1 --base-port ${port} --data-dir .`;
    // Like a login shell, this shell forwards SIGHUP. It survives to record the exit code.
    const line = `trap 'kill -HUP $!; sleep 0.01; kill -HUP $!' HUP
      "${process.execPath}" "${quorateCommand}" ${command} ${options} </dev/tty & wait $!; wait $!; echo $? >code`;
    const terminal = spawn("script", ["-qc", line, "/dev/null"], {
      cwd,
      env: { ...process.env, SHELL: "/bin/sh" },
    });
    try {
      quorate("list", "", "--endpoints", listen, "--timeout", "30s");
    } finally {
      terminal.kill("SIGKILL");
    }
    expect(await until("the command exits", () => readFileSync(join(cwd, "code"), "utf8") || undefined)).toBe(
      "0\n",
    );
    expect(existsSync(join(cwd, "a", "lock"))).toBe(false);
  });
});
