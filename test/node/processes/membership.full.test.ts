/** Adds, removes and wipes real nodes while a client writes. */
import { readdir, rm } from "node:fs/promises";
import { join } from "node:path";
import type { Cluster, MemberList } from "@quorate/client";
import { describe, expect, it } from "vitest";
import { tally } from "../../harness/real/history.ts";
import { Load } from "../../harness/real/load.ts";
import type { NodeProcess } from "../../harness/real/nodeProcess.ts";
import { RealCluster } from "../../harness/real/realCluster.ts";
import { expectDurable } from "../../harness/real/verification.ts";
import { until } from "../../harness/real/waiting.ts";

function votersIn({ members }: MemberList): string {
  return members
    .filter((member) => member.role === "voter" && !member.leaving)
    .map((member) => member.id)
    .sort()
    .join("");
}

function untilVoters(client: Cluster, wanted: string): Promise<MemberList> {
  return until(`the voters are ${wanted}`, async () => {
    const list = await client.members.list();
    return votersIn(list) === wanted && list.members.length === wanted.length ? list : undefined;
  });
}

describe("a cluster of real nodes", () => {
  it("adds a fourth node and removes another without a failed write", async () => {
    await using cluster = await RealCluster.start({ size: 3 });
    const client = await cluster.client();
    const load = new Load({ clients: [client], prefix: "member/", perSecond: 100 });
    await load.progress(50);
    const d = await cluster.extraNode("d", { join: cluster.endpoints });
    d.start();
    await until("d is a spare", async () =>
      (await client.members.list()).members.find(({ id }) => id === "d"),
    );
    await client.members.promote("d");
    await untilVoters(client, "abcd");
    const leader = await cluster.leader();
    const leaver = cluster.nodes.find((node) => node !== leader) as NodeProcess;
    await client.members.remove(leaver.id);
    await untilVoters(client, ["a", "b", "c", "d"].filter((id) => id !== leaver.id).join(""));
    expect(await leaver.exited).toEqual({ code: 6, signal: null });
    expect(leaver.log).toContain("The node cannot rejoin with this data directory");
    await load.progress(50);
    const records = await load.stop();
    expect(tally(records)).toMatchObject({ failed: 0, unknown: 0 });
    const status = await client.status();
    expect(status.nodes.map((node) => node.id)).toContain("d");
  });

  it("stops a removed node that restarts with its old directory, and admits it with an empty one", async () => {
    await using cluster = await RealCluster.start({ size: 3 });
    const client = await cluster.client();
    const leader = await cluster.leader();
    const c = cluster.nodes.find((node) => node !== leader) as NodeProcess;
    await c.kill();
    const { members } = await client.members.remove(c.id);
    expect(members).toHaveLength(2);
    const join = cluster.endpoints.filter((endpoint) => endpoint !== c.spec.listen);
    // The leader may still notify the first run. The second run must ask the members itself.
    for (const [changes, by] of [
      [{}, ""],
      [{ join }, "the other members report that the membership at entry \\d+ excludes it"],
    ] as const) {
      c.start(changes);
      expect(await c.exited).toEqual({ code: 6, signal: null });
      expect(c.log.split("\n").filter((line) => line.includes("The node cannot rejoin"))).toHaveLength(1);
      expect(c.log).toMatch(new RegExp(`was removed from cluster [0-9a-f]{32}: ${by}.*empty the directory`));
    }
    await rm(c.spec.dataDir, { recursive: true });
    c.start({ join });
    await untilVoters(client, "abc");
  });

  it("takes back a node that left, and keeps its old data in an archive", async () => {
    await using cluster = await RealCluster.start({ size: 3 });
    const client = await cluster.client();
    const c = cluster.node("c");
    const old = (await client.members.list()).members.find(({ id }) => id === "c")!.member;
    await c.kill();
    c.start({ moreArguments: [...(c.spec.moreArguments ?? []), "--leave-on-stop"] });
    await cluster.healthy();
    await c.stop();
    await untilVoters(client, "ab");
    c.start();
    await untilVoters(client, "abc");
    expect(await readdir(join(c.spec.dataDir, `before-rejoin-${old.slice(2)}`))).toContain("superblock");
    await until(
      "c is ready",
      async () => (await fetch(`${c.spec.listen.replace("ws", "http")}/readyz`)).ok || undefined,
    );
  });

  it("evicts an unreachable node once in each term, and keeps no empty archive of it", async () => {
    await using cluster = await RealCluster.prepare({ size: 3, proxies: true });
    const environment = { QUORATE_AUTOPILOT_DEAD_AFTER_MS: "2000" };
    for (const node of cluster.nodes) node.start({ environment });
    const client = await cluster.client();
    // With a single voter, the leader cannot change.
    await client.members.setTargetVoters(1);
    await until("only a votes", async () => votersIn(await client.members.list()) === "a");
    await cluster.healthy();
    cluster.proxy("a").set("c", { mode: "reset" });
    cluster.proxy("c").set("a", { mode: "reset" });
    const c = cluster.node("c");
    await until("a refuses c", () => c.log.includes("The leader a cannot reach c"), { withinMs: 60_000 });
    expect(c.log.split("It is joining again")).toHaveLength(2);
    await cluster.node("a").kill();
    cluster.node("a").start({ environment });
    await until("c joins again twice", () => c.log.split("It is joining again").length > 2, {
      withinMs: 60_000,
    });
    await c.stop();
    const archives = (await readdir(c.spec.dataDir)).filter((name) => name.startsWith("before-rejoin-"));
    expect(archives).toHaveLength(1);
  });

  it("replaces a wiped node that restarts with the same options", async () => {
    await using cluster = await RealCluster.start({ size: 3 });
    const client = await cluster.client();
    const load = new Load({ clients: [client], prefix: "wiped/", perSecond: 100 });
    await load.progress(50);
    const before = await client.members.list();
    const c = cluster.node("c");
    await c.kill();
    await rm(c.spec.dataDir, { recursive: true });
    c.start();
    await until("the new incarnation has replaced the old one", async () => {
      const now = await client.members.list();
      const isNew = !before.members.some((old) =>
        now.members.some((one) => one.id === "c" && one.member === old.member),
      );
      if (!isNew || votersIn(now) !== "abc") throw new Error(`The members are ${JSON.stringify(now)}`);
      return true;
    });
    const records = await load.stop();
    expect(tally(records)).toMatchObject({ failed: 0, unknown: 0 });
    await cluster.node("a").kill();
    await client.kv.put("after", "b and the new c are a majority");
    cluster.node("a").start();
    await cluster.healthy();
    await expectDurable(cluster, records, "wiped/");
  });
});
