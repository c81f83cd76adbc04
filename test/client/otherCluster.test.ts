import { sleep, successorId } from "@quorate/base";
import type { ReportedStatus } from "@quorate/protocol";
import { describe, expect, it } from "vitest";
import { expectWarnings } from "../harness/warnings.ts";
import { advance, errorFrom, FakeCluster, type Handler } from "./fakeCluster.ts";

/** The client has used the cluster of a, b and c. Then c restarts as the leader of another cluster. */
async function withOtherCluster(configured: readonly string[], followUnrelatedCluster = true) {
  const fake = await FakeCluster.start(3);
  const client = fake.connect({
    endpoints: configured.map((id) => fake.node(id).endpoint),
    followUnrelatedCluster,
  });
  await advance(fake.clock, 100, client.kv.put("k", 0));
  const other = fake.node("c");
  await other.stop();
  other.clusterId = "f".repeat(32);
  await other.start();
  fake.elect("c");
  return { fake, client, other };
}

describe("a client that may follow an unrelated cluster", () => {
  it("stays with its own cluster during an election", async () => {
    const { fake, client, other } = await withOtherCluster(["a", "b", "c"]);
    const put = client.kv.put("k", 1);
    await fake.clock.pass(1_500);
    fake.elect("b");
    await advance(fake.clock, 1_000, put);
    expect(other.commands()).toBe(0);
    expect(client.metrics().sessions.opened).toBe(1);
  });

  it("switches if the remaining nodes of its own cluster elect no leader", async () => {
    const { fake, client, other } = await withOtherCluster(["a", "b", "c"]);
    await advance(fake.clock, 4_000, client.kv.put("k", 1));
    expect([other.commands("openSession"), other.commands("put")]).toEqual([1, 1]);
  });

  it("does not switch to a cluster at an address that it only learned", async () => {
    const { fake, client, other } = await withOtherCluster(["a"]);
    const error = await advance(fake.clock, 6_000, errorFrom(client.kv.put("k", 1)));
    expect(error).toMatchObject({ code: "TIMED_OUT", outcome: "none" });
    expect(other.commands()).toBe(0);
  });

  it("reports an unknown outcome for a write in flight and does not send it again", async () => {
    const { fake, client, other } = await withOtherCluster(["a", "b", "c"]);
    fake.node("a").handler = () => "hang up";
    const error = await advance(fake.clock, 4_000, errorFrom(client.kv.put("k", 1)));
    expect(error).toMatchObject({ code: "SESSION_ENDED", outcome: "unknown" });
    expect(other.commands()).toBe(0);
  });
});

describe("a client with default options", () => {
  const own = "0123456789abcdef0123456789abcdef";
  const unrelated = "f".repeat(32);
  const namesBoth = expect.stringMatching(new RegExp(`(?=.*${own})(?=.*${unrelated})`));

  async function restartAs(fake: FakeCluster, clusterId: string, ids: string): Promise<void> {
    for (const id of ids) await fake.node(id).stop();
    for (const id of ids) {
      fake.node(id).clusterId = clusterId;
      await fake.node(id).start();
    }
  }

  it("waits for its own cluster beside one unrelated node, even while that cluster is down", async () => {
    const { fake, client, other } = await withOtherCluster(["a", "b", "c"], false);
    const timedOut = { code: "TIMED_OUT", outcome: "none", message: namesBoth };
    expect(await advance(fake.clock, 6_000, errorFrom(client.kv.put("k", 1)))).toMatchObject(timedOut);
    for (const id of "ab") await fake.node(id).stop();
    expect(await advance(fake.clock, 6_000, errorFrom(client.kv.put("k", 1)))).toMatchObject(timedOut);
    await restartAs(fake, own, "ab");
    fake.elect("b");
    await advance(fake.clock, 4_000, client.kv.put("k", 2));
    expect(other.commands()).toBe(0);
  });

  it("keeps using the last node of its own cluster beside two unrelated nodes", async () => {
    const { fake, client } = await withOtherCluster(["a", "b", "c"], false);
    await restartAs(fake, unrelated, "b");
    const put = client.kv.put("k", 1);
    await fake.clock.pass(3_000);
    fake.elect("a");
    await advance(fake.clock, 1_000, put);
  });

  it("fails with WRONG_CLUSTER after an unrelated cluster took over, until a successor runs", async () => {
    const { fake, client, other } = await withOtherCluster(["a", "b", "c"], false);
    await restartAs(fake, unrelated, "ab");
    const wrong = { code: "WRONG_CLUSTER", retryable: false, outcome: "none", message: namesBoth };
    const calls = [
      () => client.kv.put("k", 1),
      () => client.kv.get("k"),
      () => client.lease.acquire("job"),
      () => client.kv.watch({ key: "k" }).started(),
    ];
    for (const call of calls) {
      expect(await advance(fake.clock, 1_000, errorFrom(call()))).toMatchObject(wrong);
    }
    expect(other.commands()).toBe(0);
    fake.store.revision += 1_000;
    await restartAs(fake, successorId("e".repeat(32), own), "c");
    await fake.clock.pass(100);
    await advance(fake.clock, 4_000, client.kv.put("k", 2));
  });

  it("belongs to the cluster of its embedded node, even if only another cluster has a leader", async () => {
    const fake = await FakeCluster.start(3);
    await restartAs(fake, unrelated, "bc");
    fake.elect("c");
    const client = fake.connect({ preferredEndpoint: fake.node("a").endpoint });
    const error = await advance(fake.clock, 6_000, errorFrom(client.kv.put("k", 1)));
    expect(error).toMatchObject({ message: namesBoth });
    expect(fake.node("c").commands()).toBe(0);
  });
});

