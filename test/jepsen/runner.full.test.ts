/** The jepsen-lite runner reports usage errors and leaves nothing behind, however it ends. */
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, it, onTestFinished } from "vitest";
import { until } from "../harness/real/waiting.ts";

const main = join(import.meta.dirname, "../../jepsen-lite/dist/main.js");

/** Returns the state and command line of each process whose arguments mention the directory. */
function processesIn(directory: string): string[] {
  const lines = execFileSync("ps", ["-Aww", "-o", "state=", "-o", "args="], { encoding: "utf8" }).split("\n");
  return lines.filter((line) => line.includes(directory));
}

describe("the jepsen-lite runner", () => {
  it.each([
    ["--nemesis flood", 'Unknown nemesis "flood"'],
    ["--time 0", "Expected an integer from 1"],
    ["--nemesis power-loss", "requires Linux and a C compiler"],
    ["--nemesis pause-holder --workload set", "requires the lock, election or schedule workload"],
  ])("rejects %s", (options, message) => {
    const result = spawnSync(process.execPath, [main, ...options.split(" ")], {
      encoding: "utf8",
      env: { PATH: "" },
    });
    expect(result).toMatchObject({ status: 2, stderr: expect.stringContaining(message) });
  });

  it.each(["SIGINT", "SIGKILL"])("cleans up after %s while the nodes are paused", async (signal) => {
    const directory = mkdtempSync(join(tmpdir(), "quorate-runner-"));
    const args = [main, "--nemesis", "pause-all", "--workload", "set", "--out", join(directory, "out")];
    const runner = spawn(process.execPath, args, {
      detached: true,
      stdio: "ignore",
      env: { TMPDIR: directory },
    });
    onTestFinished(() => {
      runner.kill("SIGKILL");
      rmSync(directory, { recursive: true, maxRetries: 10 });
    });
    const isPaused = () => processesIn(directory).some((line) => line.startsWith("T"));
    await until("a node is paused", isPaused, { withinMs: 60_000 });

    // A terminal signals the whole process group.
    process.kill(-(runner.pid as number), signal);
    const [code] = await once(runner, "exit");
    await until("all processes have exited", () => processesIn(directory).length === 0);
    expect(readdirSync(directory)).toEqual(["out"]);
    expect(code).toBe(signal === "SIGINT" ? 130 : null);
    expect(existsSync(join(directory, "out/report.html"))).toBe(signal === "SIGINT");
  });
});
