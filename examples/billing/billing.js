/** The leader charges each customer once. Without a fence, a leader that was paused can charge one again. */
import { setTimeout as sleep } from "node:timers/promises";
import { sqlFence } from "quorate/fencing/sql";

export const fence = sqlFence("postgresql");
export const customers = 5;

export function runBilling(cluster, db, { isFenced }) {
  return cluster.election("billing").lead(async (lease) => {
    const operation = { resource: "billing", term: lease.term };
    while (!lease.signal.aborted) {
      await (isFenced
        ? fence.transaction(db, operation, () => chargeNext(db, lease))
        : chargeNext(db, lease));
      await sleep(2_000);
    }
  });
}

async function chargeNext(db, lease) {
  const { rows } = await db.query("SELECT max(customer) FROM charges");
  const customer = (rows[0].max ?? 0) + 1;
  lease.check();
  if (customer <= customers) await db.query("INSERT INTO charges VALUES ($1)", [customer]);
}
