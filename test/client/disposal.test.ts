/** A service that declares its cluster or a job with `await using` closes it when the module ends. */
import { type Cluster, connect } from "@quorate/client";
import { join, type NodeCluster } from "@quorate/node";
import { virtualCluster } from "@quorate/sim";
import { afterAll, beforeAll, expect, it } from "vitest";
import { expectWarnings } from "../harness/warnings.ts";

let server: NodeCluster;

beforeAll(async () => {
  server = await join({ id: "a", memory: true, listen: "ws://127.0.0.1:0", isolation: "inline" });
});

afterAll(() => server.close());

const client = (): Cluster => connect({ endpoints: [server.node.address] });
const embedded = (): Promise<NodeCluster> => join({ id: "b", isolation: "inline" });
const work = (): void => {};
const warningFor = (recipe: string): RegExp =>
  new RegExp(`^QUORATE_CLOSED_AT_START: The ${recipe} "job" .*"const"`);

it.each<[string, (cluster: Cluster) => unknown]>([
  ["queue", (cluster) => cluster.queue("job").process(work)],
  ["schedule", (cluster) => cluster.schedule("job", "0 3 * * *", work)],
  ["election", (cluster) => cluster.election("job").lead(work)],
  ["shards", (cluster) => cluster.shards("job").run(work)],
])("warns if the disposal of a client closes a %s job that has just started", async (recipe, start) => {
  expectWarnings(warningFor(recipe));
  await using cluster = client();
  start(cluster);
});

it("also warns for an embedded node", async () => {
  expectWarnings(warningFor("queue"));
  await using cluster = await embedded();
  cluster.queue("job").process(work);
});

it.each<[string, (cluster: Cluster) => AsyncDisposable]>([
  ["queue", (cluster) => cluster.queue("job").process(work)],
  ["schedule", (cluster) => cluster.schedule("job", "0 3 * * *", work)],
  [
    "queue",
    (cluster) => {
      const queue = cluster.queue("job");
      queue.process(work);
      return queue;
    },
  ],
  [
    "shards",
    (cluster) => {
      const shards = cluster.shards("job");
      void shards.run(work);
      return shards;
    },
  ],
])("warns if a %s job is disposed as soon as it has started (%#)", async (recipe, start) => {
  expectWarnings(warningFor(recipe));
  const cluster = client();
  await start(cluster)[Symbol.asyncDispose]();
  await cluster.close();
});

it("does not warn after an explicit close", async () => {
  expectWarnings();
  await using cluster = client();
  await using worker = cluster.queue("job").process(work);
  void worker.close();
  cluster.schedule("job", "0 3 * * *", work);
  void cluster.close();
});

it("also warns if the module has made a request since", async () => {
  expectWarnings(warningFor("schedule"));
  await using cluster = client();
  await cluster.kv.get("k");
  cluster.schedule("job", "0 3 * * *", work);
  await cluster.kv.get("k");
});

it("does not warn about a job that has worked, or has been idle for a second", async () => {
  expectWarnings();
  await virtualCluster({ nodes: 1 }, async (world) => {
    await using cluster = world.connect("app");
    cluster.queue("idle").process(work);
    await world.sleep(1_001);
    await cluster.schedule("job", "0 3 * * *", work).trigger({ wait: true });
  });
});

it.each([client, embedded])(
  "names the disposal in later errors only if it closed the client (%#)",
  async (open) => {
    const disposed = await open();
    const closed = await open();
    await closed.close();
    for (const cluster of [disposed, closed]) await cluster[Symbol.asyncDispose]();
    await expect(disposed.kv.get("k")).rejects.toThrow(/\. The scope of its "await using" has ended/);
    await expect(closed.kv.get("k")).rejects.not.toThrow(/await using/);
    expect(() => closed.queue("job").process(work)).not.toThrow(/await using/);
  },
);
