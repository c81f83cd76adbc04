import { describe, expect, it } from "vitest";
import { Load } from "../../harness/real/load.ts";
import { RealCluster } from "../../harness/real/realCluster.ts";
import { expectDurable } from "../../harness/real/verification.ts";
import { until } from "../../harness/real/waiting.ts";

describe("a paused leader", () => {
  it("serves no stale read and loses no acknowledged write after it resumes", async () => {
    await using cluster = await RealCluster.start({ size: 3 });
    const load = new Load({ clients: [await cluster.client()], prefix: "load/", perSecond: 100 });
    for (let round = 0; round < 5; round += 1) {
      await load.progress(20);
      const paused = await cluster.leader();
      const old = cluster.directClient(paused.id);
      await old.put("watched", `old ${round}`);
      const { term } = (await cluster.view(paused.id)) ?? { term: 0 };
      paused.signal("SIGSTOP");
      // The kernel buffers these requests, so the node reads them first when it resumes.
      const reads = [1, 2, 3].map(() => old.get("watched", 20_000));
      const write = old.put(`late/${round}`, "late", 20_000);
      const successor = await until("there is a new leader", async () => {
        const others = cluster.nodes.filter((node) => node !== paused);
        const views = await Promise.all(others.map((node) => cluster.view(node.id)));
        return views.find((view) => view?.role === "leader" && view.term > term)?.id;
      });
      const written = await cluster.directClient(successor).put("watched", `new ${round}`);
      expect(written.kind).toBe("executed");
      paused.signal("SIGCONT");
      for (const response of await Promise.all(reads)) {
        if (response.kind === "got") {
          expect(Buffer.from(response.pair?.value ?? []).toString()).toBe(`new ${round}`);
        } else expect(response.kind).toBe("failed");
      }
      const late = await write;
      await cluster.healthy();
      const found = await cluster.readAll("a", "late/");
      if (late.kind === "executed") expect(found.has(`late/${round}`)).toBe(true);
      else expect(late.kind).toBe("failed");
    }
    await expectDurable(cluster, await load.stop(), "load/");
  });

  it("is not confused with a paused follower, which causes no election", async () => {
    await using cluster = await RealCluster.start({ size: 3 });
    const leader = await cluster.leader();
    const { term } = (await cluster.view(leader.id)) ?? { term: -1 };
    const load = new Load({ clients: [await cluster.client([leader.id])], prefix: "load/", perSecond: 100 });
    const follower = cluster.nodes.find((node) => node !== leader);
    follower?.signal("SIGSTOP");
    await load.progress(100);
    follower?.signal("SIGCONT");
    await load.progress(50);
    await expectDurable(cluster, await load.stop(), "load/");
    expect((await cluster.view(leader.id))?.term).toBe(term);
  });
});
