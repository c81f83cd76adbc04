/**
 * Repeatedly kills, pauses or stops the leader under a steady write load. No write may fail or be lost.
 *
 * A gap is the time between two acknowledged writes at the clients, so it includes leader discovery and the
 * write interval. With 0.1 ms syncs and two cores, it is about 20 ms after a kill and 15 ms after a graceful
 * stop. The bounds allow for slower hardware and scale with the system load.
 */
import { describe, expect, it } from "vitest";
import { busyness } from "./harness/busyness.ts";
import { longestGapMs, median, tally } from "./harness/history.ts";
import { Load } from "./harness/load.ts";
import type { NodeProcess } from "./harness/nodeProcess.ts";
import { RealCluster } from "./harness/realCluster.ts";
import { expectDurable } from "./harness/verification.ts";
import { pause } from "./harness/waiting.ts";

interface LeaderFault {
  go(leader: NodeProcess): Promise<void>;
  /** Brings the node back. Wait for `healthy` afterwards. */
  comeBack(leader: NodeProcess): Promise<void>;
}

const killed: LeaderFault = {
  go: (leader) => leader.kill(),
  async comeBack(leader) {
    leader.start();
  },
};

const stopped: LeaderFault = {
  async go(leader) {
    leader.signal("SIGSTOP");
  },
  async comeBack(leader) {
    leader.signal("SIGCONT");
  },
};

const asked: LeaderFault = {
  async go(leader) {
    leader.signal("SIGTERM");
  },
  async comeBack(leader) {
    expect((await leader.ended()).code).toBe(0);
    leader.start();
  },
};

/** One write every 4 ms. Every gap includes this interval. */
const perSecond = 250;

/** Returns the longest gap of each failover, and checks that no write failed. */
async function gapsUnder(way: LeaderFault, size: 3 | 5, times: number): Promise<readonly number[]> {
  await using cluster = await RealCluster.start({ size });
  const clients = await Promise.all([cluster.client(), cluster.client()]);
  const load = new Load({ clients, prefix: "load/", perSecond });
  await load.progress(100);
  const spans: { fromMs: number; toMs: number }[] = [];
  for (let time = 0; time < times; time += 1) {
    const leader = await cluster.leader();
    const fromMs = performance.now();
    await way.go(leader);
    await load.progress(100);
    spans.push({ fromMs, toMs: performance.now() });
    await way.comeBack(leader);
    await cluster.healthy(60_000);
    await load.progress(100);
  }
  const records = await load.stop();
  await expectDurable(cluster, records, "load/");
  expect(tally(records)).toMatchObject({ failed: 0, unknown: 0 });
  return spans.map(({ fromMs, toMs }) => longestGapMs(records, fromMs, toMs));
}

function expectWithin(
  what: string,
  gaps: readonly number[],
  bounds: { readonly medianMs: number; readonly maxMs: number },
): void {
  const stretch = busyness();
  const sorted = [...gaps].sort((one, other) => one - other).map(Math.round);
  console.log(
    `${what}: median ${Math.round(median(gaps))} ms of ${sorted.join(", ")}; busy ${stretch.toFixed(1)}`,
  );
  expect(median(gaps)).toBeLessThanOrEqual(bounds.medianMs * stretch);
  expect(Math.max(...gaps)).toBeLessThanOrEqual(bounds.maxMs * stretch);
}

describe("a leader that is killed", () => {
  it("is replaced within tens of milliseconds (3 nodes, 20 kills)", async () => {
    expectWithin("3 nodes, killed", await gapsUnder(killed, 3, 20), { medianMs: 80, maxMs: 300 });
  });

  it("is replaced without losing an acknowledged write (5 nodes)", async () => {
    expectWithin("5 nodes, killed", await gapsUnder(killed, 5, 6), { medianMs: 200, maxMs: 600 });
  });
});

describe("a leader that is paused", () => {
  it("is replaced after an election timeout, and its clients move to the new leader", async () => {
    expectWithin("3 nodes, stopped", await gapsUnder(stopped, 3, 10), { medianMs: 350, maxMs: 1_000 });
  });
});

describe("a leader that receives SIGTERM", () => {
  it("transfers leadership first, so no write fails", async () => {
    // The gap includes two syncs: the votes and the new leader's first entries.
    expectWithin("3 nodes, asked to stop", await gapsUnder(asked, 3, 10), { medianMs: 60, maxMs: 200 });
  });
});

describe("a full load without a fault", () => {
  it("causes no leader change", async () => {
    await using cluster = await RealCluster.start({ size: 3 });
    const clients = await Promise.all([cluster.client(), cluster.client()]);
    const before = await cluster.agree(["a", "b", "c"]);
    const load = new Load({ clients, prefix: "full/", perSecond: 100_000, maxInFlight: 128 });
    await pause(15_000);
    const records = await load.stop();
    const after = await cluster.agree(["a", "b", "c"]);
    console.log(`full load: ${JSON.stringify(tally(records))}`);
    expect(after.map((view) => view.term)).toEqual(before.map((view) => view.term));
    expect(tally(records)).toMatchObject({ failed: 0, unknown: 0 });
    await expectDurable(cluster, records, "full/");
  });
});
