import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { inspectDirectory, type Report } from "@quorate/storage";
import { describe, expect, it } from "vitest";
import { tally } from "../../harness/real/history.ts";
import { Load } from "../../harness/real/load.ts";
import type { NodeProcess } from "../../harness/real/nodeProcess.ts";
import { RealCluster } from "../../harness/real/realCluster.ts";
import { expectDurable } from "../../harness/real/verification.ts";
import { until } from "../../harness/real/waiting.ts";

const everyEntries = 300;
const trailingEntries = 50;

/** Starts a cluster that takes frequent snapshots. Pass `moreArguments` to nodes that start later. */
async function startWithSnapshots(): Promise<{ cluster: RealCluster; moreArguments: readonly string[] }> {
  const prepared = await RealCluster.prepare({ size: 3 });
  const config = join(prepared.directory, "quorate.json");
  await writeFile(config, JSON.stringify({ snapshots: { everyEntries, trailingEntries } }));
  const moreArguments = ["--config", config, "--log-level", "debug"];
  for (const node of prepared.nodes) node.start({ moreArguments });
  await prepared.healthy();
  return { cluster: prepared, moreArguments };
}

/** Inspects the directory of a stopped node. */
async function inspectStopped(node: NodeProcess): Promise<Report> {
  return inspectDirectory(node.spec.dataDir);
}

/** On a busy machine, many writes share an entry, so the log needs more writes to reach `index`. */
async function logReaches(load: Load, cluster: RealCluster, index: number): Promise<void> {
  const client = await cluster.client();
  while (!(await client.status()).nodes.some(({ commitIndex }) => (commitIndex ?? 0) >= index)) {
    await load.progress(100);
  }
}

describe("nodes that take snapshots", () => {
  it("keep their logs short under load and restart from their snapshots", async () => {
    const { cluster, moreArguments } = await startWithSnapshots();
    await using _ = cluster;
    const load = new Load({ clients: [await cluster.client()], prefix: "short/", perSecond: 400 });
    await load.progress(5 * everyEntries);
    await logReaches(load, cluster, 2 * everyEntries);
    for (const node of cluster.nodes) {
      await node.kill();
      const { log, snapshots } = await inspectStopped(node);
      expect(snapshots.map(({ intact }) => intact)).toEqual([true, true]);
      const [newest, older] = snapshots;
      expect(log?.firstIndex).toBeGreaterThan(trailingEntries);
      expect(log?.firstIndex).toBeLessThanOrEqual((older?.index ?? 0) + 1);
      // A larger state allows a longer log between snapshots.
      expect(4 * (newest?.index ?? 0)).toBeGreaterThan(log?.lastIndex ?? 0);
      node.start({ moreArguments });
      await cluster.healthy();
    }
    const records = await load.stop();
    await expectDurable(cluster, records, "short/");
  });

  it("catch up a new node with a snapshot under load, so that it can replace another", async () => {
    const { cluster, moreArguments } = await startWithSnapshots();
    await using _ = cluster;
    const client = await cluster.client();
    const load = new Load({ clients: [client], prefix: "joined/", perSecond: 300 });
    await load.progress(4 * everyEntries);
    await logReaches(load, cluster, everyEntries);
    const d = await cluster.extraNode("d", { join: cluster.endpoints, moreArguments });
    await client.members.setTargetVoters(4);
    d.start();
    await until("d is a voter", async () => {
      const { members } = await client.members.list();
      return members.some(({ id, role }) => id === "d" && role === "voter") ? true : undefined;
    });
    expect(d.log).toContain("snapshotInstalled");
    const [leaver] = cluster.nodes;
    await client.members.remove(leaver?.id ?? "a");
    await load.progress(50);
    const records = await load.stop();
    expect(tally(records)).toMatchObject({ failed: 0, unknown: 0 });
  });
});
