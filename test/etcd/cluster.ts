import { join, type NodeCluster } from "@quorate/node";
import { memoryNetwork } from "@quorate/transport/links";

export interface Target extends AsyncDisposable {
  readonly urls: readonly string[];
}

/** Starts three nodes with real etcd ports. They reach each other in memory. */
export async function startQuorate(): Promise<Target & { readonly nodes: readonly NodeCluster[] }> {
  const peers = { a: "ws://127.0.0.1:1", b: "ws://127.0.0.1:2", c: "ws://127.0.0.1:3" };
  const options = {
    peers,
    network: memoryNetwork(),
    memory: true,
    requestTimeoutMs: 30_000,
    etcd: { listen: "http://127.0.0.1:0" },
  };
  const nodes = await Promise.all(Object.keys(peers).map((id) => join({ id, ...options })));
  await Promise.all(nodes.map(({ kv }) => kv.get("ready")));
  return {
    nodes,
    urls: nodes.map(({ node }) => node.etcdUrl as string),
    async [Symbol.asyncDispose]() {
      await Promise.all(nodes.map((node) => node.close()));
    },
  };
}
