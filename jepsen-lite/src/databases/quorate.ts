/** Quorate as the system under test, through its command, its HTTP endpoints and its public client. */
import { execFile } from "node:child_process";
import { createHash } from "node:crypto";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { type Cluster, connect } from "quorate";
import type { Database, NodeAddress, NodeSettings } from "../database.ts";
import { quorateCaller } from "../runner/linkProxy.ts";
import { repository } from "../runner/sandbox.ts";
import { workloads } from "../workloads/index.ts";
import { countersMachine } from "../workloads/machine.ts";
import { registerWorkload } from "../workloads/register.ts";
import { watchWorkload } from "../workloads/watch.ts";
import { EtcdClient, url } from "./etcdClient.ts";

/** Returns the address of the node's proxy. */
export function endpointOf(node: NodeAddress): string {
  return `ws://127.0.0.1:${node.proxyPort}`;
}

export function quorateCommand(root: string): readonly string[] {
  return [process.execPath, join(root, "packages/quorate/bin/quorate.js")];
}

/** Fetches a node's metrics and returns a lookup function. The function throws if the requested metric is missing. */
export async function metricsOf(node: NodeAddress, signal: AbortSignal): Promise<(name: string) => number> {
  const response = await fetch(`http://127.0.0.1:${node.port}/metrics`, { signal });
  const lines = (await response.text()).split("\n");
  return (name) => {
    const line = lines.find((candidate) => candidate.startsWith(`${name} `));
    if (line === undefined) throw new Error(`Node ${node.id} does not report ${name}.`);
    return Number(line.slice(name.length));
  };
}

function nodeCommand(
  node: NodeAddress,
  members: readonly NodeAddress[],
  { root, embedded, joins, electionTimeoutMs }: NodeSettings,
  moreOptions: object = {},
): readonly string[] {
  const config = {
    ...moreOptions,
    id: node.id,
    listen: `ws://127.0.0.1:${node.port}`,
    dataDir: node.dataDir,
    advertise: endpointOf(node),
    // Use short delays, so that autopilot acts before a fault ends.
    autopilot: { deadAfterMs: 3_000, replaceAfterMs: 1_000, stableAfterMs: 500 },
    electionTimeoutMs: { min: Math.floor(electionTimeoutMs / 2), max: electionTimeoutMs },
    // With frequent snapshots, faults also hit log compaction and snapshot uploads.
    snapshots: { everyEntries: 500, trailingEntries: 50 },
    ...(joins
      ? { seeds: members.map(endpointOf) }
      : { peers: Object.fromEntries(members.map((member) => [member.id, endpointOf(member)])) }),
  };
  if (embedded) {
    return [
      process.execPath,
      join(root, "jepsen-lite/dist/databases/embeddedNode.js"),
      JSON.stringify(config),
    ];
  }
  writeFileSync(`${node.dataDir}.json`, JSON.stringify(config));
  return [...quorateCommand(root), "node", "--config", `${node.dataDir}.json`];
}

/** Only the leader answers reads of queues, but each node serves a backup of its own store. */
async function digestOf(node: NodeAddress): Promise<string> {
  const file = `${node.dataDir}.snapshot`;
  const [command = "", ...args] = quorateCommand(repository);
  args.push("snapshot", "save", file, "--json", "--endpoints", `ws://127.0.0.1:${node.port}`);
  try {
    const { stdout } = await promisify(execFile)(command, args, { timeout: 60_000 });
    return (JSON.parse(stdout) as { digest: string }).digest;
  } finally {
    rmSync(file, { force: true });
  }
}

export const quorate: Database<Cluster> = {
  workloads,
  supports: () => true,
  caller: quorateCaller,
  command: nodeCommand,

  async connect(nodes) {
    // If a bug makes the nodes start an empty cluster, the clients must read from it to reveal the loss.
    const options = { requestTimeoutMs: 3_000, sessionTtlMs: 4_000, followUnrelatedCluster: true };
    return connect({ endpoints: nodes.map(endpointOf), ...options });
  },

  async status(node, signal) {
    const metric = await metricsOf(node, signal);
    return {
      isLeader: metric('quorate_raft_role{role="leader"}') === 1,
      term: metric("quorate_raft_term"),
      ready: metric("quorate_ready") === 1,
    };
  },

  async hash(node, selected) {
    // A client reads from the node that it reached first until that node fails, so every page comes from this node.
    await using client = connect({ endpoints: [`ws://127.0.0.1:${node.port}`] });
    const hash = createHash("sha256");
    if (selected.includes("machine")) {
      const state = await client
        .machine(countersMachine(1))
        .query("all", undefined, { consistency: "local" });
      hash.update(JSON.stringify(state));
    }
    if (selected.includes("queue")) hash.update(await digestOf(node));
    let revision = 0;
    for await (const page of client.kv.pages({ prefix: "" }, { consistency: "local" })) {
      revision = page.revision;
      for (const { key, bytes, format, createRevision, modRevision, version, session } of page.entries) {
        hash
          .update(JSON.stringify([key, format, createRevision, modRevision, version, session]))
          .update(bytes);
      }
    }
    return { revision, hash: hash.digest("hex") };
  },
};

/** The same nodes, used through their etcd ports. Clients go through the proxies, so network faults reach them. */
export const quorateEtcd: Database<EtcdClient> = {
  ...quorate,
  workloads: { register: registerWorkload((client) => client), watch: watchWorkload((client) => client) },
  supports: (nemesis) => !nemesis.endsWith("-holder"),
  command: (node, members, settings) =>
    nodeCommand(node, members, settings, { etcd: { listen: url(node.clientPort) } }),
  connect: async (nodes) => new EtcdClient(nodes.map((node) => node.proxyPort)),
};
