/** Builds earlier states of Quorate from the repository's history. */
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../tidy/repoFiles.ts";
import { commandIn } from "./nodeProcess.ts";
import { run } from "./releases.ts";
import { runtimes } from "./requirements.ts";

/** The commit of each build whose data must open, oldest first. Add a row after each release. */
export const pastBuilds: Readonly<Record<string, string>> = {
  "format-19": "054fa853",
  // Format 20 began one commit earlier, at 757c7ad9, which does not compile.
  "format-20": "2b8cbc2e",
  "0.1.0": "3c9d2f70",
};

export const lastRelease: string = Object.keys(pastBuilds).at(-1)!;

/** Returns the reason to skip a test that needs the build, as in a shallow clone or an unpacked archive. */
export function missingHistory(name: string): string | undefined {
  const { status } = spawnSync("git", ["cat-file", "-e", `${pastBuilds[name]}^{commit}`], { cwd: root });
  return status === 0 ? undefined : `needs the commit ${pastBuilds[name]} from the repository's history`;
}

/** Returns the root of a built checkout, which later runs use again. */
export async function checkoutOf(name: string): Promise<string> {
  const commit = pastBuilds[name];
  if (commit === undefined) throw new Error(`${name} is not one of ${Object.keys(pastBuilds).join(", ")}.`);
  const folder = join(runtimes, `quorate-${commit}`);
  const marker = join(folder, "built");
  if (existsSync(marker)) return folder;
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, { recursive: true });
  await run("git", ["archive", "--output", join(folder, "sources.tar"), commit], root);
  await run("tar", ["-xf", "sources.tar"], folder);
  await run("npx", ["--yes", "pnpm@12", "install", "--frozen-lockfile"], folder);
  writeFileSync(marker, "");
  return folder;
}

/** Runs the command of a checkout, and resolves with its standard output. */
export function commandOf(checkout: string, ...args: readonly string[]): Promise<string> {
  return run(process.execPath, [commandIn(checkout), ...args]);
}
