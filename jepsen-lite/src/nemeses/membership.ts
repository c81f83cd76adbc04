/** Nemeses that do an operator's work under load: membership changes, leadership transfers, backup and restore. */
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { isExpected } from "@quorate/sim-cluster/errors";
import { endpointOf, quorateCommand } from "../databases/quorate.ts";
import { retry, withTimeout } from "../runner/recorder.ts";
import type { TestNode } from "../runner/testCluster.ts";
import { connectAdmin, idsOf, type Nemesis, select, selectOne, type Test } from "./nemesis.ts";

const removedExit = 6;

export function wipe(node: TestNode): Promise<void> {
  return rm(node.address.dataDir, { recursive: true, force: true });
}

function spareOf({ cluster }: Test): TestNode {
  return cluster.nodes.find((node) => !cluster.members.includes(node)) as TestNode;
}

/** Wipes and starts a stopped node, and waits until it is a voter. Returns a description for `Fault.effect`. */
export async function addMember(
  test: Test,
  node: TestNode,
  mode: "join" | "bootstrap" = "join",
): Promise<string> {
  const { cluster } = test;
  const timeoutMs = test.options.recoveryBound * 1_000;
  const others = cluster.members.filter((member) => member !== node);
  await using admin = connectAdmin(test);
  const before = await retry("the member list", timeoutMs, () => admin.members.list());
  await wipe(node);
  node.configure(mode, mode === "join" ? others : cluster.members);
  node.start();
  cluster.members = cluster.nodes.filter((member) => member === node || others.includes(member));
  return await retry(`${node.id} to become a voter`, timeoutMs, async () => {
    const { members, index } = await admin.members.list();
    const entries = members.filter(({ id }) => id === node.id);
    const isOld = entries.some((entry) => before.members.some(({ member }) => member === entry.member));
    // If the cluster already has enough voters, autopilot leaves the new node as a learner. Promote it explicitly.
    if (mode === "join" && !isOld && entries[0]?.role === "learner" && !entries[0].promotes) {
      await admin.members.promote(node.id);
    }
    if (isOld || entries[0]?.role !== "voter") throw new Error(`the members are ${JSON.stringify(members)}.`);
    return `${node.id} became a voter at index ${index}`;
  });
}

/** Removes a member, which must then exit by itself. Returns a description for `Fault.effect`. */
async function removeMember(test: Test, node: TestNode): Promise<string> {
  const timeoutMs = test.options.recoveryBound * 1_000;
  await using admin = connectAdmin(test);
  node.child.expectedExits.add(removedExit);
  const { index } = await retry(`the removal of ${node.id}`, timeoutMs, async () => {
    const list = await admin.members.list();
    if (list.members.some(({ id }) => id === node.id)) return admin.members.remove(node.id);
    if (node.child.running) {
      throw new Error("it is still running. If autopilot removed it, it will join again.");
    }
    return list;
  });
  test.cluster.members = test.cluster.members.filter((member) => member !== node);
  await withTimeout(`${node.id} to exit after its removal`, timeoutMs, node.child.exited);
  return `${node.id} was removed at index ${index}`;
}

/** Adds one member and removes another. `shrink` removes first, and `replace` kills the old member first. */
export function changeMembers(kind: "grow" | "shrink" | "replace"): Nemesis {
  return {
    scope: "nodes",
    async inject(context) {
      const leaving = selectOne(context);
      const joining = spareOf(context);
      const add = () => addMember(context, joining);
      const remove = () => removeMember(context, leaving);
      if (kind === "replace") await leaving.child.stop();
      const first = await (kind === "shrink" ? remove() : add());
      await sleep(context.durationMs);
      const second = await (kind === "shrink" ? add() : remove());
      return { targets: [leaving.id, joining.id], effect: `${first}; ${second}` };
    },
  };
}

/** A wiped node restarts with the bootstrap options, and must replace its former incarnation by itself. */
export const wipeDisk: Nemesis = {
  scope: "nodes",
  async inject(context) {
    const node = selectOne(context);
    await node.child.stop();
    await sleep(context.durationMs);
    return { targets: [node.id], effect: await addMember(context, node, "bootstrap") };
  },
};

/** Waits until exactly these nodes are members. Returns the index of that configuration. */
export async function untilMembers(test: Test, nodes: readonly TestNode[]): Promise<number> {
  await using admin = connectAdmin(test);
  const wanted = idsOf(nodes).sort().join();
  return await retry(`the members to be ${wanted}`, test.options.recoveryBound * 1_000, async () => {
    const { members, index } = await admin.members.list();
    if (
      members
        .map(({ id }) => id)
        .sort()
        .join() !== wanted
    ) {
      throw new Error(`the members are ${JSON.stringify(members)}.`);
    }
    return index;
  });
}