describe("a new client", () => {
  function reporting(fields: Partial<ReportedStatus>): Handler {
    return (_, respond) => {
      const body = respond();
      return body.kind === "status" ? { ...body, status: { ...body.status, ...fields } } : body;
    };
  }

  /** Node c leads a successor of the cluster that a leads. Each dial to c takes `dialMs`. */
  async function withSuccessor(dialMs: number): Promise<FakeCluster> {
    const fake = await FakeCluster.start(3);
    const rebuilt = fake.node("c");
    rebuilt.clusterId = successorId("e".repeat(32), rebuilt.clusterId);
    rebuilt.handler = reporting({ role: "leader", leader: "c", revision: 1_000 });
    const dial = fake.network.dial.bind(fake.network);
    fake.network.dial = async (address, ...more) => {
      if (address === rebuilt.endpoint) await sleep(fake.clock, dialMs);
      return dial(address, ...more);
    };
    return fake;
  }

  it.each([
    [150, false],
    [900, true],
    // The first dial times out, as it does if the application blocks the event loop while it starts.
    [1_200, true],
  ])(
    "refuses to choose if a successor responds within %i ms (reported by a node: %s)",
    async (dialMs, isReported) => {
      const fake = await withSuccessor(dialMs);
      fake.node("a").seesOtherCluster = isReported;
      expectWarnings(/QUORATE_OTHER_CLUSTER/);
      const client = fake.connect();
      for (const call of [() => client.kv.get("k"), () => client.kv.put("k", 1)]) {
        expect(await advance(fake.clock, 2_000, errorFrom(call()))).toMatchObject({ code: "WRONG_CLUSTER" });
      }
      for (const id of "ab") await fake.node(id).stop();
      fake.elect("c");
      await advance(fake.clock, 2_000, client.kv.put("k", 1));
    },
  );

  it("does not fall back to the old cluster while the successor is down, unless its revision is raised", async () => {
    expectWarnings(/QUORATE_OTHER_CLUSTER/);
    const fake = await withSuccessor(0);
    const client = fake.connect();
    await advance(fake.clock, 1_000, errorFrom(client.kv.get("k")));
    await fake.node("c").stop();
    for (const call of [() => client.kv.get("k"), () => client.kv.put("k", 1)]) {
      expect((await advance(fake.clock, 6_000, errorFrom(call()))).message).toContain("the outdated cluster");
    }
    fake.store.revision += 2_000;
    await advance(fake.clock, 4_000, client.kv.put("k", 1));
  });

  it("does not take a successor for the older cluster while it loads its data", async () => {
    expectWarnings(/QUORATE_OTHER_CLUSTER/);
    const fake = await withSuccessor(0);
    const rebuilt = fake.node("c");
    const running = rebuilt.handler;
    rebuilt.handler = reporting({ term: 0, leader: "", revision: 0 });
    fake.clock.after(1_500, () => {
      rebuilt.handler = running;
    });
    const error = await advance(fake.clock, 3_000, errorFrom(fake.connect().kv.get("k")));
    expect(error.code).toBe("WRONG_CLUSTER");
  });

  it.each([400, 3_000])("leaves its cluster if a successor responds after %i ms", async (dialMs) => {
    expectWarnings(/QUORATE_OTHER_CLUSTER: ws:..10.0.0.3:7101 answered after this client had chosen/);
    const fake = await withSuccessor(dialMs);
    const client = fake.connect();
    const lease = await advance(fake.clock, 250, client.lease.acquire("job"));
    await fake.clock.pass(dialMs);
    expect(lease.signal.reason).toMatchObject({ code: "LEASE_LOST", reason: "clusterChanged" });
    for (const call of [() => client.kv.get("k"), () => client.kv.put("k", 1)]) {
      expect(await advance(fake.clock, 4_000, errorFrom(call()))).toMatchObject({ code: "WRONG_CLUSTER" });
    }
    for (const id of "ab") await fake.node(id).stop();
    fake.elect("c");
    await advance(fake.clock, 4_000, client.kv.put("k", 1));
    expect(fake.node("c").commands("put")).toBe(1);
  });

  it("leaves its cluster once a late successor has loaded its data", async () => {
    expectWarnings(/QUORATE_OTHER_CLUSTER/);
    const fake = await withSuccessor(400);
    const rebuilt = fake.node("c");
    const running = rebuilt.handler;
    rebuilt.handler = reporting({ term: 0, leader: "", revision: 0 });
    const client = fake.connect();
    await advance(fake.clock, 250, client.kv.put("k", 1));
    await fake.clock.pass(3_000);
    await advance(fake.clock, 100, client.kv.put("k", 2));
    rebuilt.handler = running;
    fake.elect("a");
    rebuilt.announce();
    await fake.clock.pass(100);
    expect((await advance(fake.clock, 2_000, errorFrom(client.kv.get("k")))).code).toBe("WRONG_CLUSTER");
  });

  it("stays with its cluster if an older one responds late", async () => {
    expectWarnings(/QUORATE_OTHER_CLUSTER/);
    const fake = await withSuccessor(400);
    fake.store.revision = 2_000;
    const client = fake.connect();
    const lease = await advance(fake.clock, 250, client.lease.acquire("job"));
    await fake.clock.pass(1_000);
    await advance(fake.clock, 100, client.kv.put("k", 1));
    expect(lease.signal.aborted).toBe(false);
  });

  it("waits only 200 ms for a silent endpoint", async () => {
    const fake = await withSuccessor(60_000);
    await advance(fake.clock, 210, fake.connect().kv.get("k"));
  });
});
