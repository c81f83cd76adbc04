/** Deploys a new version of the `machine` workload's code, one node at a time, forwards and backwards. */
import { setTimeout as sleep } from "node:timers/promises";
import { QuorateError } from "quorate";
import { retry } from "../runner/recorder.ts";
import type { TestNode } from "../runner/testCluster.ts";
import { countersMachine } from "../workloads/machine.ts";
import { connectAdmin, type FaultContext, idsOf, type Nemesis, select } from "./nemesis.ts";

/** The workload does not use this key. */
const ownKey = -1;

export const deployMachine: Nemesis = {
  scope: "nodes",
  missing: (workloads) => (workloads.includes("machine") ? undefined : "the machine workload"),
  async inject(context) {
    const { cluster, clients, recorder, options, durationMs } = context;
    const nodes = select(context, "all");
    const old = Number(cluster.leader.environment.MACHINE_VERSION ?? 1);
    const next = old + 1;
    const half = Math.floor(nodes.length / 2);
    const minority = nodes.slice(0, half);
    const decisive = nodes[half] as TestNode;
    const rest = nodes.slice(half + 1);
    await using admin = connectAdmin(context);
    const eventually = (what: string, attempt: () => Promise<unknown>) =>
      retry(what, options.recoveryBound * 1_000, attempt);
    const lead = ({ id }: TestNode) =>
      eventually(`${id} to lead`, () => admin.transferLeadership({ target: id }));
    const propose = () => admin.machine(countersMachine(next)).propose(ownKey);

    // A canary leads, and is rolled back. The old version must keep working.
    await deploy(context, minority, next);
    await lead(minority[0] as TestNode);
    await Promise.all([clients.progress(), sleep(durationMs / 2)]);
    await deploy(context, minority, old);
    await clients.progress();

    // A majority gets the new version, and then a node without it leads. The machine must keep working.
    await deploy(context, minority, next);
    const observation = { client: "runner", worker: 0, workload: "machine", f: "majority", value: next };
    recorder.record({ kind: "observation", ...observation });
    await deploy(context, [decisive], next);
    await eventually(`a command of version ${next}`, propose);
    await lead(rest[0] as TestNode);
    await Promise.all([clients.progress(), sleep(durationMs / 2)]);

    // The rollback comes too late. The machine must pause and the store must not.
    await deploy(context, [decisive], old);
    await eventually("the machine to pause", () =>
      propose().then(
        () => Promise.reject(new Error("it still accepts commands.")),
        (error) =>
          (error instanceof QuorateError && error.code === "UPGRADE_PENDING") || Promise.reject(error),
      ),
    );
    await eventually("a write to the store", () => admin.kv.put("machine/version", next));

    await deploy(context, [decisive, ...rest], next);
    for (const spare of cluster.nodes) spare.environment.MACHINE_VERSION = String(next);
    await eventually("the warnings about the machine to end", async () => {
      const warnings = (await admin.status()).nodes.flatMap((node) => node.warnings);
      const warning = warnings.find(({ code }) => code.startsWith("MACHINE_"))?.message;
      if (warning !== undefined) throw new Error(warning);
    });
    return {
      targets: idsOf(nodes),
      effect: `version ${next} replaced version ${old} after a rollback before its first command, and one after it`,
    };
  },
};

async function deploy({ cluster }: FaultContext, nodes: readonly TestNode[], version: number): Promise<void> {
  for (const node of nodes) {
    await node.child.stop("SIGTERM");
    node.environment.MACHINE_VERSION = String(version);
    node.start();
    await cluster.healthy();
  }
}
