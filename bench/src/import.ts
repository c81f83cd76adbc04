/**
 * Measures the CPU time to load `quorate` and `bullmq`, each in new processes. Both are installed with npm in an empty
 * project, `quorate` from its tarball.
 *
 *   pnpm bench import
 */
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { root } from "./compare/processes.ts";

const runs = 21;
const project = mkdtempSync(`${tmpdir()}/quorate-import-`);
const run = (command: string, ...args: string[]): string =>
  execFileSync(command, args, { cwd: project, encoding: "utf8" });

/** Returns the user and system time of all threads, without the startup of Node.js. */
function loadMs(how: string, name: string): number {
  const script = `const start = process.cpuUsage();
    Promise.resolve(${how}("${name}")).then(() => console.log(JSON.stringify(process.cpuUsage(start))));`;
  const { user, system } = JSON.parse(run(process.execPath, "-e", script));
  return (user + system) / 1_000;
}

const median = (values: number[]): number => values.toSorted((a, b) => a - b)[values.length >> 1] as number;
const pinned = (name: string): string =>
  `${name}@${JSON.parse(readFileSync(`${root}/bench/node_modules/${name}/package.json`, "utf8")).version}`;

try {
  writeFileSync(`${project}/package.json`, "{}");
  const [tarball = ""] = run(process.execPath, `${root}/scripts/tarballs.js`, project).split("\n");
  run("npm", "install", "--ignore-scripts", "--no-audit", tarball, pinned("bullmq"), pinned("ioredis"));
  for (const how of ["import", "require"]) {
    const samples = Array.from(
      { length: runs },
      () => [loadMs(how, "quorate"), loadMs(how, "bullmq")] as const,
    );
    const own = median(samples.map(([ms]) => ms));
    const peer = median(samples.map(([, ms]) => ms));
    console.log(
      `${how}: quorate ${own.toFixed(0)} ms, ${pinned("bullmq")} ${peer.toFixed(0)} ms, ` +
        `ratio ${(own / peer).toFixed(2)} (medians of ${runs} interleaved runs)`,
    );
  }
} finally {
  rmSync(project, { recursive: true, force: true });
}
