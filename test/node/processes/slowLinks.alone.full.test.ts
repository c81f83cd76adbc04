/** Real nodes with default timeouts behind links of 5 Mbit/s. The nightly suite sends a larger snapshot. */

import { randomBytes } from "node:crypto";
import dns from "node:dns";
import { once } from "node:events";
import { rm } from "node:fs/promises";
import { createConnection, createServer, type Socket } from "node:net";
import { pipeline } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "@quorate/client";
import { expect, it, onTestFinished, vi } from "vitest";
import { RealCluster } from "../../harness/real/realCluster.ts";
import { isNightly } from "../../harness/settings.ts";

const slowBytesPerMs = 625;
const snapshotMB = isNightly ? 20 : 3;
const port = (address: string): number => Number(new URL(address).port);

async function startBehindLinks(cluster: RealCluster) {
  const link = { bytesPerMs: Infinity, bytes: 0 };
  async function* throttle(source: AsyncIterable<Buffer>) {
    for await (const chunk of source) {
      for (let at = 0; at < chunk.length; at += 8_192) {
        const part = chunk.subarray(at, at + 8_192);
        link.bytes += part.length;
        if (part.length > link.bytesPerMs) await sleep(part.length / link.bytesPerMs);
        yield part;
      }
    }
  }
  const carry = (from: Socket, to: Socket) => pipeline(from, throttle, to, () => to.destroy());
  for (const { id, spec } of cluster.nodes) {
    await cluster.proxy(id).close();
    const server = createServer({ noDelay: true }, (near) => {
      const far = createConnection({ port: port(spec.listen), host: "127.0.0.1", noDelay: true });
      carry(near, far);
      carry(far, near);
    });
    await once(server.listen(port(spec.peers[id] as string), "127.0.0.1"), "listening");
    onTestFinished(() => void server.close());
  }
  for (const node of cluster.nodes) node.start();
  await cluster.healthy();
  return link;
}

it("carries a large value once over each link, without an election", async () => {
  await using cluster = await RealCluster.prepare({ size: 3, proxies: true });
  const link = await startBehindLinks(cluster);
  const client = await cluster.client();
  const { raftTerm: term } = await client.status();
  link.bytesPerMs = slowBytesPerMs;
  await client.kv.put("large", randomBytes(1e6), { timeoutMs: 15_000 });
  expect((await client.kv.get("large", { timeoutMs: 15_000 }))?.bytes.length).toBe(1e6);
  expect((await client.status()).raftTerm).toBe(term);
  expect(link.bytes).toBeLessThan(4.3e6);
});

it("keeps the connections of uploads that wait for their turn", async () => {
  await using cluster = await RealCluster.prepare({ size: 1, proxies: true });
  const link = await startBehindLinks(cluster);
  const endpoints = Object.values(cluster.node("a").spec.peers);
  const clients = Array.from({ length: 24 }, () => connect({ endpoints, requestTimeoutMs: 30_000 }));
  try {
    await Promise.all(clients.map(({ kv }) => kv.put("key", 0)));
    link.bytesPerMs = 60;
    await Promise.all(clients.map(({ kv }) => kv.put("key", randomBytes(4e5))));
    expect(link.bytes / (24 * 4e5)).toBeCloseTo(1, 1);
  } finally {
    await Promise.all(clients.map((client) => client.close()));
  }
});

it("sends a snapshot to a new node once, without an election", async ({ annotate }) => {
  await using cluster = await RealCluster.prepare({ size: 3, proxies: true });
  const link = await startBehindLinks(cluster);
  const client = await cluster.client();
  const node = cluster.node((await cluster.leader()).id === "c" ? "b" : "c");
  await node.kill();
  await rm(node.spec.dataDir, { recursive: true });
  await client.setLimits({ historyRevisions: 1 });
  for (let at = 0; at < 2 * snapshotMB; at += 1) await client.kv.put(`key/${at}`, randomBytes(5e5));
  const metric = async (name: string): Promise<number> => {
    const response = await fetch(`${(await cluster.leader()).spec.listen.replace("ws", "http")}/metrics`);
    return Number(new RegExp(`^quorate_raft_${name} (.+)`, "m").exec(await response.text())?.[1]);
  };
  // Failed conditions fill the log, but not the snapshot. A node compacts after its second snapshot, at 128 MiB.
  const fill = (bytes: number) =>
    client.kv.put("key/0", new Uint8Array(bytes), { ifAbsent: true }).catch(String);
  for (let MB = snapshotMB; MB < 133; MB += 1) await fill(1e6);
  while ((await metric("compacted_index")) === 0) await fill(10_000);
  const { raftTerm: term } = await client.status();
  const bytes = await metric("snapshot_bytes");
  Object.assign(link, { bytesPerMs: slowBytesPerMs, bytes: 0 });
  node.start();
  await cluster.healthy(120_000);
  await annotate(`${link.bytes} bytes for a snapshot of ${bytes}`);
  expect(link.bytes / bytes).toBeGreaterThan(1);
  expect(link.bytes / bytes).toBeLessThan(1.3);
  expect((await client.status()).raftTerm).toBe(term);
});

it("connects although each DNS lookup takes 2.5 s", async () => {
  await using cluster = await RealCluster.start({ size: 1 });
  const { lookup } = dns;
  using _slow = vi
    .spyOn(dns, "lookup")
    .mockImplementation((...args) => void setTimeout(lookup, 2_500, ...args));
  await using client = connect({
    endpoints: cluster.endpoints.map((each) => each.replace("127.0.0.1", "localhost")),
  });
  expect(await client.kv.get("key")).toBeUndefined();
});
