/** What a deploy relies on: the readiness of a replica, the handover of its vote, and the warning about the quorum. */
import { describe, expect, it, vi } from "vitest";
import { type Replicas, withReplicas } from "../../harness/simulated/autopilot.ts";

/** Autopilot replaces no voter during these tests. */
const patient = { deadAfterMs: 600_000 };

describe("an embedded node", () => {
  it("is not ready while its cluster cannot reach it, and an application can wait until it is", () =>
    withReplicas({ nodes: "123", ...patient }, async (fleet, world) => {
      await fleet.stop("3");
      world.partition(["n3"]);
      await fleet.deploy("3");
      const { node } = fleet.node("n3");
      await expect(node.waitUntilReady({ timeoutMs: 2_000 })).rejects.toMatchObject({
        code: "TIMED_OUT",
        message: expect.stringContaining("This node has no leader."),
      });
      await expect(node.waitUntilReady({ signal: AbortSignal.abort() })).rejects.toMatchObject({
        code: "ABORTED",
      });
      const ready = node.waitUntilReady();
      await world.sleep(10_000);
      expect(node.isReady).toBe(false);
      world.heal();
      await ready;
      expect(node.isReady).toBe(true);
      fleet.kill("1");
      await fleet.expectWrites("n3");
    }));

  it("ends a wait for its readiness when it closes", () =>
    withReplicas({ nodes: "123", ...patient }, async (fleet, world) => {
      fleet.kill("12");
      await world.sleep(1_000);
      const cluster = fleet.node("n3");
      const ready = cluster.node.waitUntilReady().catch((error: unknown) => error);
      void cluster.close();
      expect(await ready).toMatchObject({ code: "CLOSED" });
    }));
});

describe("a voter that the quorum needs", () => {
  /** The voter n3 is dead, and the only spare stores nothing for 15 s. */
  function withSlowSpare(script: Parameters<typeof withReplicas>[1]): Promise<void> {
    return withReplicas({ nodes: "1234", members: "123+4", ...patient }, async (fleet, world) => {
      await fleet.lead("n1");
      fleet.kill("3");
      world.inject({ kind: "hangingDisk", node: "n4", forMs: 15_000 });
      await script(fleet, world);
    });
  }

  it("hands its vote over if close() allows enough time", () =>
    withSlowSpare(async (fleet, world) => {
      const startMs = world.nowMs;
      await fleet.node("n2").close({ timeoutMs: 25_000 });
      expect(world.nowMs - startMs).toBeGreaterThan(14_000);
      expect(fleet.members).toMatch(/^13!4\+2/);
      await fleet.expectWrites("n4");
    }));

  it.each([
    [{}, 7_000],
    [{ timeoutMs: 0 }, 2_000],
    [{ timeoutMs: Infinity, signal: AbortSignal.abort() }, 2_000],
  ])("stops and reports the failure at the limit of close(%o)", (options, limitMs) =>
    withSlowSpare(async (fleet, world) => {
      const cluster = fleet.node("n2");
      const startMs = world.nowMs;
      await expect(cluster.close(options)).rejects.toMatchObject({
        code: "TIMED_OUT",
        message: expect.stringContaining("Could not hand the vote"),
      });
      expect(Math.floor((world.nowMs - startMs) / 1_000) * 1_000).toBe(limitMs);
      await cluster.node.closed;
    }),
  );

  it("hands its vote over even if a job has used up the limit", () =>
    withReplicas({ nodes: "1234", members: "123+4", ...patient }, async (fleet, world) => {
      const cluster = fleet.node("n2");
      await cluster.queue("jobs").send(1);
      cluster.queue("jobs").process(() => new Promise(() => {}));
      await world.sleep(1_000);
      await cluster.close();
      expect(fleet.members).toMatch(/^134\+2/);
    }));

  it("does not wait for a spare that may not take its vote", () =>
    withReplicas({ nodes: "1234", members: "123+4", ...patient }, async (fleet) => {
      await fleet.lead("n1");
      await fleet.node("n1").members.demote("n2");
      await fleet.reaches("134+2");
      await fleet.node("n1").members.promote("n2");
      await fleet.reaches("1234");
      await fleet.deploy("5");
      await fleet.reaches("1234+5");
      fleet.kill("3");
      await fleet.node("n2").close({ timeoutMs: Infinity });
    }));

  it("stops at once if there is no spare", () =>
    withReplicas({ nodes: "123", ...patient }, async (fleet, world) => {
      await fleet.lead("n1");
      fleet.kill("3");
      const startMs = world.nowMs;
      await fleet.node("n2").close({ timeoutMs: 25_000 });
      expect(world.nowMs - startMs).toBeLessThan(1_500);
    }));
});

