/** Checks the database under random faults, with real files. Usage: node check.js [RUNS] */
import { checkSafety } from "@quorate/sim/property";
import fc from "fast-check";
import { Database } from "./database.js";

const { runs, acknowledged } = await checkSafety({
  machine: ({ directory }) => new Database(directory),
  state: (database) => database.stock(),
  commands: fc.record({
    kind: fc.constant("change"),
    item: fc.constantFrom("bolt", "nut"),
    by: fc.integer({ min: -5, max: 9 }),
  }),
  invariant: (database) => database.stock().every(({ count }) => count >= 0),
  runs: Number(process.argv[2] ?? 100),
});
console.log(`The invariant held in ${runs} runs with ${acknowledged} commands.`);
