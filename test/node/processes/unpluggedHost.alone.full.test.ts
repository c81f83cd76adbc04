/** Unplugs the leader's host, so that packets are dropped without any connection being reset. */
import { spawnSync } from "node:child_process";
import { describe, expect, it } from "vitest";
import { NamespaceNetwork } from "../../harness/real/namespaceNetwork.ts";
import { quorateCommand } from "../../harness/real/nodeProcess.ts";
import { RealCluster } from "../../harness/real/realCluster.ts";
import { missingRequirement } from "../../harness/real/requirements.ts";
import { until } from "../../harness/real/waiting.ts";

/** Required on non-loopback addresses. */
const secret = { QUORATE_SECRET: "a secret for three hosts" };
const ids = ["a", "b", "c"] as const;

interface Status {
  readonly leader: string | null;
  readonly nodes: readonly {
    readonly id: string;
    readonly role: string;
    readonly appliedIndex: number | null;
  }[];
}

/** Runs `quorate` on a host or on the switch. */
function quorate(
  network: NamespaceNetwork,
  host: string,
  ...args: readonly string[]
): { code: number | null; out: string } {
  const [command, ...rest] = network.on(host)([process.execPath, quorateCommand, ...args]);
  const { status, stdout } = spawnSync(command as string, rest, {
    encoding: "utf8",
    timeout: 20_000,
    env: { ...process.env, ...secret },
  });
  return { code: status, out: stdout };
}

function statusSeenFrom(network: NamespaceNetwork, host: string, endpoints: string): Status {
  const { out } = quorate(network, host, "status", "--json", "--timeout", "3s", "--endpoints", endpoints);
  return JSON.parse(out) as Status;
}

async function leaderAmong(
  network: NamespaceNetwork,
  cluster: RealCluster,
  among: readonly string[],
): Promise<string> {
  const endpoints = among.map((id) => cluster.node(id).spec.listen).join(",");
  return until(`one of ${among.join(", ")} leads`, () => {
    const { nodes, leader } = statusSeenFrom(network, "switch", endpoints);
    const leads = nodes.some(
      (node) => node.id === leader && node.role === "leader" && among.includes(node.id),
    );
    return leads && leader !== null ? leader : undefined;
  });
}

describe("an unplugged leader", () => {
  it("is replaced, acknowledges no write, and rejoins as a follower", async ({ skip }) => {
    const missing = missingRequirement(["ip"], true);
    if (missing !== undefined) skip(missing);
    using network = new NamespaceNetwork(ids);
    await using cluster = await RealCluster.prepare({ size: 3, network });
    const endpoint = (id: string): string => cluster.node(id).spec.listen;
    for (const node of cluster.nodes) node.start({ environment: secret });
    const leader = await leaderAmong(network, cluster, ids);
    const others = ids.filter((id) => id !== leader);
    const endpoints = others.map(endpoint).join(",");
    expect(quorate(network, "switch", "put", "k", "v", "--endpoints", endpoints).code).toBe(0);

    network.unplug(leader);
    const alone = quorate(
      network,
      leader,
      "put",
      "k",
      "lost",
      "--timeout",
      "2s",
      "--endpoints",
      endpoint(leader),
    );
    expect(alone.code).toBe(3);
    const stale = quorate(network, leader, "get", "k", "--timeout", "2s", "--endpoints", endpoint(leader));
    expect(stale).toEqual({ code: 3, out: "" });
    await leaderAmong(network, cluster, others);
    expect(quorate(network, "switch", "put", "k", "w", "--endpoints", endpoints).code).toBe(0);

    network.plug(leader);
    await until("all three agree", () => {
      const { nodes: seen } = statusSeenFrom(network, "switch", cluster.endpoints.join(","));
      const applied = new Set(seen.map((node) => node.appliedIndex));
      const roles = seen.map((node) => node.role).sort();
      return applied.size === 1 && roles.join() === "follower,follower,leader";
    });
    expect(quorate(network, leader, "get", "k", "--endpoints", endpoint(leader))).toEqual({
      code: 0,
      out: "w",
    });
  });
});
