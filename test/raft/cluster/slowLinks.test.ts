import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import { expect, it } from "vitest";
import { toMessage } from "../../harness/notices.ts";

const large = new Uint8Array(1e6);
const patient = { timeoutMs: 20_000 };

/** Returns a client of the leader, whose links take 1.6 s for `large`. */
async function slowLeader(world: VirtualWorld) {
  const app = world.connect("app");
  await app.kv.put("key", 0);
  const { leader, raftTerm: term } = await app.status();
  const name = leader as string;
  await world.node(name).kv.put("key", 1);
  world.inject({ kind: "slowLink", node: name, bytesPerSecond: 625_000 });
  return { app, name, term, local: world.node(name) };
}

it("writes and reads a large value without an election or a retry", () =>
  virtualCluster({ seed: 1 }, async (world) => {
    const { app, term } = await slowLeader(world);
    await app.kv.put("key", large);
    expect((await app.kv.get("key"))?.bytes.length).toBe(large.length);
    expect((await app.status()).raftTerm).toBe(term);
  }));

it("writes a large value through a relay", () =>
  virtualCluster({ seed: 1 }, async (world) => {
    const { app, name } = await slowLeader(world);
    world.inject({ kind: "clog", from: "app", to: name });
    await app.kv.put("key", 2, patient);
    await app.kv.put("key", large, { timeoutMs: 5_000 });
  }));

it("keeps a lease while writes time out at twice the capacity of the link", () =>
  virtualCluster({ seed: 1, nodes: 1 }, async (world) => {
    const { app } = await slowLeader(world);
    const lease = await app.lease.acquire("job");
    for (let count = 0; count < 100; count += 1) {
      void app.kv.put("key", large.subarray(5e5), { ifAbsent: true }).catch(String);
      await world.sleep(400);
    }
    lease.check();
    await app.kv.put("key", 2, { timeoutMs: 12_000 });
  }));

it("does not let bytes confirm a read", () =>
  virtualCluster({ seed: 1 }, async (world) => {
    const { local } = await slowLeader(world);
    const writing = local.kv.put("key", large);
    await world.sleep(100);
    await expect(local.kv.get("other", { timeoutMs: 1_000 })).rejects.toMatchObject({ code: "TIMED_OUT" });
    await writing;
  }));

it("replaces a leader that freezes while its bytes arrive", () =>
  virtualCluster({ seed: 1 }, async (world) => {
    const { app, local, name } = await slowLeader(world);
    void local.kv.put("key", large).catch(String);
    await world.sleep(100);
    world.pause(name);
    await app.kv.put("other", 1, { timeoutMs: 3_000 });
  }));

it("serves a client whose round trip is longer than its limits on dials and silence", () =>
  virtualCluster({ seed: 1, nodes: 1, link: { minDelayMs: 750 } }, async (world) => {
    const { kv } = world.connect("app");
    await kv.put("key", 1, patient);
    expect((await kv.get("key"))?.value).toBe(1);
  }));

it("raises an alarm for repeated elections, but not for transfers", () =>
  virtualCluster({ seed: 1, withinMs: 600_000 }, async (world) => {
    const app = world.connect("app");
    const warnings = async () =>
      (await app.status()).nodes
        .flatMap((node) => node.warnings)
        .map(toMessage)
        .join();
    for (let round = 0; round < 12; round += 1) await app.transferLeadership();
    expect(await warnings()).toBe("");
    for (let round = 0; round < 8; round += 1) {
      world.inject({ kind: "partition", groups: [[(await app.status()).leader as string]], forMs: 600 });
      await world.sleep(2_000);
    }
    expect(await warnings()).toContain("Raise electionTimeoutMs");
    await world.sleep(300_000);
    expect(await warnings()).toBe("");
  }));
