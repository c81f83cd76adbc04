import { rm } from "node:fs/promises";
import { connect } from "@quorate/client";
import { expect, it } from "vitest";
import { RealCluster } from "../harness/real/realCluster.ts";
import { until } from "../harness/real/waiting.ts";
import { staying } from "../harness/simulated/leases.ts";

it("a shard worker creates its set again if an empty cluster replaces its cluster", async () => {
  await using cluster = await RealCluster.start({ size: 1 });
  await using client = connect({ endpoints: cluster.endpoints, followUnrelatedCluster: true });
  await using shards = client.shards("set", { keys: ["k"] });
  const clusterIds = new Set<string>();
  const running = shards.run(staying((shard) => clusterIds.add(shard.clusterId)));
  await until("the worker owns the shard", async () => clusterIds.size === 1);

  const node = cluster.node("a");
  await node.kill();
  await rm(node.spec.dataDir, { recursive: true });
  node.start();
  await until("the worker owns the shard in the new cluster", async () => clusterIds.size === 2);
  await shards[Symbol.asyncDispose]();
  await expect(running).resolves.toBeUndefined();
});
