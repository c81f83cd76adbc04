/** The group `wide`: the CPU time of all processes for one operation of each feature, through each interface. */
import assert from "node:assert";
import { existsSync, readdirSync, rmSync, statSync } from "node:fs";
import { defaultCallers, type Peer } from "../compare/peers.ts";
import { scratch, until } from "../compare/processes.ts";
import type { Sample } from "../compare/results.ts";
import type { Scenario } from "../compare/scenarios.ts";
import type { Setup } from "../compare/servers.ts";
import { childrenSeconds, processorMeter, processorSeconds, shareOfOneCore } from "../cpuTime.ts";
import { type Command, runCommand } from "./commands.ts";
import { type Feature, features } from "./features.ts";
import { deletedKeys } from "./storeOperations.ts";

const commandPeers = ["cli", "etcdctl"];
const sizes = [
  ["", 1],
  ["-x10", 10],
] as const;

/** `work` returns its number of operations. The benchmark's own children are the commands. */
async function cost(peer: Peer, work: () => Promise<number>): Promise<Sample> {
  const usedSeconds = processorMeter(peer.pids);
  const [children, startMs] = [childrenSeconds(), performance.now()];
  const operations = await work();
  const seconds = usedSeconds() + childrenSeconds() - children;
  return {
    value: (1e6 * seconds) / operations,
    perSecond: (1_000 * operations) / (performance.now() - startMs),
  };
}

async function repeat(peer: Peer, command: Command, seconds: number): Promise<number> {
  const endMs = performance.now() + seconds * 1_000;
  for (let operations = 1; ; operations += 1) {
    await runCommand(peer, command);
    if (performance.now() >= endMs) return operations;
  }
}

function scenario(id: string, title: string, size: number, setup: Setup) {
  const text = title.replace("#", size.toLocaleString("en-US"));
  return { id: `wide-${id}`, group: "wide", title: text, unit: "µs", setup, maxRuns: 3 };
}

function featureScenarios(name: string, feature: Feature): Scenario[] {
  const setup = { name: "wide", keys: 0, isWide: true };
  return sizes.map(([suffix, factor]) => {
    const size = feature.size * factor;
    const job = feature.job(size);
    const callers = job.callers ?? defaultCallers;
    // A command has one caller, so more callers would repeat its cell.
    const command = factor > 1 && callers === size ? undefined : feature.command?.(size);
    const measure: Scenario["measure"] = async (peer, seconds) => {
      const usesUpData = job.op === "delete-range";
      if (usesUpData) await peer.disconnect();
      // A job without operations connects and writes the data, which is not measured.
      await peer.run({ ...job, count: 0 });
      if (usesUpData) await untilIdle(peer);
      if (command && peer.spec.isCommand) return cost(peer, () => repeat(peer, command, seconds));
      const length = usesUpData ? { count: deletedKeys / size } : { count: callers, seconds };
      return cost(peer, async () => (await peer.run({ ...job, ...length })).operations);
    };
    return {
      ...scenario(name + suffix, feature.title, size, setup),
      peers: [...feature.peers, ...(command ? commandPeers : [])],
      callers,
      feature: name,
      measure,
    };
  });
}

function untilIdle({ servers }: Peer): Promise<void> {
  return until("idle servers", async () => (await shareOfOneCore(servers.pids, 0.1)) < 30);
}

/** Counts until the nodes are idle, because a follower may still be loading after the first write. */
async function restart(peer: Peer): Promise<Sample> {
  const { servers } = peer;
  await peer.disconnect();
  await Promise.all(servers.nodes.map((node) => node.kill()));
  const startMs = performance.now();
  await servers.launch(servers.indexes);
  await peer.run({ op: "probe" });
  const elapsedMs = performance.now() - startMs;
  await untilIdle(peer);
  const value = 1e6 * servers.pids.reduce((sum, pid) => sum + processorSeconds(pid), 0);
  await peer.disconnect();
  await peer.run({ op: "count", callers: 1 });
  return { value, elapsedMs };
}

async function timed(peer: Peer, command: Command): Promise<Sample> {
  const { value, perSecond } = await cost(peer, () => repeat(peer, command, 0));
  return { value, elapsedMs: 1_000 / Number(perSecond) };
}

const backupOf = ({ spec, servers }: Peer): string => `${scratch}/${spec.server}-${servers.keys}.backup`;

async function backUp(peer: Peer): Promise<Sample> {
  const file = backupOf(peer);
  rmSync(file, { force: true });
  const save = ["snapshot", "save", file];
  const sample = await timed(peer, { quorate: save, etcdctl: save });
  assert(statSync(file).size > 256 * peer.servers.keys, "The backup is smaller than its values.");
  return sample;
}

async function restore(peer: Peer): Promise<Sample> {
  if (!existsSync(backupOf(peer))) await backUp(peer);
  const directory = `${scratch}/restored-${peer.spec.server}`;
  const etcdctl = ["snapshot", "restore", backupOf(peer), "--data-dir", directory];
  const quorate = [...etcdctl, "--id", "a", "--listen", "ws://127.0.0.1:7101"];
  const sample = await timed(peer, { quorate, etcdctl, isOffline: true });
  assert(readdirSync(directory).length > 0, "The restored directory is empty.");
  rmSync(directory, { recursive: true });
  return sample;
}

function storeScenarios(): Scenario[] {
  return sizes.flatMap(([suffix, factor]) => {
    const keys = 20_000 * factor;
    const row = (id: string, title: string, peers: string[], measure: Scenario["measure"]): Scenario => ({
      ...scenario(id + suffix, `${title}, # keys`, keys, { name: "wide store", keys }),
      ...(factor > 1 && { maxRuns: 2 }),
      peers,
      measure,
    });
    return [
      row("backup", "Backup", commandPeers, backUp),
      row("restore", "Restore", commandPeers, restore),
      row("restart", "Restart of three nodes", ["quorate", "baseline", "etcd"], restart),
    ];
  });
}

export function wideScenarios(): Scenario[] {
  return [...Object.entries(features).flatMap((entry) => featureScenarios(...entry)), ...storeScenarios()];
}
