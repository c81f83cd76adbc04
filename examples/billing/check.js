/** Searches for faults that make the billing charge a customer twice. It finds some, unless you pass --fenced. */
import { parseArgs } from "node:util";
import { PGlite } from "@electric-sql/pglite";
import { checkService } from "@quorate/sim/property";
import { customers, fence, runBilling } from "./billing.js";

const { values } = parseArgs({
  options: { fenced: { type: "boolean" }, runs: { type: "string", default: "100" } },
});

// Starting PGlite takes seconds, so all runs share one database.
const db = await PGlite.create();
await db.exec(`CREATE TABLE charges (customer int); ${fence.createTable}`);

try {
  const { runs, faults } = await checkService({
    runs: Number(values.runs),
    setup: () => db.exec("TRUNCATE charges, quorate_fence"),
    replica: ({ cluster, remote }) => runBilling(cluster, remote(db), { isFenced: values.fenced }),
    eventually: {
      "each customer is charged once": async () => {
        const { rows } = await db.query("SELECT 1 FROM charges GROUP BY customer HAVING count(*) = 1");
        return rows.length === customers;
      },
    },
  });
  console.log(`Each customer was charged once in ${runs} runs with ${faults} faults.`);
} finally {
  await db.close();
}
