/**
 * Measures the time until `ready` is printed. It first runs `pnpm start` in a fresh clone with an empty package store.
 * It then repeats that command with the packages installed, and finally runs the CLI directly.
 *
 *   pnpm bench start
 */
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";

const root = fileURLToPath(new URL("../..", import.meta.url));
const folder = mkdtempSync(join(tmpdir(), "quorate-start-"));
const clone = join(folder, "clone");
const options = ["--json", "--ephemeral", "--base-port", "18101"];

/**
 * Returns a new user's environment, with an empty package store and cache. Variables from a parent package
 * manager are removed, because they would disable installation.
 */
function environment(): NodeJS.ProcessEnv {
  const inherited = Object.entries(process.env).filter(([name]) => !/^p?npm_/i.test(name));
  const own = { XDG_DATA_HOME: join(folder, "data"), XDG_CACHE_HOME: join(folder, "cache") };
  return { ...Object.fromEntries(inherited), ...own };
}

async function msUntilReady(command: string, args: readonly string[]): Promise<number> {
  const startMs = performance.now();
  const child = spawn(command, args, {
    cwd: clone,
    detached: true,
    stdio: ["ignore", "pipe", "inherit"],
    env: environment(),
  });
  // Signal the whole process group, as Ctrl-C does.
  const stop = () => process.kill(-(child.pid as number), "SIGINT");
  process.once("SIGINT", stop);
  try {
    for await (const line of createInterface({ input: child.stdout })) {
      if (line.includes('"event":"ready"')) return Math.round(performance.now() - startMs);
    }
    throw new Error("The process exited before it was ready.");
  } finally {
    process.off("SIGINT", stop);
    stop();
    await once(child, "exit");
  }
}

try {
  const startMs = performance.now();
  execFileSync("git", ["clone", "--quiet", root, clone]);
  const cloneMs = Math.round(performance.now() - startMs);
  const pnpmStart = ["--yes", "pnpm@12", "start", ...options];
  const freshMs = cloneMs + (await msUntilReady("npx", pnpmStart));
  const installedMs = await msUntilReady("npx", pnpmStart);
  const commandMs = await msUntilReady(join(clone, "node_modules", ".bin", "quorate"), [
    "cluster",
    ...options,
  ]);
  console.log(JSON.stringify({ freshMs, installedMs, commandMs }));
} finally {
  rmSync(folder, { recursive: true, force: true });
}
