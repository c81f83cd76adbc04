/** A node and a cluster serve requests and stop on SIGTERM although their output cannot be written. */
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { closeSync, constants, openSync, readdirSync, statSync, writeSync } from "node:fs";
import { join } from "node:path";
import { connect } from "@quorate/client";
import { freePortBlock } from "quorate/internal/freePorts";
import { describe, expect, it, onTestFinished } from "vitest";
import { quorateCommand } from "../harness/real/nodeProcess.ts";
import { within } from "../harness/real/waiting.ts";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";

function fullPipe(): number {
  const path = join(temporaryDirectory(), "pipe");
  execFileSync("mkfifo", [path]);
  const fd = openSync(path, constants.O_RDWR | constants.O_NONBLOCK);
  writeSync(fd, Buffer.alloc(4 * 1024 * 1024));
  return fd;
}

describe.each(["node", "cluster"])("quorate %s", (command) => {
  it.each([
    ["a full disk", () => openSync("/dev/full", "w")],
    ["a pipe that nobody reads", fullPipe],
  ])("exits with 0 and leaves only private files if its output goes to %s", async (_, openOutput) => {
    const port = await freePortBlock(1);
    const endpoint = `ws://127.0.0.1:${port}`;
    const root = temporaryDirectory();
    const options =
      command === "node" ? ["--id", "a", "--listen", endpoint] : ["--nodes", "1", "--base-port", `${port}`];
    const output = openOutput();
    const child = spawn(
      process.execPath,
      [quorateCommand, command, ...options, "--data-dir", join(root, "data")],
      {
        stdio: ["ignore", output, output],
      },
    );
    const exited = once(child, "exit");
    onTestFinished(() => {
      child.kill("SIGKILL");
      closeSync(output);
    });
    await using client = connect({ endpoints: [endpoint], session: false });
    await client.kv.get("key", { timeoutMs: 30_000 });
    child.kill("SIGTERM");
    expect(await within("the exit", exited)).toEqual([0, null]);
    const paths = readdirSync(root, { recursive: true, encoding: "utf8" });
    expect(paths.filter((path) => statSync(join(root, path)).mode & 0o077)).toEqual([]);
  });
});

it("quorate lock exits with its own code if it cannot write an error", () => {
  const full = openSync("/dev/full", "w");
  onTestFinished(() => closeSync(full));
  expect(
    spawnSync(process.execPath, [quorateCommand, "lock"], { stdio: ["ignore", full, full] }).status,
  ).toBe(125);
});
