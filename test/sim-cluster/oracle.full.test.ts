/** Feeds the oracle and the linearizability checker one anomaly at a time, to prove that each rule can fail. */
import { type Command, type CommandResult, type Condition, encodeProposal } from "@quorate/protocol";
import type { Entry } from "@quorate/raft";
import { describe, expect, it } from "vitest";
import * as scenarios from "../harness/simulated/scenarios.ts";
import * as sim from "../harness/simulated/simulator.ts";

type Oracle = sim.StoreWorkload["keys"]["oracle"];

interface Fixture {
  readonly oracle: Oracle;
  readonly violations: () => string[];
  /** Reports that a put of `serial` to `key` was applied with `result`. */
  readonly apply: (key: string, serial: number, result: CommandResult, condition?: Condition) => void;
}

function createFixture(): Fixture {
  const simulation = sim.openSimulation({ seed: 1, nodes: 3, layer: "store", profile: sim.healthyProfile });
  const { oracle } = (simulation.workload as sim.StoreWorkload).keys;
  let index = 0;
  return {
    oracle,
    violations: () => simulation.history.violations.map(({ invariant }) => invariant),
    apply(key, serial, result, condition = { kind: "none" }) {
      index += 1;
      const value = new TextEncoder().encode(`${serial}`);
      const command = { kind: "put", key, value, format: "json", condition } as const;
      const data = encodeProposal({ origin: { kind: "anonymous" }, command });
      oracle.applied({ index, term: 1, kind: "command", data } as unknown as Entry, result);
    },
  };
}

function put(revision: number): CommandResult {
  return { kind: "put", revision };
}

/** Two writes to `k`, the first of which was acknowledged. */
function twoWrites(): Fixture {
  const fixture = createFixture();
  fixture.oracle.begins("k", 1);
  fixture.oracle.begins("k", 2);
  fixture.apply("k", 1, put(1));
  fixture.oracle.wrote("c", "k", 1, 1, 0);
  fixture.apply("k", 2, put(2));
  return fixture;
}

const anomalies: readonly [rule: string, invariant: string, inject: (fixture: Fixture) => void][] = [
  ["a write that was never invoked", "exactly once", ({ apply }) => apply("k", 9, put(3))],
  ["a write that takes effect twice", "exactly once", ({ apply }) => apply("k", 2, put(3))],
  [
    "a skipped revision",
    "linearizable reads",
    ({ apply, oracle }) => {
      oracle.begins("k", 3);
      apply("k", 3, put(4));
    },
  ],
  ["a different result for a retry", "exactly once", ({ apply }) => apply("k", 2, put(1))],
  [
    "a write whose condition was false",
    "linearizable reads",
    ({ apply, oracle }) => {
      oracle.begins("k", 3);
      apply("k", 3, put(3), { kind: "revision", revision: 1 });
    },
  ],
  [
    "a conflict whose condition was true",
    "linearizable reads",
    ({ apply }) => apply("k", 3, { kind: "conflict", modRevision: 2 }, { kind: "revision", revision: 2 }),
  ],
  [
    "a conflict that reports the wrong revision",
    "linearizable reads",
    ({ apply }) => apply("k", 3, { kind: "conflict", modRevision: 7 }, { kind: "revision", revision: 5 }),
  ],
  [
    "an acknowledgement with another write's revision",
    "durability",
    ({ oracle }) => oracle.wrote("c", "k", 2, 1, 0),
  ],
  [
    "a write whose revision precedes its invocation",
    "linearizable reads",
    ({ oracle }) => oracle.wrote("c", "k", 2, 2, 2),
  ],
  ["a stale read", "linearizable reads", ({ oracle }) => oracle.read("c", "k", { revision: 2 }, 1, 1)],
  [
    "a key that disappears",
    "linearizable reads",
    ({ oracle }) => oracle.read("c", "k", { revision: 1 }, 0, undefined),
  ],
  [
    "a value that was never written",
    "linearizable reads",
    ({ oracle }) => oracle.read("c", "k", { revision: 0 }, 2, 7),
  ],
  [
    "a read of a future revision",
    "linearizable reads",
    ({ oracle }) => oracle.read("c", "k", { revision: 0 }, 3, undefined),
  ],
  ["another key's value", "linearizable reads", ({ oracle }) => oracle.read("c", "j", { revision: 0 }, 2, 2)],
  [
    "a failed write that took effect",
    "exactly once",
    ({ oracle }) => {
      oracle.writeFailed(2);
      oracle.checkFinalState();
    },
  ],
  ["a stale final value", "durability", ({ oracle }) => oracle.checkFinalState(new Map([["k", 1]]))],
  ["a missing final value", "durability", ({ oracle }) => oracle.checkFinalState(new Map())],
];

describe("the client oracle", () => {
  it("accepts a valid history", () => {
    const { oracle, violations, apply } = twoWrites();
    apply("k", 2, put(2));
    apply("k", 3, { kind: "conflict", modRevision: 2 }, { kind: "revision", revision: 1 });
    oracle.read("c", "k", oracle.floor("k"), 1, 1);
    oracle.read("c", "k", oracle.floor("k"), 2, 2);
    expect(oracle.floor("k")).toEqual({ revision: 2 });
    oracle.checkFinalState(new Map([["k", 2]]));
    expect(violations()).toEqual([]);
  });

  it("rejects a read that is older than another client's earlier read", () => {
    const { oracle, violations } = twoWrites();
    oracle.read("one", "k", oracle.floor("k"), 2, 2);
    oracle.read("another", "k", oracle.floor("k"), 1, 1);
    expect(violations()).toEqual(["linearizable reads"]);
  });

  it.each([
    ["transaction", 3, { kind: "transacted", revision: 3, succeeded: true, results: [] }],
    ["delete", -3, { kind: "deleted", revision: 3, existed: true }],
  ] as const)("detects a failed %s that took effect", (kind, serial, result) => {
    const { oracle, violations } = twoWrites();
    const key = "d/3";
    const op = { kind: "put", key, value: Buffer.from("3"), format: "json" } as const;
    const command: Command =
      kind === "delete"
        ? { kind, key, condition: { kind: "none" } }
        : { kind, compares: [], onSuccess: [op], onFailure: [] };
    const data = encodeProposal({ origin: { kind: "anonymous" }, command });
    oracle.begins(key, serial);
    oracle.applied({ index: 3, term: 1, kind: "command", data } as unknown as Entry, result);
    oracle.writeFailed(serial);
    oracle.checkFinalState();
    expect(violations()).toEqual(["exactly once"]);
  });

  it.each(anomalies)("detects %s", (_rule, invariant, inject) => {
    const fixture = twoWrites();
    inject(fixture);
    expect(fixture.violations()[0]).toBe(invariant);
  });
});

describe("the linearizability check of a run", () => {
  it("accepts the history of a correct cluster", async () => {
    const simulation = await scenarios.healthyCluster({ seed: 4, nodes: 3, layer: "store" });
    await scenarios.operateFor(simulation, 500);
    await sim.runFor(simulation, 1_000);
    expect(simulation.workload.checkHistory?.()).toBeGreaterThan(50);
    expect(simulation.history.violations).toEqual([]);
  });

  it.each([1, 2, 3])("runs for seed %i", async (seed) => {
    const result = await sim.simulate({ seed, nodes: 1, durationMs: 200, profile: "healthy" });
    expect(result.checkedOperations).toBeGreaterThan(0);
  });
});
