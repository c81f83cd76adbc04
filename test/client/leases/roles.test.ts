/** The work of a leader or a shard runs until its signal aborts. */
import { errorCode, whenAborted } from "@quorate/base";
import type { Cluster } from "@quorate/client";
import { virtualCluster } from "@quorate/sim";
import { expect, it } from "vitest";

type Start = (cluster: Cluster, work: () => void, onError: (error: unknown) => void) => Promise<unknown>;

it.for<[string, Start]>([
  ["lease.signal", (cluster, work, onError) => cluster.election("job").lead(work, { onError })],
  ["shard.signal", (cluster, work, onError) => cluster.shards("job", { keys: ["k"] }).run(work, { onError })],
])("work that returns before %s aborts is rejected, and its timer cannot write", async ([signal, start]) => {
  await virtualCluster({ nodes: 1 }, async (world) => {
    const cluster = world.connect("a");
    const errors: unknown[] = [];
    const writes: Promise<unknown>[] = [];
    const work = (): void => {
      writes.push(world.sleep(1_000).then(() => cluster.kv.put("k", 1).catch(errorCode)));
    };
    const error = await start(cluster, work, (each) => errors.push(each)).catch((each: unknown) => each);
    const message = expect.stringContaining(`Keep working until ${signal} aborts`);
    expect(error).toMatchObject({ code: "INVALID_STATE", message });
    await world.sleep(10_000);
    expect(errors).toEqual([error]);
    expect(await Promise.all(writes)).toEqual(["STALE_TERM"]);
    expect(await cluster.lease.list()).toEqual([]);
  });
});

it("a worker whose work returns early for one shard stops the work of its other shards", async () => {
  await virtualCluster({ nodes: 1 }, async (world) => {
    const stopped: string[] = [];
    const shards = world.connect("a").shards("job", { keys: ["short", "long"] });
    const running = shards.run(
      async ({ key, signal }) => {
        await (key === "short" ? world.sleep(1_000) : whenAborted(signal));
        stopped.push(key);
      },
      { onError() {} },
    );
    await expect(running).rejects.toThrow(/shard "short" of the shards "job" returned before/);
    expect(stopped).toEqual(["short", "long"]);
  });
});

it.for(["inside", "outside"])("a resignation from %s the work is no crash", async (place) => {
  await virtualCluster({ nodes: 1 }, async (world) => {
    const errors: unknown[] = [];
    const records: unknown[] = [];
    const observer = world.connect("observer");
    const terms = ["a", "b", "c", "d"].map((name) => {
      const election = world.connect(name).election("job");
      let isLeading = false;
      if (place === "outside") void world.until(() => isLeading).then(() => election.resign());
      const work = async (): Promise<string> => {
        records.push(...(await observer.kv.list({ prefix: "quorate/" })).entries.map(({ value }) => value));
        isLeading = true;
        if (place === "inside") await election.resign();
        await world.sleep(1_000);
        return name;
      };
      return election.lead(work, { onError: (error) => errors.push(error) });
    });
    expect(await Promise.all(terms)).toEqual(["a", "b", "c", "d"]);
    expect(records).toMatchObject(terms.map(() => ({ crashes: 0 })));
    expect(errors).toEqual([]);
  });
});
