/** The installation of a deployment, and the defaults that protect it and its credentials. */

import { execFile } from "node:child_process";
import { cpSync, readFileSync } from "node:fs";
import { basename } from "node:path";
import { promisify } from "node:util";
import { release } from "@quorate/base";
import { freePortBlock } from "quorate/internal/freePorts";
import { expect, it } from "vitest";
import { run } from "../etcd/programs.ts";
import { missingRequirement } from "../harness/real/requirements.ts";
import { until } from "../harness/real/waiting.ts";
import { emptyProject, env, run as runIn, tarball } from "../packaging/project.ts";
import { root } from "../tidy/repoFiles.ts";

it("systemd rates the exposure of the unit at 2.0 or less", async ({ skip }) => {
  const missing = missingRequirement(["systemd-analyze"], false);
  skip(missing !== undefined, missing);
  const unit = `${root}/deploy/systemd/quorate.service`;
  const report = await run(["systemd-analyze", "security", "--offline=true", unit]);
  expect(Number(/Overall exposure level.*: ([\d.]+)/.exec(report)?.[1]), report).toBeLessThanOrEqual(2);
});

const read = (file: string): string => readFileSync(`${root}/${file}`, "utf8");

it("Docker and systemd install the tarball, and run a node from it", async ({ onTestFinished }) => {
  const host = emptyProject();
  const packed = await tarball("quorate");
  const path = `tarballs/${basename(packed)}`;
  cpSync(packed, `${host}/${path}`);
  const command = /^npm install .*--prefix \/usr\/local .*/m.exec(read("deploy/README.md"))?.[0] ?? "";
  expect(read("deploy/Dockerfile")).toContain(`COPY ${path} tarballs/\nRUN ${command} \\\n`);
  const flags = "--no-audit --prefer-offline --json";
  const output = await runIn("sh", ["-c", `${command.replace("/usr/local", host)} ${flags}`], host);
  expect(Number(/"added": (\d+)/.exec(output)?.[1])).toBeLessThanOrEqual(45);

  const start = /^ExecStart=(.*)/m.exec(read("deploy/systemd/quorate.service"))?.[1] ?? "";
  const [quorate = "", ...args] = start.replace("/usr/local", host).split(" ");
  expect(await runIn(quorate, ["--version"], host)).toBe(`${release}\n`);
  const address = `ws://127.0.0.1:${await freePortBlock(1)}`;
  const node = promisify(execFile)(quorate, args, {
    env: { ...env, QUORATE_ID: "a", QUORATE_PEERS: `a=${address}`, QUORATE_DATA_DIR: `${host}/data` },
  });
  onTestFinished(() => void node.child.kill("SIGKILL"));
  const put = until("a put succeeds", () => runIn(quorate, ["put", "a", "v", "--endpoints", address], host));
  await Promise.all([node, put.then(() => node.child.kill())]);
}, 300_000);
