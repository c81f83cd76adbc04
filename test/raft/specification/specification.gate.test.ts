import { asTerm } from "@quorate/raft";
import { describe, expect, it } from "vitest";
import { itWithSeeds } from "../../harness/seeds.ts";
import { fullTag } from "../../harness/settings.ts";
import { mutants } from "../../mutants/catalogue.ts";
import { loadMutated } from "../../mutants/loadMutated.ts";
import { idOf } from "../core/harness/cluster.ts";
import type { AbstractNode } from "./abstractState.ts";
import { actions, type Context } from "./actions.ts";
import { runShadowed } from "./randomRun.ts";
import { explain } from "./shadow.ts";

const seeds = 60;
const steps = 600;

describe("the core refines the specification", () => {
  const seen = new Set<string>();

  itWithSeeds(
    "each step is at most three actions",
    { count: seeds, inGate: seeds, sizes: [steps] },
    (seed, length) => {
      for (const name of runShadowed(seed, length).keys()) seen.add(name);
    },
  );

  it("every action occurs", () => {
    expect([...seen].sort()).toEqual([...Object.keys(actions), "Restart", "Stutter"].sort());
  });
});

const follower: AbstractNode = {
  term: asTerm(2),
  role: "follower",
  votedFor: idOf("b"),
  log: ["1:noop:", "2:noop:"],
  commitIndex: 1,
  votes: [],
  matches: {},
  durable: 2,
};
const nobody: Context = {
  self: idOf("a"),
  voters: ["a", "b", "c"].map(idOf),
  from: undefined,
  message: undefined,
  leaderLog: [],
};

describe("the specification rejects", () => {
  const illegal: readonly [string, AbstractNode][] = [
    ["a decreasing term", { ...follower, term: asTerm(1) }],
    ["a vote that changes in its term", { ...follower, votedFor: idOf("c") }],
    ["an entry that vanishes", { ...follower, log: ["1:noop:"] }],
    ["a commit without a message", { ...follower, commitIndex: 2 }],
    ["a leader without an election", { ...follower, role: "leader" }],
  ];
  it.each(illegal)("%s", (_, after) => {
    expect(explain(follower, after, nobody, 3)).toBeUndefined();
  });

  it("no stuttering step", () => {
    expect(explain(follower, { ...follower, durable: 1 }, nobody, 3)).toEqual([]);
  });
});

describe("the refinement check detects a mutant", () => {
  const found = ["commit-old-term", "ack-before-sync", "append-always-truncates"];
  it.each(found)("%s", { tags: [fullTag] }, async (name) => {
    const loaded = await loadMutated(mutants.find((mutant) => mutant.id === name));
    try {
      const mutated = (await loaded.load("test/raft/specification/randomRun.ts")) as {
        runShadowed: typeof runShadowed;
      };
      const search = (): void => {
        for (let seed = 1; seed <= 10 * seeds; seed += 1) mutated.runShadowed(seed, steps);
      };
      expect(search).toThrow(/^(No 3 actions|a match is)/);
    } finally {
      await loaded.close();
    }
  });
});
