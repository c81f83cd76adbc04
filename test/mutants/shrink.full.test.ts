import { readSchedule, writeSchedule } from "@quorate/sim";
import { describe, expect, it } from "vitest";
import { sizeOf } from "../../packages/sim-cluster/src/schedule/schedule.ts";
import { isNightly } from "../harness/settings.ts";
import { mutants } from "./catalogue.ts";
import { shrink } from "./shrink.ts";

/** Two bugs in voting, two in acknowledgement and commit, and one in the log. */
const chosen = [
  "vote-not-persisted",
  "ack-before-sync",
  "vote-before-sync",
  "commit-unverified",
  "append-always-truncates",
].slice(0, isNightly ? undefined : 1);

describe("the schedule that kills a mutant shrinks to at most 15 events", () => {
  it.each(mutants.filter(({ id }) => chosen.includes(id)))("$name", { timeout: 240_000 }, async (mutant) => {
    const shrunk = await shrink(mutant);
    if (shrunk === undefined || mutant.search.kind !== "seeds") expect.fail("no seed kills the mutant");
    expect(mutant.search.as).toContain(shrunk.violation.invariant);
    expect(sizeOf(shrunk.schedule)).toBeLessThanOrEqual(15);
    expect(readSchedule(writeSchedule(shrunk.schedule))).toEqual(shrunk.schedule);
  });
});
