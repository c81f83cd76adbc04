import * as core from "@quorate/raft";
import { describe, expect, it } from "vitest";
import { isNightly } from "../harness/settings.ts";
import { mutants } from "../mutants/catalogue.ts";
import { loadMutated } from "../mutants/loadMutated.ts";
import { deepBounds, type Named, quickBounds } from "./bounds.ts";
import { type Exploration, explore } from "./explore.ts";
import type { Core } from "./localState.ts";

function report(name: string, { states, transitions, isComplete, localStates }: Exploration): void {
  const end = isComplete ? "all" : "the first";
  const found = `${end} ${states} cluster states, ${transitions} transitions, ${localStates} node states`;
  process.stdout.write(`${name}: ${found}\n`);
}

function holds(bound: Named): Exploration {
  const result = explore(core, bound);
  report(bound.name, result);
  expect(result.violation).toBeUndefined();
  for (const mark of bound.probes) expect(result.probes, mark).toContain(mark);
  return result;
}

describe("every reachable state of three nodes is safe", () => {
  it.each(quickBounds)("within $name", { timeout: 120_000 }, (bound) => {
    expect(holds(bound).isComplete).toBe(true);
  });

  if (isNightly) {
    it.each(deepBounds)("within $name", { timeout: 7_200_000 }, (bound) => {
      holds(bound);
    });
  }
});

const injectedBugs: readonly { name: string; within: string; finds: RegExp }[] = [
  { name: "vote-not-persisted", within: "two elections", finds: /^S3|own vote is durable/ },
  { name: "vote-before-sync", within: "two elections", finds: /^S3/ },
  { name: "step-down-clears-vote", within: "two elections", finds: /^S2/ },
  { name: "commit-old-term", within: "two elections", finds: /^S8/ },
  {
    name: "ack-before-sync",
    within: "one election, a proposal, a crash, a slow write",
    finds: /^S3: an ack/,
  },
  {
    name: "append-always-truncates",
    within: "one election, a proposal, a message duplicated and one overtaken",
    finds: /^S[689]/,
  },
];

describe("the explorer finds an injected bug", () => {
  it.each(injectedBugs)("$name", { timeout: 120_000 }, async ({ name, within, finds }) => {
    const mutant = mutants.find((one) => one.id === name)!;
    const loaded = await loadMutated(mutant);
    try {
      const mutated = (await loaded.load("packages/raft/src/core/index.ts")) as Core;
      const bound = quickBounds.find((one) => one.name === within)!;
      const { violation } = explore(mutated, bound);
      expect(loaded.wasApplied).toBe(true);
      expect(violation?.description).toMatch(finds);
      expect(violation?.trace.length).toBeGreaterThan(0);
    } finally {
      await loaded.close();
    }
  });
});
