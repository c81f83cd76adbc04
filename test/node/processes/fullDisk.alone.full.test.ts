/** Fills a real file system: a small tmpfs that this test mounts. */
import { execFileSync } from "node:child_process";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it, vi } from "vitest";
import { tally } from "../../harness/real/history.ts";
import { Load } from "../../harness/real/load.ts";
import { quorate } from "../../harness/real/nodeProcess.ts";
import { RealCluster } from "../../harness/real/realCluster.ts";
import { missingRequirement } from "../../harness/real/requirements.ts";
import { expectDurable } from "../../harness/real/verification.ts";

const MiB = 1_048_576;

describe("a full disk", () => {
  it("is avoided by refusing growth, and a leftover does not prevent a restart", async ({ skip }) => {
    const missing = missingRequirement(["mount", "umount"], true);
    if (missing !== undefined) skip(missing);
    await using cluster = await RealCluster.prepare({ size: 3 });
    const [small] = cluster.nodes;
    if (small === undefined) throw new Error("Expected three nodes");
    const directory = small.spec.dataDir;
    mkdirSync(directory);
    execFileSync("mount", ["-t", "tmpfs", "-o", "size=64m", "tmpfs", directory]);
    try {
      for (const node of cluster.nodes) node.start();
      await cluster.healthy();
      const client = await cluster.client();
      const { kv } = client;
      const fill = async (count: number): Promise<void> => {
        for (let at = 0; at < count; at += 1) await kv.put(`k/${at}`, new Uint8Array(MiB / 4));
      };
      await kv.put("last", 1);
      await expect(fill(256)).rejects.toMatchObject({ code: "QUOTA_EXCEEDED" });
      await cluster.healthy();
      await small.kill();
      mkdirSync(join(directory, "snapshots"), { recursive: true });
      const partial = join(directory, "snapshots/writing.partial");
      expect(() => writeFileSync(partial, Buffer.alloc(64 * MiB))).toThrow(/ENOSPC/);
      small.start();
      await cluster.healthy();
      for (let at = 0; at < 256; at += 1) await kv.delete(`k/${at}`);
      await client.compact((await kv.txn({ then: [{ delete: "last" }] })).revision);
      await vi.waitFor(() => fill(20), { timeout: 60_000 });
      await cluster.healthy();
    } finally {
      await small.kill();
      execFileSync("umount", ["-l", directory]);
    }
  });

  it("stops the node with exit code 70, and the node recovers once there is space", async ({ skip }) => {
    const missing = missingRequirement(["mount", "umount"], true);
    if (missing !== undefined) skip(missing);
    await using cluster = await RealCluster.prepare({ size: 3 });
    const [victim, ...others] = cluster.nodes;
    if (victim === undefined) throw new Error("Expected three nodes");
    const directory = victim.spec.dataDir;
    mkdirSync(directory);
    execFileSync("mount", ["-t", "tmpfs", "-o", "size=16m", "tmpfs", directory]);
    try {
      for (const node of [victim, ...others]) node.start();
      await cluster.healthy();
      const load = new Load({ clients: [await cluster.client()], prefix: "enospc/", perSecond: 400 });
      await load.progress(50);
      const ballast = join(directory, "ballast");
      expect(() => writeFileSync(ballast, Buffer.alloc(16 * MiB))).toThrow(/ENOSPC/);
      // Deletes are never refused, so they use up the last block of the log file.
      const client = await cluster.client();
      for (let at = 0; at < 20; at += 1) await client.kv.delete("k".repeat(1_000));
      expect(await victim.ended(60_000)).toEqual({ code: 70, signal: null });
      expect(victim.log).toMatch(/STORAGE_FAILED/);
      await load.progress(50);
      const doctor = () => quorate("doctor", directory);
      expect(await doctor()).toMatchObject({ code: 1, stdout: expect.stringContaining("The disk is full") });
      rmSync(ballast);
      execFileSync("mount", ["-o", "remount,ro", directory]);
      expect(await doctor()).toMatchObject({ code: 1, stdout: expect.stringContaining("for writing") });
      execFileSync("mount", ["-o", "remount,rw,nr_inodes=24", directory]);
      expect(await doctor()).toMatchObject({ code: 1, stdout: expect.stringContaining("free inodes") });
      execFileSync("mount", ["-o", "remount,nr_inodes=1000", directory]);
      expect(await doctor()).toMatchObject({
        code: 0,
        stdout: expect.stringContaining("starts as a member"),
      });
      victim.start();
      await cluster.healthy();
      await load.progress(50);
      const records = await load.stop();
      console.log(`ENOSPC: ${JSON.stringify(tally(records))}`);
      await expectDurable(cluster, records, "enospc/");
    } finally {
      await victim.kill();
      execFileSync("umount", ["-l", directory]);
    }
  });
});
