/**
 * Repeatedly kills, pauses or stops the leader under a steady write load. No write may fail or be lost.
 * `pnpm bench failover` checks the latency of a failover, and that a full load causes no election.
 */
import { expect, it } from "vitest";
import { tally } from "../../harness/real/history.ts";
import { Load } from "../../harness/real/load.ts";
import type { NodeProcess } from "../../harness/real/nodeProcess.ts";
import { RealCluster } from "../../harness/real/realCluster.ts";
import { expectDurable } from "../../harness/real/verification.ts";
import { isNightly } from "../../harness/settings.ts";

interface LeaderFault {
  inject(leader: NodeProcess): Promise<void>;
  /** Brings the node back. Wait for `healthy` afterwards. */
  heal(leader: NodeProcess): Promise<void>;
}

const killed: LeaderFault = {
  inject: (leader) => leader.kill(),
  async heal(leader) {
    leader.start();
  },
};

const paused: LeaderFault = {
  async inject(leader) {
    leader.signal("SIGSTOP");
  },
  async heal(leader) {
    leader.signal("SIGCONT");
  },
};

const terminated: LeaderFault = {
  async inject(leader) {
    leader.signal("SIGTERM");
  },
  async heal(leader) {
    expect((await leader.ended()).code).toBe(0);
    leader.start();
  },
};

it.each([
  ["is killed", 3, isNightly ? 10 : 3, killed],
  ["is killed", 5, isNightly ? 3 : 2, killed],
  ["is paused", 3, isNightly ? 5 : 2, paused],
  ["receives SIGTERM", 3, isNightly ? 5 : 2, terminated],
] as const)(
  "no write fails or is lost if the leader %s (%i nodes, %i times)",
  async (_, size, times, fault) => {
    await using cluster = await RealCluster.start({ size });
    const clients = await Promise.all([cluster.client(), cluster.client()]);
    const load = new Load({ clients, prefix: "load/", perSecond: 250, requestTimeoutMs: 60_000 });
    await load.progress(100);
    for (let time = 0; time < times; time += 1) {
      const leader = await cluster.leader();
      await fault.inject(leader);
      await load.progress(100);
      await fault.heal(leader);
      await cluster.healthy(60_000);
      await load.progress(100);
    }
    const records = await load.stop();
    await expectDurable(cluster, records, "load/");
    expect(tally(records)).toMatchObject({ failed: 0, unknown: 0 });
  },
);

it("no write fails or is lost under a full load", async () => {
  await using cluster = await RealCluster.start({ size: 3 });
  const clients = await Promise.all([cluster.client(), cluster.client()]);
  const load = new Load({
    clients,
    prefix: "full/",
    perSecond: 100_000,
    maxInFlight: 128,
    requestTimeoutMs: 60_000,
  });
  await load.progress(10_000, 120_000);
  const records = await load.stop();
  expect(tally(records)).toMatchObject({ failed: 0, unknown: 0 });
  await expectDurable(cluster, records, "full/");
});
