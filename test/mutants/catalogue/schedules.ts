/** Bugs in schedules, groups and barriers. */
import { type Mutant, unsearched } from "../mutant.ts";

const search = unsearched("the recipe's test runs its own seeds");

export const schedules: readonly Mutant[] = [
  {
    id: "schedule-trusts-clock",
    name: "a new runner continues from its own clock instead of the stored position",
    source: "each occurrence is completed once",
    file: "packages/client/src/recipes/schedule/journal.ts",
    find: "Math.max(cursorMs, Math.min(nowMs, nextMs ?? nowMs) - 1)",
    replace: "Math.min(nowMs, nextMs ?? nowMs) - 1",
    killedBy: "test/sim/recipes/schedule.test.ts",
    search,
  },
  {
    id: "group-keeps-unhealthy",
    name: "a group member keeps its key after its lease has ended",
    source: "a group lists only live and healthy members",
    file: "packages/client/src/recipes/group/group.ts",
    find: "...old.map(([each]) => ({ delete: each })),",
    replace: "...old.map(([each]) => ({ get: each })),",
    killedBy: "test/sim/recipes/group.test.ts",
    search,
  },
  {
    id: "barrier-opens-early",
    name: "a waiter treats the first state of a barrier as a change",
    source: "no waiter passes a barrier that is set",
    file: "packages/client/src/recipes/group/barriers.ts",
    find: "setAt ??= entry?.createRevision;",
    replace: "",
    killedBy: "test/sim/recipes/barriers.test.ts",
    search,
  },
  {
    id: "double-barrier-rounds-overlap",
    name: "a round of a double barrier starts before the previous one has ended",
    source: "one round runs at a time",
    file: "packages/client/src/recipes/group/barriers.ts",
    find: "inside.length > 0 || waiting.length < parties",
    replace: "inside.length + waiting.length < parties",
    killedBy: "test/sim/recipes/barriers.test.ts",
    search,
  },
];
