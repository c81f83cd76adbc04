/**
 * Installs each supported Node.js version from npm into a temporary directory. The test is skipped if the
 * registry is unreachable or has no binary for this platform.
 */
import { execFile } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, describe, expect, it } from "vitest";
import { traceHashes } from "../process/harness/traceHash.ts";

const versions = ["20", "22", "24"];
const folder = mkdtempSync(join(tmpdir(), "quorate-node-"));
afterAll(() => rmSync(folder, { recursive: true }));

/** Returns the path of the binary, or the reason why it is unavailable. */
async function install(version: string): Promise<{ node: string } | { missing: string }> {
  const name = `node-${process.platform === "win32" ? "win" : process.platform}-${process.arch}`;
  const prefix = join(folder, version);
  const args = ["install", "--no-save", "--no-audit", "--no-fund", "--ignore-scripts", "--prefix", prefix];
  try {
    await promisify(execFile)("npm", [...args, `${name}@${version}`], { timeout: 600_000 });
  } catch (error) {
    return { missing: `${name}@${version} could not be installed: ${String(error).split("\n").at(-1)}` };
  }
  return {
    node: join(prefix, "node_modules", name, "bin", process.platform === "win32" ? "node.exe" : "node"),
  };
}

describe("the same seed", () => {
  it(`produces the same trace on Node.js ${versions.join(", ")}`, { timeout: 3_600_000 }, async ({
    skip,
  }) => {
    const found = new Map<string, string>();
    for (const version of versions) {
      const installed = await install(version);
      if ("missing" in installed) return skip(installed.missing);
      const hashes: string[] = [];
      for (const seed of [7, 8, 9]) hashes.push(await traceHashes({ seed, node: installed.node }));
      found.set(version, hashes.join(", "));
      console.log(`Node.js ${version}: ${hashes.join(", ")}`);
    }
    expect(new Set(found.values()).size).toBe(1);
  });
});
