/** The application learns about a lost session from an event, from `health()` and from the log. */

import { silentLogger, successorId } from "@quorate/base";
import { type Cluster, connect, type SessionLostEvent } from "@quorate/client";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { withPorts } from "../harness/internals.ts";
import { toMessage } from "../harness/notices.ts";
import { advance, FakeCluster } from "./fakeCluster.ts";

let nodes: FakeCluster;
let cluster: Cluster;
let events: SessionLostEvent[];
const warn = vi.fn();

beforeEach(async () => {
  nodes = await FakeCluster.start(1);
  const { network, clock } = nodes;
  warn.mockClear();
  cluster = connect({
    endpoints: [nodes.node("a").endpoint],
    ...withPorts({ network, clock }),

    logger: { ...silentLogger, warn },
  });
  events = [];
  cluster.onSessionLost((event) => events.push(event));
  await cluster.kv.put("service", 1, { attached: true });
});

afterEach(() => cluster.close());

async function warnings(): Promise<string> {
  return (await advance(nodes.clock, 2_000, cluster.health())).warnings.map(toMessage).join();
}

async function loseSession(): Promise<void> {
  await cluster.sessions.close(1);
  await nodes.clock.pass(5_000);
}

describe("a lost session", () => {
  it("is reported once, with the keys that were still attached", async () => {
    const puts = ["kept", "deleted", "detached", "range/1"].map((put) => ({ put, value: 1, attached: true }));
    await cluster.kv.txn({ then: puts });
    await cluster.kv.delete("deleted");
    await cluster.kv.put("detached", 2);
    await cluster.kv.deleteRange({ prefix: "range/" });
    await loseSession();
    expect(events).toEqual([{ session: 1, reason: "expired", keys: ["service", "kept"] }]);
    expect(warn).toHaveBeenCalledWith({ session: 1, reason: "expired", attachedKeys: 2 }, expect.any(String));
  });

  it("shows in health() until the keys are written again", async () => {
    await loseSession();
    await nodes.clock.pass(61_000);
    expect(await warnings()).toMatch(/Session 1 was lost .*"service"/);
    await cluster.kv.put("service", 1, { attached: true });
    expect(await warnings()).toBe("");
  });

  it("is reported if the cluster is replaced, and a listener can register the key again", async () => {
    cluster.onSessionLost(() => cluster.kv.put("service", 2, { attached: true }));
    const node = nodes.node("a");
    await node.stop();
    nodes.store.revision += 1_000;
    node.clusterId = successorId("f".repeat(32), node.clusterId);
    await node.start();
    await nodes.clock.pass(10_000);
    expect(events).toEqual([{ session: 1, reason: "clusterChanged", keys: ["service"] }]);
    const [current] = cluster.metrics().sessions.open;
    expect(await cluster.kv.get("service")).toMatchObject({ value: 2, session: current?.id });
  });

  it("is not reported to a removed listener, or for close()", async () => {
    const removed = vi.fn();
    cluster.onSessionLost(removed)();
    await loseSession();
    await cluster.kv.put("service", 1, { attached: true });
    await cluster.close();
    expect(removed).not.toHaveBeenCalled();
    expect(events).toHaveLength(1);
  });
});