describe("a cluster with two spares whose nodes all stop at once", () => {
  // The delay changes the order in which the requests reach the leader.
  it.each([3, 8, 20, 700])("waits only once for a plain client (after %i ms)", (delayMs) =>
    withReplicas({ nodes: "12345", members: "123+45", ...patient }, async (fleet, world) => {
      await fleet.lead("n1");
      await world.sleep(delayMs);
      const startMs = world.nowMs;
      await Promise.all(fleet.running.map((cluster) => cluster.close()));
      expect(world.nowMs - startMs).toBeLessThan(3_500);
    }),
  );
});

describe("QUORUM_AT_RISK", () => {
  async function riskOf(fleet: Replicas): Promise<string | undefined> {
    const { warnings } = await fleet.node("n1").health();
    return warnings.find(({ code }) => code === "QUORUM_AT_RISK")?.message;
  }

  it.each(["dead", "paused", "cut off", "stalled"])("lasts while one of three voters is %s", (fault) =>
    withReplicas({ nodes: "123", ...patient }, async (fleet, world) => {
      await fleet.lead("n1");
      expect(await riskOf(fleet)).toBeUndefined();
      if (fault === "dead") fleet.kill("3");
      if (fault === "paused") world.pause("n3", 5_000);
      if (fault === "cut off") world.partition(["n3"]);
      if (fault === "stalled") world.inject({ kind: "hangingDisk", node: "n3", forMs: 5_000 });
      await fleet.write("n1");
      await world.sleep(3_000);
      expect(await riskOf(fleet)).toMatch(/2 of its 3 voters are ready.* replace n3\./);
      if (fault === "dead") await fleet.deploy("3");
      world.heal();
      await world.sleep(6_000);
      expect(await riskOf(fleet)).toBeUndefined();
    }),
  );

  it("lasts while there are fewer voters than the target", () =>
    withReplicas({ nodes: "123", ...patient }, async (fleet) => {
      await fleet.lead("n1");
      await fleet.stop("3", { leave: true });
      expect(await riskOf(fleet)).toMatch(/target is 3 voters, but it has 2/);
      await fleet.node("n1").members.setTargetVoters(2);
      expect(await riskOf(fleet)).toBeUndefined();
    }));

  it("needs two missing voters of five", () =>
    withReplicas({ nodes: "12345", peers: "12345", ...patient }, async (fleet, world) => {
      await fleet.lead("n1");
      fleet.kill("5");
      await world.sleep(3_000);
      expect(await riskOf(fleet)).toBeUndefined();
      fleet.kill("4");
      await world.sleep(3_000);
      expect(await riskOf(fleet)).toMatch(/3 of its 5 voters are ready/);
    }));

  it("does not apply to a node that has always been alone", () =>
    withReplicas({ nodes: "1", peers: "1" }, async (fleet) => expect(await riskOf(fleet)).toBeUndefined()));
});

describe("the warning about a missing leader", () => {
  /** Returns a function that names the nodes that have logged `text` since this call. */
  function followLogs({ stage }: Replicas): (text: string) => string[] {
    const { calls } = vi.spyOn(stage.world.trace, "note").mock;
    return (text) => calls.filter(([, line]) => String(line).includes(text)).map(([node]) => node);
  }

  it("comes from a survivor, from a restarted node and from a new one, and ends with the outage", () =>
    withReplicas({ nodes: "12345", peers: "12345", ...patient }, async (fleet, world) => {
      const nodesThatLogged = followLogs(fleet);
      fleet.kill("2345");
      await fleet.deploy("26", "12345");
      await world.sleep(28_000);
      expect(nodesThatLogged("has had no leader")).toEqual([]);
      await world.sleep(40_000);
      expect(nodesThatLogged("has had no leader").sort()).toEqual(["n1", "n2", "n6"]);
      await fleet.deploy("345", "12345");
      await fleet.reaches("12345+6");
      await world.sleep(11_000);
      expect(nodesThatLogged("NO_LEADER has ended").sort()).toEqual(["n1", "n2", "n6"]);
    }));

  it("does not come from a plain client", () =>
    withReplicas({ nodes: "123456", members: "123+??", ...patient }, async (fleet, world) => {
      const nodesThatLogged = followLogs(fleet);
      await world.sleep(35_000);
      expect(nodesThatLogged("has had no leader")).toEqual([]);
    }));
});
