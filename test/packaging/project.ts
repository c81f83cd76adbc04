/** Packs the built checkout, and installs the tarballs in projects outside it. `.ci/install` installs the runtimes. */
import { execFile } from "node:child_process";
import { copyFileSync, existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { promisify } from "node:util";
import { afterAll, type TestContext } from "vitest";
import { runtimes } from "../harness/real/requirements.ts";
import { root } from "../tidy/repoFiles.ts";

const folder = mkdtempSync(`${tmpdir()}/quorate-packages-`);
afterAll(() => rmSync(folder, { recursive: true, force: true }), 120_000);

/** pnpm sets NODE_PATH, through which a package could find a dependency that it does not declare. */
export const env: NodeJS.ProcessEnv = {
  ...process.env,
  NODE_PATH: "",
  DENO_NO_UPDATE_CHECK: "1",
  DO_NOT_TRACK: "1",
};

/** Returns the standard output and standard error of a command. Rejects with both if the command fails. */
export async function run(command: string, args: readonly string[], cwd: string): Promise<string> {
  const { stdout, stderr } = await promisify(execFile)(command, args, { cwd, env, timeout: 400_000 }).catch(
    (error) => {
      throw new Error(`${error.message}${error.stdout}`);
    },
  );
  return stdout + stderr;
}

/** Returns the executable of a runtime such as `node24` or `bun`. Skips the test if it is not installed. */
export function runtime(name: string, skip: TestContext["skip"]): string {
  if (name === `node${process.versions.node.split(".")[0]}`) return process.execPath;
  const path = `${runtimes}/${name}/bin/${name.replace(/\d+$/, "")}`;
  if (!existsSync(path)) skip(`needs ${path}, which .ci/install ${name} installs`);
  return path;
}

let packed: Promise<string> | undefined;

/** Returns the path of a tarball. Packs once per test file. */
export async function tarball(name: "quorate" | "quorate-sim" | "quorate-nestjs"): Promise<string> {
  packed ??= run(process.execPath, ["scripts/tarballs.js", folder], root);
  const path = (await packed).split("\n").find((line) => new RegExp(`/${name}-\\d[^/]*\\.tgz$`).test(line));
  if (path === undefined) throw new Error(`There is no tarball of ${name}: ${await packed}`);
  return path;
}

/** Creates a project that is deleted after the tests of the file. Returns its directory. */
export function emptyProject(manifest: object = {}): string {
  const project = mkdtempSync(`${folder}/project-`);
  writeFileSync(`${project}/package.json`, JSON.stringify(manifest));
  return project;
}

/** Installs tarballs and registry packages with npm. */
export async function install(project: string, packages: readonly string[]): Promise<void> {
  const flags = ["--ignore-scripts", "--no-audit", "--no-fund", "--prefer-offline"];
  await run("npm", ["install", ...flags, ...packages], project);
}

/** Writes a program that runs a scenario and prints "ok". Returns its file name. */
export function program(project: string, extension: string, scenario: string, argument: unknown): string {
  const imports =
    extension === "mjs"
      ? `import * as quorate from "quorate"; import scenarios from "./scenarios.cjs";`
      : `const quorate = require("quorate"); const scenarios = require("./scenarios.cjs");`;
  const call = `scenarios.${scenario}(quorate, ${JSON.stringify(argument)}).then(() => console.log("ok"));`;
  copyFileSync(new URL("scenarios.cjs", import.meta.url), `${project}/scenarios.cjs`);
  writeFileSync(`${project}/main.${extension}`, `${imports}\n${call}\n`);
  return `main.${extension}`;
}

/** Prints true if the `ws` of the installed Quorate masks frames in native code. */
export const nativeMaskProbe = `require("quorate");
  const isLoaded = Object.keys(require.cache).some((file) => file.endsWith("bufferutil.node"));
  console.log(isLoaded || "websocketMask" in require("node:http"));`;
