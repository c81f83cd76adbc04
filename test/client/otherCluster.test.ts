import { describe, expect, it } from "vitest";
import { advance, errorFrom, FakeCluster } from "./fakeCluster.ts";

/** The client has used the cluster of a, b and c. Then c restarts as the leader of another cluster. */
async function withOtherCluster(configured: readonly string[]) {
  const fake = await FakeCluster.start(3);
  const client = fake.connect({ endpoints: configured.map((id) => fake.node(id).endpoint) });
  await advance(fake.clock, 100, client.kv.put("k", 0));
  const other = fake.node("c");
  await other.stop();
  other.clusterId = "f".repeat(32);
  await other.start();
  fake.elect("c");
  return { fake, client, other };
}

describe("a client that finds another cluster", () => {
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
