import { setMaxListeners } from "node:events";
import { afterEach, expect, it } from "vitest";
import { settle } from "../transport/harness.ts";
import { advance, FakeCluster } from "./fakeCluster.ts";

let nodes: FakeCluster;

afterEach(() => {
  expect(nodes.clock.timers).toBe(0);
});

it("5,000 long polls neither block other requests nor make the connection look stalled", async () => {
  nodes = await FakeCluster.start(1);
  await using cluster = nodes.connect();
  await cluster.kv.put("n", 1);
  const ended = new AbortController();
  setMaxListeners(0, ended.signal);
  const watching = Array.from({ length: 5_000 }, async (_, at) => {
    for await (const info of cluster.lease.watch(`x/${at}`, { signal: ended.signal })) {
      expect(info.state).toBe("free");
    }
  });
  await settle();
  const [node] = nodes.nodes;
  const waits = (): number => node?.received.filter(({ kind }) => kind === "awaitLease").length ?? 0;
  await nodes.clock.pass(100);
  expect(waits()).toBe(5_000);
  expect((await advance(nodes.clock, 2_000, cluster.kv.get("n")))?.value).toBe(1);
  expect(node?.connections).toBe(1);
  ended.abort();
  await Promise.all(watching);
  await nodes.clock.pass(100);
  // The client cancels each poll, so that the node does not keep it until its timeout.
  expect(node?.received.filter(({ kind }) => kind === "unwatch").length).toBe(5_000);
});
