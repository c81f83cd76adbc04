import { spawnSync } from "node:child_process";
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { silentLogger, systemRandom } from "@quorate/base";
import { openDirectory } from "@quorate/storage";
import { hideFromGit, replaceDirectory } from "@quorate/storage/internal";
import { expect, it, vi } from "vitest";
import { resolveClusterData } from "../../packages/cli/src/cluster/dataDirectory.ts";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";
import { nodeA } from "./builders.ts";

const open = (directory: string) => openDirectory(directory, { nodeId: nodeA, random: systemRandom() });
const create = async (directory: string): Promise<void> => (await open(directory)).close();

it("hides the files of a node, a restore and a cluster from Git, and no others", async ({ skip }) => {
  const project = temporaryDirectory();
  const git = (...args: string[]) => spawnSync("git", args, { cwd: project, encoding: "utf8" });
  skip(git("init").error !== undefined, "git is missing");
  const store = await open(project);
  writeFileSync(join(project, "app.js"), "");
  await replaceDirectory(join(project, "restored"), {}, create);
  await replaceDirectory(join(project, "restored"), { archiveId: "rebuild-1" }, create);
  await resolveClusterData(join(project, "cluster"), 3);
  const { stdout } = git("status", "--porcelain");
  await store.close();
  expect(stdout).toBe("?? app.js\n");
});

it("keeps the user's own .gitignore", async () => {
  const directory = temporaryDirectory();
  writeFileSync(join(directory, ".gitignore"), "mine");
  await replaceDirectory(directory, {}, create);
  await create(directory);
  expect(readFileSync(join(directory, ".gitignore"), "utf8")).toBe("mine");
});

it("only warns if the file cannot be written", async () => {
  const directory = temporaryDirectory();
  mkdirSync(join(directory, `.gitignore.${process.pid}.tmp`));
  const warn = vi.fn();
  await hideFromGit(directory, [], { ...silentLogger, warn });
  expect(warn).toHaveBeenCalledOnce();
  await create(directory);
  expect(readdirSync(directory).filter((name) => name.startsWith(".git"))).toEqual([".gitignore"]);
});