/**
 * Tests autopilot without sending any membership command. Autopilot must first replace a stopped voter with a spare.
 * When the voter returns with its old data, autopilot must add it again. Finally, the spare is killed, and autopilot
 * must remove it.
 */
export function replaceWithSpare(kind: "kill" | "pause"): Nemesis {
  return {
    scope: "nodes",
    async inject(context) {
      const { members } = context.cluster;
      const voter = selectOne(context);
      const spare = spareOf(context);
      const nodes = [...members, spare];
      await wipe(spare);
      spare.configure("bootstrap", members);
      spare.start();
      await untilMembers(context, nodes);
      if (kind === "kill") await voter.child.stop();
      else voter.child.process.kill("SIGSTOP");
      const replacedAt = await untilMembers(
        context,
        nodes.filter((node) => node !== voter),
      );
      if (kind === "kill") voter.start();
      else voter.child.process.kill("SIGCONT");
      const rejoinedAt = await untilMembers(context, nodes);
      await spare.child.stop();
      await untilMembers(context, members);
      return {
        targets: [voter.id, spare.id],
        effect: `${spare.id} replaced ${voter.id} at index ${replacedAt}; ${voter.id} joined again at index ${rejoinedAt}`,
      };
    },
  };
}

export const transferLeadership: Nemesis = {
  scope: "clients",
  async inject(context) {
    await using admin = connectAdmin(context);
    const leaders: string[] = [];
    for (const end = performance.now() + context.durationMs; performance.now() < end; ) {
      try {
        leaders.push((await admin.transferLeadership()).leader);
      } catch (error) {
        // A transfer may fail under load or during another fault. Only successful transfers count as an effect.
        if (!isExpected(error, ["TRANSFER_FAILED"])) throw error;
      }
      await sleep(context.random.between(50, 500));
    }
    return {
      targets: [...new Set(leaders)],
      effect: leaders.length > 0 && `leadership moved to ${leaders.join(", ")}`,
    };
  },
};

/** Saves a backup, destroys the cluster a little later, and restores it at the same addresses. Clients keep running. */
export const restoreBackup: Nemesis = {
  scope: "cluster",
  async inject(context) {
    const { cluster, clients, sandbox, recorder, options, database } = context;
    const snapshot = [...quorateCommand(context.root), "snapshot"];
    const file = join(sandbox.directory, "backup.snapshot");
    const nodes = select(context, "all");
    const first = nodes[0] as TestNode;
    const oldId = await clusterIdOf(context);

    await clients.run(options.workload.filter((name) => database.workloads[name]?.toleratesRollback));
    const backupTime = recorder.now();
    const endpoints = cluster.addresses.map(endpointOf).join(",");
    await sandbox.execute([...snapshot, "save", file, "--endpoints", endpoints]);
    await sleep(context.durationMs / 2);
    await Promise.all(nodes.map((node) => node.child.stop()));
    recorder.record({ kind: "restore", backupTime });
    await clients.run(options.workload);

    await wipe(first);
    const target = [
      "--data-dir",
      first.address.dataDir,
      "--id",
      first.id,
      "--listen",
      endpointOf(first.address),
    ];
    await sandbox.execute([...snapshot, "restore", file, ...target], first.environment);
    await rm(file);
    cluster.members = [first];
    // The only member of a cluster admits only the nodes that its own `peers` lists.
    first.configure("bootstrap", nodes);
    first.start();
    await setTarget(context);
    for (const node of nodes.slice(1)) await addMember(context, node);
    const newId = await clusterIdOf(context);
    return { targets: idsOf(nodes), effect: newId !== oldId && `cluster ${oldId} was replaced by ${newId}` };
  },
};

/** Sets autopilot's target number of voters. A restored cluster starts with one voter and the default target. */
export async function setTarget(test: Test): Promise<void> {
  await using admin = connectAdmin(test);
  await retry("the voter target", test.options.recoveryBound * 1_000, () =>
    admin.members.setTargetVoters(test.options.nodes),
  );
}

async function clusterIdOf(test: Test): Promise<string> {
  await using admin = connectAdmin(test);
  const list = await retry("the member list", test.options.recoveryBound * 1_000, () => admin.members.list());
  return list.clusterId.slice(0, 8);
}
