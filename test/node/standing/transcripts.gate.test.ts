/**
 * Replays each transcript on simulated nodes. After each line of commands, the cluster runs for some seconds, and the
 * transcript shows the standing of every node. Run Vitest with `-u` to update the files, and review the diff.
 */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { Replicas } from "../../harness/simulated/autopilot.ts";
import type { SimulatedHost } from "../../harness/simulated/simulator.ts";
import { onStage } from "../../harness/simulated/stage.ts";

const folder = join(import.meta.dirname, "testdata");
const settleMs = 7_000;

/** `nodes` and `peers` are strings of node numbers. */
const commands: Record<string, (fleet: Replicas, nodes: string, peers?: string) => unknown> = {
  start: (fleet, nodes, peers) => fleet.deploy(nodes, peers),
  "start-manual": (fleet, nodes) => fleet.start(nodes),
  "start-with-seeds": (fleet, nodes) => fleet.start(nodes, { joins: { votes: true, replaces: undefined } }),
  "start-as-learner": (fleet, nodes) => fleet.start(nodes, { joins: { votes: false, replaces: undefined } }),
  stop: (fleet, nodes) => fleet.stop(nodes),
  leave: (fleet, nodes) => fleet.stop(nodes, { leave: true }),
  kill: (fleet, nodes) => fleet.kill(nodes),
  wipe: (fleet, nodes) => fleet.wipe(nodes),
  isolate: ({ stage, world }, node) =>
    world.partition(
      [`n${node}`],
      stage.cluster.hosts.map(({ name }) => name).filter((name) => name !== `n${node}`),
    ),
  heal: ({ world }) => world.heal(),
  promote: (fleet, node) => fleet.node("n1").members.promote(`n${node}`),
  demote: (fleet, node) => fleet.node("n1").members.demote(`n${node}`),
  remove: (fleet, node) => fleet.node("n1").members.remove(`n${node}`),
  wait: ({ world }, seconds) => world.sleep(Number(seconds) * 1_000),
};

function describeHost({ name, isUp, running, stopReason = "killed", archives }: SimulatedHost): string {
  if (!isUp) return `${name} (${stopReason.split(":")[0]})`;
  const { standing } = running!.store!.node.status();
  return `${name} ${standing}${archives === 0 ? "" : ` (archives: ${archives})`}`;
}

async function perform(fleet: Replicas, line: string): Promise<string> {
  for (const command of line.split("; ")) {
    const [name = "", nodes = "", , peers] = command.split(" ");
    await commands[name]!(fleet, nodes, peers);
  }
  await fleet.world.sleep(settleMs);
  const started = fleet.stage.cluster.hosts.filter(({ starts }) => starts > 0);
  return started.map(describeHost).join(", ");
}

it.each(readdirSync(folder))("%s", async (file) => {
  const path = join(folder, file);
  const lines: string[] = [];
  await onStage({ startsNodes: false, spares: 3, options: { heartbeatMs: 75 } }, async (world, stage) => {
    const fleet = new Replicas(world, stage);
    world.always("there is only one cluster", () => stage.history.clusterIds.length <= 1);
    for (const line of readFileSync(path, "utf8").split("\n")) {
      if (line === "" || line.startsWith("#")) lines.push(line);
      else if (line.startsWith("> ")) lines.push(line, await perform(fleet, line.slice(2)));
    }
  });
  await expect(lines.join("\n")).toMatchFileSnapshot(path);
});
