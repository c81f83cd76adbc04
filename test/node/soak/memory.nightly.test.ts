/** Checks the sizes in docs/guide/production.md. Only anonymous memory counts: the kernel can drop files. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { neededMemoryBytes } from "@quorate/node/internal/tuning";
import { expect, it, onTestFinished } from "vitest";

async function peakMiB(limitMiB: number, ...args: (string | number)[]): Promise<number> {
  // A real limit needs root, so V8 gets the heap sizes that it has in a small container.
  const flags = [`--max-old-space-size=${0.75 * limitMiB}`, "--max-semi-space-size=1"];
  const child = spawn(process.execPath, [...flags, "test/node/soak/memoryReplica.js", ...args.map(String)], {
    stdio: "inherit",
  });
  let peakKiB = 0;
  const timer = setInterval(() => {
    const status = readFileSync(`/proc/${child.pid}/status`, "utf8");
    peakKiB = Math.max(peakKiB, Number(/RssAnon:\s+(\d+)/.exec(status)?.[1] ?? 0));
  }, 10);
  const [code] = await once(child, "exit");
  clearInterval(timer);
  expect(code).toBe(0);
  return Math.round(peakKiB / 1_024);
}

it.for([
  ["idle", 0, 64],
  ["overwrites", 1_000, 64],
  ["keys", 16, 64],
  ["keys", 1_000, 64],
  ["keys", 100_000, 64],
  ["messages", 100, 64],
  ["messages", 20_000, 64],
  ["keys", 1_000, 16],
  ["keys", 1_000, 256],
] as const)(
  "fits %s of %i bytes, a snapshot and a restart, with a quota of %i MiB",
  async ([load, bytes, quotaMiB], { annotate }) => {
    const dataDir = mkdtempSync(join(tmpdir(), "quorate-test-"));
    onTestFinished(() => rmSync(dataDir, { recursive: true }));
    const limitMiB = neededMemoryBytes(quotaMiB * 2 ** 20) / 2 ** 20;
    const peaks = [
      await peakMiB(limitMiB, dataDir, load, bytes, quotaMiB),
      await peakMiB(limitMiB, dataDir, "idle", 0, quotaMiB),
    ];
    await annotate(`${peaks[0]} MiB, and ${peaks[1]} MiB in a restart`);
    expect(Math.max(...peaks)).toBeLessThan(limitMiB);
  },
);
