/** Searches for faults that make the billing charge a customer twice. It finds some, unless you pass --fenced. */
import { parseArgs } from "node:util";
import { postgres } from "@quorate/sim";
import { checkService } from "@quorate/sim/property";
import { sqlFence } from "quorate/fencing/sql";

const { values } = parseArgs({
  options: { fenced: { type: "boolean", default: false }, runs: { type: "string", default: "100" } },
});

const customers = 5;
const db = postgres();

const { runs, faults } = await checkService({
  entry: new URL("billing.js", import.meta.url),
  env: { DATABASE_URL: "postgres://db/billing", FENCED: String(values.fenced) },
  hosts: { db },
  runs: Number(values.runs),
  setup: () =>
    db.query(`
      CREATE TABLE customers AS SELECT generate_series(1, ${customers}) AS id;
      CREATE TABLE charges (customer int);
      ${sqlFence("postgresql").createTable}`),
  eventually: {
    "each customer is charged once": async () => {
      const { rowCount } = await db.query("SELECT 1 FROM charges GROUP BY customer HAVING count(*) = 1");
      return rowCount === customers;
    },
  },
});
console.log(`Each customer was charged once in ${runs} runs with ${faults} faults.`);
