import {
  asIndex,
  asTerm,
  configurationAt,
  encodeConfiguration,
  type LogState,
  newestConfiguration,
  termAt,
} from "@quorate/raft";
import fc from "fast-check";
import { describe, expect, it } from "vitest";
import {
  type Cluster,
  configurationFor,
  createCluster,
  entriesOf,
  nodeOf,
  receive,
  turn,
} from "./harness/cluster.ts";
import { append } from "./harness/messages.ts";
import { takeSnapshot } from "./harness/snapshots.ts";

const names = ["a", "b", "c"];

/** Makes `a` a follower that has committed all these entries. */
function holding(terms: readonly number[]): Cluster {
  const cluster = createCluster({ nodes: names, disks: { a: { entries: entriesOf(terms) } } });
  receive(cluster, "a", "b", append(9, [terms.length, terms.at(-1) ?? 0], [], { commit: terms.length }));
  return cluster;
}

function termsFrom(log: LogState): (number | undefined)[] {
  return Array.from({ length: log.lastIndex + 2 }, (_, index) => termAt(log, asIndex(index)));
}

describe("a compacted log", () => {
  it("knows exactly the terms from its last included entry onwards", () => {
    const rising = fc
      .array(fc.nat(2), { minLength: 1, maxLength: 20 })
      .map((steps) =>
        steps.map((_, at) => 1 + (steps.slice(0, at + 1).reduce((sum, step) => sum + step, 0) % 9)),
      );
    fc.assert(
      fc.property(rising, fc.array(fc.nat(20), { maxLength: 4 }), (unsorted, cuts) => {
        const terms = unsorted.toSorted((one, other) => one - other);
        const cluster = holding(terms);
        const { log } = nodeOf(cluster, "a").state;
        for (const cut of cuts.map((at) => Math.min(at, terms.length)).toSorted((x, y) => x - y)) {
          if (cut === 0 || cut < log.lastIncluded.index) continue;
          takeSnapshot(cluster, "a", { index: cut });
          const expected = [0, ...terms, undefined].map((term, index) => (index < cut ? undefined : term));
          expect(termsFrom(log)).toEqual(expected);
        }
      }),
    );
  });

  it("gives a snapshot the configuration at its index, not a newer uncommitted one (canonical/raft#250)", () => {
    const cluster = holding([1, 1, 1]);
    const { log } = nodeOf(cluster, "a").state;
    const data = encodeConfiguration(configurationFor(["a", "b", "d"]));
    const change = { term: asTerm(9), index: asIndex(4), kind: "configuration" as const, data };
    receive(cluster, "a", "b", append(9, [3, 1], [change], { commit: 3 }));
    expect(newestConfiguration(log).index).toBe(4);
    expect(configurationAt(log, asIndex(3)).index).toBe(0);
    takeSnapshot(cluster, "a", { index: 3 });
    expect(log.configurations.map(({ index }) => index)).toEqual([0, 4]);
    receive(cluster, "a", "c", append(10, [3, 1], [{ ...change, kind: "noop", term: asTerm(10) }]));
    expect(
      log.configurations.map(({ index }) => index),
      "truncated with its entry",
    ).toEqual([0]);
  });

  it("ignores a snapshot that is older than its last included entry", () => {
    const cluster = holding([1, 1, 1, 1]);
    const { state } = nodeOf(cluster, "a");
    takeSnapshot(cluster, "a", { index: 3 });
    const newest = state.snapshots.newest;
    const older = { ...newest!, lastIncluded: { index: asIndex(2), term: asTerm(1) } };
    turn(cluster, "a", { kind: "snapshotTaken", header: older, compactableTo: asIndex(2) });
    expect(state.snapshots.newest).toBe(newest);
    expect(state.log.lastIncluded.index).toBe(3);
  });
});
