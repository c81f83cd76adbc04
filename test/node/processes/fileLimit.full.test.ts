/** Simulates a full disk with a file size limit, which needs neither root nor a separate file system. */
import { describe, expect, it } from "vitest";
import { tally } from "../../harness/real/history.ts";
import { Load } from "../../harness/real/load.ts";
import { RealCluster } from "../../harness/real/realCluster.ts";
import { expectDurable } from "../../harness/real/verification.ts";

/** In units of 1,024 bytes. The superblock file needs 1,032. */
function belowFileLimit(units: number): (commandLine: readonly string[]) => readonly string[] {
  return (commandLine) => ["bash", "-c", `ulimit -f ${units}; exec "$@"`, "bash", ...commandLine];
}

describe("a failed disk write", () => {
  it.each(["follower", "leader"] as const)(
    "stops a %s with exit code 70, and the node restarts without data loss",
    async (role) => {
      await using cluster = await RealCluster.prepare({ size: 3 });
      const limited = role === "leader" ? cluster.nodes : cluster.nodes.slice(0, 1);
      for (const node of cluster.nodes) {
        node.start(limited.includes(node) ? { wrap: belowFileLimit(1_100) } : {});
      }
      await cluster.healthy();
      const victim = role === "leader" ? await cluster.leader() : cluster.node("a");
      for (const node of limited) {
        if (node === victim) continue;
        await node.stop();
        node.start();
        await cluster.healthy();
      }
      const client = await cluster.client();
      // Leave about 100 KiB for the load.
      for (const key of ["a", "b", "c", "d"]) await client.kv.put(key, Buffer.alloc(250 * 1_024));
      const load = new Load({ clients: [client], prefix: "full/", perSecond: 300 });
      expect(await victim.ended(60_000)).toEqual({ code: 70, signal: null });
      expect(victim.log).toMatch(/STORAGE_FAILED/);
      await load.progress(50);
      victim.start();
      await cluster.healthy();
      await load.progress(50);
      const records = await load.stop();
      console.log(`a ${role} with a full disk: ${JSON.stringify(tally(records))}`);
      await expectDurable(cluster, records, "full/");
    },
  );
});
