import { join, type NodeCluster } from "@quorate/node";
import { memoryNetwork } from "@quorate/transport/links";

export interface Target extends AsyncDisposable {
  readonly urls: readonly string[];
}

/**
 * Starts three nodes with real etcd ports. They reach each other in memory. For a comparison with etcd, they count from
 * 1 and keep a long history, because etcd keeps all of it until a client compacts.
 */
export async function startQuorate(
  isCompared = false,
): Promise<Target & { readonly nodes: readonly NodeCluster[] }> {
  const peers = { a: "ws://127.0.0.1:1", b: "ws://127.0.0.1:2", c: "ws://127.0.0.1:3" };
  const options = {
    peers,
    network: memoryNetwork(),
    memory: true,
    smallRevisions: isCompared,
    requestTimeoutMs: 30_000,
    etcd: { listen: "http://127.0.0.1:0" },
  };
  const nodes = await Promise.all(Object.keys(peers).map((id) => join({ id, ...options })));
  await Promise.all(nodes.map(({ kv }) => kv.get("ready")));
  if (isCompared) await nodes[0]?.setLimits({ historyBytes: 2 ** 26 });
  return {
    nodes,
    urls: nodes.map(({ node }) => node.etcdUrl as string),
    async [Symbol.asyncDispose]() {
      await Promise.all(nodes.map((node) => node.close()));
    },
  };
}
