/**
 * Ages a cluster by ten years. In each round, the application uses every recipe under new names, and then all clocks
 * jump by two weeks. No node or replica restarts. Nothing may be larger after year ten than after year five.
 */
import { maxIdleLeases } from "@quorate/protocol";
import { expect, it } from "vitest";
import { AgedCluster, type Deployment, type Measurement, scaled } from "./agedCluster.ts";
import { measureCollections } from "./collections.ts";
import { dayMs } from "./workload.ts";

/** An even number, because the replicas swap their parts in each round. */
const roundsInFiveYears = 132;

/** These collections fill up and are then cut back, so they are compared with their limit in one node. */
const cycling: readonly (readonly [holder: RegExp, maxSize: number])[] = [
  [/^(CoreDriver\.state\.log\.tail|ChainedLog\.#recordEnds)$/, 1.2 * scaled.snapshotEntries],
  [/^CoreDriver\.state\.log\.evictedBytes$/, 65_536],
  [/^Tail\.#(terms|chains)$/, 16_384],
  // Each of the 16,384 records is an entry and an object.
  [/^RecentLeaseChanges\.#records$/, 2 * 16_384],
];

/** A leak of one entry in each round exceeds the fixed part. The relative part allows for the shape of a tree. */
function isLevel(before: number, after: number): boolean {
  return after <= 1.01 * before + 60;
}

function grownCollections(five: Measurement, ten: Measurement, nodes: number): string[] {
  return [...ten.collections].flatMap(([holder, { size, path }]) => {
    const before = five.collections.get(holder)?.size ?? 0;
    const maxSize = cycling.find(([pattern]) => pattern.test(holder))?.[1];
    const isBounded = maxSize === undefined ? isLevel(before, size) : size <= nodes * maxSize;
    return isBounded ? [] : [`${holder} grew from ${before} to ${size}. Its path is ${path}`];
  });
}

async function expectLevel(deployment: Deployment): Promise<Measurement> {
  const cluster = new AgedCluster(deployment);
  await cluster.start();
  await cluster.age(roundsInFiveYears);
  const five = await cluster.measure();
  await cluster.age(roundsInFiveYears);
  const ten = await cluster.measure();

  expect.soft(ten.storeBytes, "the bytes of the store").toBeLessThan(1.02 * five.storeBytes);
  expect.soft(ten.series.length, "the number of series").toBeLessThan(1.02 * five.series.length);
  // A limit on the number of series would hide these.
  const stale = ten.series.filter((series) => Number(/round(\d+)/.exec(series)?.[1]) < cluster.round - 2);
  expect.soft(stale.slice(0, 5), "series of names that are no longer used").toEqual([]);
  expect.soft(grownCollections(five, ten, deployment.nodes)).toEqual([]);

  expect(five.leaseNames, "the idle lease names are at their limit").toBeGreaterThan(maxIdleLeases);
  for (const work of ["daily", "monthly", "failing", "later message", "dead message", "event", "change"]) {
    expect(ten.counts[work], `"${work}" still runs`).toBeGreaterThan(1.9 * five.counts[work]!);
  }
  return ten;
}

it("stays level from year five to year ten, with a new leader and a lost session in each round", async () => {
  const ten = await expectLevel({ nodes: 3, sessionTtlMs: 15_000, jumpsPerRound: 1, hasFaults: true });
  expect(Math.min(ten.raftTerm, ten.counts["lost session"]!)).toBeGreaterThanOrEqual(2 * roundsInFiveYears);
});

// The faults would hide what a session, a lease or a Raft term collects while it lasts.
it("stays level from year five to year ten, with one leader and no lost session or lease", async () => {
  const ten = await expectLevel({ nodes: 1, sessionTtlMs: dayMs, jumpsPerRound: 28, hasFaults: false });
  expect([ten.raftTerm, ten.counts.leader, ten.counts["lost session"]]).toEqual([1, 1, undefined]);
});

it("measures private fields, the variables of closures and the reactions of a promise", async () => {
  const remembering = (seen: number[]) => (value: number) => seen.push(value);
  class Leaky {
    readonly #numbers = new Set<number>();
    readonly #pending = new Promise(() => {});
    readonly #remember = remembering([]);

    add(value: number): void {
      this.#numbers.add(value);
      this.#remember(value);
      void this.#pending.then(() => {});
    }
  }
  const leaky = new Leaky();
  for (let value = 0; value < 100; value += 1) leaky.add(value);
  const collections = await measureCollections([[leaky]], [], (file) => file.includes("tenYears"));
  const large = [...collections].filter(([, { size }]) => size >= 100).map(([holder]) => holder);
  const leaks = ["Leaky.#numbers", "Leaky.#pending", "(ageing/tenYears.nightly.test.ts).seen"];
  expect(large).toEqual(expect.arrayContaining(leaks));
});
