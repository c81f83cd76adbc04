/** Nemeses that send signals to nodes and to clients that hold a lease. */
import { setTimeout as sleep } from "node:timers/promises";
import { idsOf, type Nemesis, select, type Target } from "./nemesis.ts";

export function kill(target: Target): Nemesis {
  return {
    scope: "nodes",
    portable: true,
    async inject(context) {
      const nodes = select(context, target);
      const exits = await Promise.all(nodes.map((node) => node.child.stop()));
      await sleep(context.durationMs);
      for (const node of nodes) node.start();
      return {
        targets: idsOf(nodes),
        effect: exits.every((exit) => exit === "SIGKILL") && "exited with SIGKILL",
      };
    },
  };
}

export function pause(target: Target): Nemesis {
  return {
    scope: "nodes",
    portable: true,
    async inject(context) {
      const { durationMs } = context;
      const nodes = select(context, target);
      for (const node of nodes) node.child.process.kill("SIGSTOP");
      const [, ...statuses] = await Promise.all([
        sleep(durationMs),
        ...nodes.map((node) => node.status(durationMs)),
      ]);
      for (const node of nodes) node.child.process.kill("SIGCONT");
      const silent = statuses.every((status) => status === undefined);
      return { targets: idsOf(nodes), effect: silent && `did not respond for ${durationMs} ms` };
    },
  };
}

export const rollingRestart: Nemesis = {
  scope: "nodes",
  async inject(context) {
    const nodes = select(context, "all");
    let clean = 0;
    for (const node of nodes) {
      if ((await node.child.stop("SIGTERM")) === 0) clean += 1;
      node.start();
      await context.cluster.healthy();
    }
    return { targets: idsOf(nodes), effect: clean > 0 && `${clean} nodes exited cleanly and rejoined` };
  },
};

const usesLeases = (workload: string): boolean => ["lock", "election", "schedule"].includes(workload);

/** Kills or pauses a client just after it has acquired a lease, then waits for another client to take over. */
export function stopHolder(how: "kill" | "pause"): Nemesis {
  return {
    scope: "clients",
    missing: (workloads) =>
      workloads.some(usesLeases) ? undefined : "the lock, election or schedule workload",
    async inject({ clients, options, random, durationMs }) {
      const workload = random.pick(options.workload.filter(usesLeases));
      const holder = await clients.nextHolder(workload, 10_000);
      if (holder === undefined) return { targets: [], effect: false };
      if (how === "kill") await holder.child.stop();
      else holder.child.process.kill("SIGSTOP");
      const [successor] = await Promise.all([clients.nextHolder(workload, 10_000), sleep(durationMs)]);
      const overtaken = holder.leases.has(workload) && successor !== undefined && successor !== holder;
      if (how === "kill") await clients.add();
      else holder.child.process.kill("SIGCONT");
      return {
        targets: [holder.name],
        effect: overtaken && `stopped while holding the ${workload} lease, and ${successor.name} took over`,
      };
    },
  };
}
