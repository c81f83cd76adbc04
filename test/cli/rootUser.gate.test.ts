/** The owner of a data directory plants symbolic links in it, and root then runs a command there. */
import { spawnSync } from "node:child_process";
import {
  chmodSync,
  existsSync,
  lchownSync,
  mkdirSync,
  readdirSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { dirname } from "node:path";
import { join } from "quorate";
import { beforeEach, expect, it, vi } from "vitest";
import { commandGroup } from "../harness/cliCommands.ts";
import { quorate, quorateCommand } from "../harness/real/nodeProcess.ts";
import { fingerprint, temporaryDirectory } from "../harness/temporaryDirectory.ts";

const isShared = "is writable by other users";

const runSnapshot = commandGroup("snapshot");

const owner = 1234;
const asNodeA = ["--id", "a", "--listen", "ws://127.0.0.1:7101"];

const restore = (file: string, dataDir: string) =>
  quorate("snapshot", "restore", file, "--data-dir", dataDir, ...asNodeA);

beforeEach(({ skip }) => skip(process.geteuid?.() !== 0, "needs root to change the owner of files"));

function giveToOwner(directory: string): string {
  for (const name of ["", ...readdirSync(directory, { recursive: true })]) {
    lchownSync(`${directory}/${name}`, owner, owner);
  }
  return directory;
}

function plantLink(target: string, path: string): void {
  symlinkSync(target, path);
  lchownSync(path, owner, owner);
}

async function stoppedNode(): Promise<string> {
  const dataDir = temporaryDirectory();
  await using cluster = await join({ id: "a", dataDir });
  await cluster.kv.put("key", "value");
  return dataDir;
}

async function backup(): Promise<string> {
  const file = `${temporaryDirectory()}/backup`;
  expect(await quorate("snapshot", "save", file, "--data-dir", await stoppedNode())).toMatchObject({
    code: 0,
  });
  return file;
}

it("does not let rebuild empty a folder of root through .staging", async () => {
  const dataDir = giveToOwner(await stoppedNode());
  const ofRoot = temporaryDirectory();
  writeFileSync(`${ofRoot}/precious`, "");
  plantLink(ofRoot, `${dataDir}/.staging`);
  const args = ["rebuild", dataDir, "--confirm", "a", "--listen", "ws://127.0.0.1:7101"];
  const { code, stderr } = await quorate(...args);
  expect(readdirSync(ofRoot)).toEqual(["precious"]);
  expect(code).toBe(2);
  expect(stderr).toContain(`sudo -u '#${owner}' quorate ${args.join(" ")}`);
});

it("does not let a restore move the owner's file into a folder of root through .staged", async () => {
  const dataDir = temporaryDirectory();
  const ofRoot = temporaryDirectory();
  mkdirSync(`${dataDir}/.staged`);
  for (const path of ["evil.sh", ".staged/evil.sh"]) writeFileSync(`${dataDir}/${path}`, "");
  plantLink(ofRoot, `${giveToOwner(dataDir)}/.staged/before-x`);
  const { code, stderr } = await restore(await backup(), dataDir);
  expect(readdirSync(ofRoot)).toEqual([]);
  expect(code).toBe(2);
  expect(stderr).toContain(`sudo -u '#${owner}' quorate snapshot restore `);
});

it("does not let a backup overwrite a file of root through its partial file", async () => {
  const folder = giveToOwner(temporaryDirectory());
  const ofRoot = temporaryDirectory();
  writeFileSync(`${ofRoot}/precious`, "content");
  const before = fingerprint(ofRoot);
  plantLink(`${ofRoot}/precious`, `${folder}/backup.${process.pid}.partial`);
  using _output = vi.spyOn(process.stdout, "write").mockReturnValue(true);
  await runSnapshot(["save", `${folder}/backup`], { "data-dir": await stoppedNode(), json: true });
  expect(fingerprint(ofRoot)).toBe(before);
});

it("creates no directory below another user's, and quotes the command for a shell", async () => {
  const folder = giveToOwner(temporaryDirectory());
  const { stderr } = await restore(await backup(), `${folder}/it's/new`);
  expect(stderr).toContain(`--data-dir '${folder}/it'\\''s/new' --id a`);
  expect(readdirSync(folder)).toEqual([]);
});

it("follows no link of another user on the way to a directory of root", async () => {
  const file = await backup();
  const folder = temporaryDirectory();
  const ofRoot = temporaryDirectory();
  plantLink(ofRoot, `${folder}/planted`);
  symlinkSync("planted", `${folder}/indirect`);
  for (const name of ["planted", "planted/data", "indirect"]) {
    expect((await restore(file, `${folder}/${name}`)).stderr).toContain(`sudo -u '#${owner}' `);
  }
  expect(readdirSync(ofRoot)).toEqual([]);
});

it.each([
  { mode: 0o2775, gid: owner },
  { mode: 0o777, gid: 0 },
  { mode: 0o1777, gid: 0 },
])("refuses a directory of root that others can write to: %o", async ({ mode, gid }) => {
  const dataDir = await stoppedNode();
  lchownSync(dataDir, 0, gid);
  chmodSync(dataDir, mode);
  const { stderr } = await quorate("rebuild", dataDir, "--confirm", "a");
  expect(stderr).toContain(isShared);
});

it("refuses a new directory in a sticky folder, where another user could create it first", async () => {
  const folder = temporaryDirectory();
  chmodSync(folder, 0o1777);
  const { stderr } = await restore(await backup(), `${folder}/data`);
  expect(stderr).toContain(isShared);
  expect(existsSync(`${folder}/data`)).toBe(false);
});

it("lets root use its own directory and links, even inside another user's directory", async () => {
  const folder = giveToOwner(temporaryDirectory());
  mkdirSync(`${folder}/volume`);
  symlinkSync("volume", `${folder}/link`);
  expect(await restore(await backup(), `${folder}/link/data`)).toMatchObject({ code: 0 });
  expect(existsSync(`${folder}/volume/data/superblock`)).toBe(true);
});

it("starts a node as root in another user's directory, as in a container with a bind mount", async () => {
  await using cluster = await join({ id: "a", dataDir: giveToOwner(temporaryDirectory()) });
  await cluster.kv.put("key", "value");
});

it("lets another user restore and rebuild on a volume that belongs to root, as in Kubernetes", async ({
  skip,
}) => {
  const asOwner = (...args: string[]) =>
    spawnSync(process.execPath, [quorateCommand, ...args], { encoding: "utf8", uid: owner, gid: owner });
  skip(asOwner("--version").status !== 0, "needs a checkout and a Node.js that other users can read");
  const file = await backup();
  const volume = temporaryDirectory();
  giveToOwner(dirname(file));
  lchownSync(volume, 0, owner);
  chmodSync(volume, 0o2775);
  for (const args of [
    ["snapshot", "restore", file, "--data-dir", `${volume}/data`, ...asNodeA],
    ["rebuild", `${volume}/data`, "--confirm", "a"],
  ]) {
    const result = asOwner(...args);
    expect(result.status, result.stderr).toBe(0);
  }
});
