/**
 * After a `stat` of a socket or a pipe, Node.js before version 26 stops following symbolic links when it resolves a
 * module (nodejs/node#51142). An application installed with pnpm would then load a second copy of a package.
 */
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { linkSync, readdirSync, realpathSync, symlinkSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { createServer } from "node:net";
import { guardLogger } from "@quorate/base";
import { join } from "@quorate/node";
import { websocketNetwork } from "@quorate/transport";
import { describe, expect, it } from "vitest";
import { openLifelines } from "../../packages/node/src/lifelines.ts";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";

async function expectLinksFollowedAfter(action: () => unknown): Promise<void> {
  const folder = realpathSync(temporaryDirectory());
  writeFileSync(`${folder}/module.js`, "");
  symlinkSync("module.js", `${folder}/link.js`);
  const { resolve } = createRequire(`${folder}/`);
  // The fault needs a parent folder that Node.js has resolved before.
  const module = resolve("./module.js");
  await action();
  expect(resolve("./link.js")).toBe(module);
}

const lifelineFilesIn = (dataDir: string) =>
  readdirSync(dataDir).filter((name) => name.startsWith(".lifeline-"));

// Lifeline files exist only on Linux.
describe.runIf(process.platform === "linux")("the application still resolves linked modules", () => {
  it("after a node has closed", async () => {
    const dataDir = temporaryDirectory();
    const cluster = await join({ id: "a", dataDir, listen: "ws://127.0.0.1:0" });
    await expectLinksFollowedAfter(() => cluster.close());
    expect(lifelineFilesIn(dataDir)).toEqual([]);
  });

  it("after a node has deleted the lifeline file of a dead process", async () => {
    const dataDir = temporaryDirectory();
    const server = createServer().listen(`${dataDir}/socket`);
    await once(server, "listening");
    linkSync(`${dataDir}/socket`, `${dataDir}/.lifeline-dead`);
    await once(server.close(), "close");
    await expectLinksFollowedAfter(() => openLifelines(guardLogger(undefined), dataDir));
    expect(lifelineFilesIn(dataDir)).toEqual([]);
  });

  it("after a secret was read from a pipe", async () => {
    const secretFile = `${temporaryDirectory()}/pipe`;
    execFileSync("mkfifo", [secretFile]);
    const writer = spawn("sh", ["-c", 'echo correct-horse-battery-staple > "$0"', secretFile]);
    await expectLinksFollowedAfter(() => websocketNetwork({ secretFile }));
    await once(writer, "exit");
  });
});
