/** Runs one mutant for each guarantee in the README. `pnpm mutants` runs all mutants. */
import { readFileSync } from "node:fs";
import { beforeAll, describe, expect, it } from "vitest";
import { mutants } from "./catalogue.ts";
import { runKillingTests, survivalReason, type TestOutcome } from "./killingTests.ts";
import { root } from "./sources.ts";

const mutantByGuarantee = {
  "Durable writes": "ack-before-sync",
  "Linearizable reads": "read-without-quorum",
  "Exactly-once writes": "no-deduplication",
  "Call order": "batches-retry-alone",
  "Ordered revisions": "revision-reused",
  "Complete watches": "watch-skips-revision",
  "Exclusive leases": "deadline-from-response",
  "Takeover after a crash": "witness-never-reports",
  "No split brain": "half-is-quorum",
  "One cluster": "cluster-forgotten",
  "Corruption detection": "no-entry-checksum",
};

it("every guarantee in the README has a mutant", () => {
  const section = /^## Guarantees\n(.*?)^## /ms.exec(readFileSync(`${root}/README.md`, "utf8"))?.[1] ?? "";
  const guarantees = [...section.matchAll(/^- \**([^.*\n]+)/gm)].map(([, name]) => name);
  expect(Object.keys(mutantByGuarantee)).toEqual(guarantees);
});

describe("a test kills the mutant of a guarantee", () => {
  let outcomes: readonly TestOutcome[] = [];
  beforeAll(async () => {
    const ids = Object.values(mutantByGuarantee);
    outcomes = await runKillingTests(mutants.filter(({ id }) => ids.includes(id)));
  }, 660_000);

  it.each(Object.entries(mutantByGuarantee))("%s: %s", (_guarantee, id) => {
    const outcome = outcomes.find(({ mutant }) => mutant.id === id);
    expect(outcome === undefined ? "no mutant has this id" : survivalReason(outcome)).toBeUndefined();
  });
});
