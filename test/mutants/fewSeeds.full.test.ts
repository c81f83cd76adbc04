import { describe, expect, it } from "vitest";
import { isNightly } from "../harness/isNightly.ts";
import { mutants } from "./catalogue.ts";
import { searchSeeds } from "./search.ts";

const chosen = [
  "vote-not-persisted",
  "vote-before-sync",
  "commit-old-term",
  "ack-before-sync",
  "append-always-truncates",
].slice(0, isNightly ? undefined : 1);

describe("the raft layer detects a mutant within 60 seeds", () => {
  it.each(chosen)("%s", { timeout: 120_000 }, async (id) => {
    const mutant = mutants.find((one) => one.id === id);
    if (mutant?.search.kind !== "seeds") throw new Error(`there is no mutant "${id}" that is searched`);
    const search = { ...mutant.search, nodes: 5, layer: "raft", durationMs: 2_000 } as const;
    const { schedule } = await searchSeeds({ ...mutant, search }, 60);
    expect(schedule, "none of 60 seeds kills the mutant").toBeDefined();
  });
});
