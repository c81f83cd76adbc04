/** Tests how `lease.watch` ends. The simulation tests cover the events that it yields. */
import { afterEach, describe, expect, it } from "vitest";
import { settle } from "../transport/harness.ts";
import { advance, errorFrom, FakeCluster } from "./fakeCluster.ts";

let nodes: FakeCluster;

afterEach(() => {
  expect(nodes.clock.timers).toBe(0);
});

/** Collects states until the watch ends. */
async function all(watch: AsyncIterable<{ readonly state: string }>, seen: string[] = []): Promise<string[]> {
  for await (const { state } of watch) seen.push(state);
  return seen;
}

describe("lease.watch()", () => {
  it("ends if the client closes, and rejects with CLOSED if the client was already closed", async () => {
    nodes = await FakeCluster.start(1);
    const cluster = nodes.connect();
    const seen: string[] = [];
    const ended = all(cluster.lease.watch("x"), seen);
    await settle();
    expect(seen).toEqual(["free"]);
    await cluster.close();
    expect(await ended).toEqual(["free"]);
    expect(await errorFrom(all(cluster.lease.watch("x")))).toMatchObject({ code: "CLOSED" });
  });

  it.each([0, 1])("ends if its signal aborts after %s responses", async (n) => {
    nodes = await FakeCluster.start(1);
    await using cluster = nodes.connect();
    const abort = new AbortController();
    const node = nodes.node("a");
    let received = 0;
    node.handler = ({ body }, respond) => {
      if (body.kind !== "getLease") return respond();
      received += 1;
      return received > n ? "silence" : respond();
    };
    const watching = all(cluster.lease.watch("x", { signal: abort.signal }));
    await settle();
    abort.abort();
    expect(await watching).toHaveLength(n);
    expect(await all(cluster.lease.watch("x", { signal: abort.signal }))).toEqual([]);
  });

  it("polls again after a long poll times out, and keeps the process alive", async () => {
    nodes = await FakeCluster.start(1);
    let holds = 0;
    const hold = (): (() => void) => {
      holds += 1;
      return () => {
        holds -= 1;
      };
    };
    await using cluster = nodes.connect({ hold });
    const abort = new AbortController();
    const watching = all(cluster.lease.watch("x", { signal: abort.signal }));
    await advance(nodes.clock, 70_000, settle());
    expect(nodes.node("a").received.filter(({ kind }) => kind === "awaitLease")).toHaveLength(3);
    expect(holds).toBe(1);
    abort.abort();
    expect(await watching).toEqual(["free"]);
    expect(holds).toBe(0);
  });
});
