/**
 * Corrupts one node's files while it is down. The node must either regain everything that it acknowledged, or
 * refuse to participate and explain why. The other nodes must keep working.
 */

import { cp, rm } from "node:fs/promises";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { toMessage } from "../../harness/notices.ts";
import { damages } from "../../harness/real/damage.ts";
import { Load } from "../../harness/real/load.ts";
import type { NodeProcess } from "../../harness/real/nodeProcess.ts";
import { RealCluster } from "../../harness/real/realCluster.ts";
import { expectDurable } from "../../harness/real/verification.ts";
import { pause, until } from "../../harness/real/waiting.ts";

type Verdict =
  /** The node has recovered and votes again. */
  | { readonly kind: "voter" }
  /** The node does not participate or has exited, and `message` is its explanation. */
  | { readonly kind: "out"; readonly message: string };

/** Waits for either verdict. A timeout means that the node failed silently. */
async function verdictOn(cluster: RealCluster, node: NodeProcess): Promise<Verdict> {
  return until(
    `node ${node.id} votes or reports a problem`,
    async () => {
      if (!node.isRunning) {
        const { code } = await node.exited;
        return { kind: "out", message: `exit code ${code}: ${node.log}` } as const;
      }
      const own = await cluster.view(node.id);
      if (own === undefined) return undefined;
      const newest = Math.max(...(await cluster.views()).map((view) => view.term));
      const follows = own.standing === "voter" && !own.recovering && own.leader !== "" && own.term === newest;
      if (follows) return { kind: "voter" } as const;
      // Give a recovering node time to catch up.
      await pause(500);
      const later = await cluster.view(node.id);
      const isOut =
        later !== undefined && (later.recovering || later.standing !== "voter" || later.leader === "");
      if (!isOut || later.warnings.length === 0) return undefined;
      return { kind: "out", message: later.warnings.map(toMessage).join("\n") } as const;
    },
    { withinMs: 20_000 },
  );
}

describe("a node with a damaged directory", () => {
  it.each(damages)("recovers or reports the problem: %s", async (title, damage) => {
    await using cluster = await RealCluster.start({ size: 3 });
    const load = new Load({ clients: [await cluster.client()], prefix: "kept/", perSecond: 150 });
    await load.progress(60);
    const leader = await cluster.leader();
    const [node, other] = cluster.nodes.filter((candidate) => candidate !== leader) as [
      NodeProcess,
      NodeProcess,
    ];
    const own = node.spec.dataDir;
    const older = join(cluster.directory, "older");
    const others = join(cluster.directory, "others");
    await node.kill();
    await cp(own, older, { recursive: true });
    // Reopening makes LevelDB flush to an .ldb file. Later writes go to a new .log file.
    node.start();
    await cluster.healthy();
    await load.progress(60);
    await node.kill();
    await cp(other.spec.dataDir, others, { recursive: true });
    await rm(join(others, "log", "LOCK"), { force: true });

    await damage({ own, older, others });
    node.start();
    const verdict = await verdictOn(cluster, node);
    console.log(`${title}: ${verdict.kind === "voter" ? "votes again" : verdict.message.slice(0, 600)}`);
    await load.progress(50);
    const records = await load.stop();
    const healthy = cluster.nodes.filter((candidate) => candidate !== node).map((candidate) => candidate.id);
    if (verdict.kind === "voter") await expectDurable(cluster, records, "kept/");
    else {
      expect(verdict.message.length).toBeGreaterThan(40);
      await expectDurable(cluster, records, "kept/", healthy);
    }
  });
});
