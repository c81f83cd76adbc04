/** Scales a deployment down and up again, as a process manager does: with signals, and without membership commands. */
import { setTimeout as sleep } from "node:timers/promises";
import { retry } from "../runner/recorder.ts";
import type { TestNode } from "../runner/testCluster.ts";
import { setTarget, untilMembers, wipe } from "./membership.ts";
import { connectAdmin, idsOf, type Nemesis, type Test } from "./nemesis.ts";

/**
 * Starts two spares, and then stops replicas gracefully until only a bare majority of the target is left. The remaining
 * replicas must keep serving. Each stop follows the previous one at once, so autopilot has no time to replace a dead
 * voter: the quorum survives only if each voter hands its vote to a spare. `pm2 scale` stops the voters first.
 */
export function scaleDown(order: "voters" | "any"): Nemesis {
  return {
    // Another fault could rightly prevent a handover.
    scope: "cluster",
    async inject(context) {
      const { cluster, clients, options, random, durationMs } = context;
      const { members, nodes } = cluster;
      const spares = nodes.filter((node) => !members.includes(node));
      // This also undoes the explicit promotions of earlier nemeses, which could leave more voters than the target.
      await setTarget(context);
      for (const spare of spares) {
        await wipe(spare);
        spare.configure("bootstrap", members);
        spare.start();
      }
      await settle(context, nodes);
      await sleep(durationMs);

      const before = await settle(context, nodes);
      const candidates = random.shuffled(order === "voters" ? before : nodes);
      const stopped = candidates.slice(0, nodes.length - Math.ceil(options.nodes / 2));
      cluster.members = nodes.filter((node) => !stopped.includes(node));
      for (const node of stopped) await node.child.stop("SIGTERM");
      await cluster.healthy();
      // The client for the etcd API knows only the nodes that it started with, which may all have stopped.
      if (options.database === "quorate") await clients.progress();
      const after = await votersOf(context);
      await sleep(durationMs);

      for (const node of stopped) node.start();
      await settle(context, nodes);
      for (const spare of spares) {
        await spare.child.stop("SIGTERM");
        await settle(
          context,
          cluster.members.filter((node) => node !== spare),
        );
      }
      const remaining = nodes.filter((node) => !stopped.includes(node));
      return {
        targets: idsOf(stopped),
        effect: `${idsOf(remaining).join(", ")} kept serving; the voters went from ${idsOf(before).join(", ")} to ${idsOf(after).join(", ")}`,
      };
    },
  };
}

/** Waits until exactly these nodes are members, all are ready, and the voters are at the target. Returns the voters. */
async function settle(test: Test, nodes: readonly TestNode[]): Promise<readonly TestNode[]> {
  test.cluster.members = nodes;
  await untilMembers(test, nodes);
  await test.cluster.healthy();
  return retry("the target number of voters", test.options.recoveryBound * 1_000, async () => {
    const voters = await votersOf(test);
    if (voters.length !== test.options.nodes) throw new Error(`the voters are ${idsOf(voters).join(", ")}.`);
    return voters;
  });
}

async function votersOf(test: Test): Promise<readonly TestNode[]> {
  await using admin = connectAdmin(test);
  const { members } = await retry("the member list", test.options.recoveryBound * 1_000, () =>
    admin.members.list(),
  );
  return test.cluster.nodes.filter((node) =>
    members.some(({ id, role }) => id === node.id && role === "voter"),
  );
}
