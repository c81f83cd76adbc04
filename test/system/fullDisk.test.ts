/** Fills a real file system: a small tmpfs that this test mounts. */
import { execFileSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { tally } from "../process/harness/history.ts";
import { Load } from "../process/harness/load.ts";
import { RealCluster } from "../process/harness/realCluster.ts";
import { expectDurable } from "../process/harness/verification.ts";
import { missingRequirement } from "./requirements.ts";

describe("a full disk", () => {
  it("stops the node with exit code 70, and the node recovers once there is space", async ({ skip }) => {
    const missing = missingRequirement(["mount", "umount"], true);
    if (missing !== undefined) skip(missing);
    await using cluster = await RealCluster.prepare({ size: 3 });
    const [victim, ...others] = cluster.nodes;
    if (victim === undefined) throw new Error("Expected three nodes");
    const directory = victim.spec.dataDir;
    mkdirSync(directory);
    execFileSync("mount", ["-t", "tmpfs", "-o", "size=400k", "tmpfs", directory]);
    try {
      for (const node of [victim, ...others]) node.start();
      await cluster.healthy();
      const load = new Load({ clients: [await cluster.client()], prefix: "enospc/", perSecond: 400 });
      expect(await victim.ended(60_000)).toEqual({ code: 70, signal: null });
      expect(victim.log).toMatch(/STORAGE_FAILED/);
      await load.progress(50);
      execFileSync("mount", ["-o", "remount,size=64m", directory]);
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
