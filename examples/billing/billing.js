/** The leader charges each customer once. Without a fence, a leader that was paused can charge one again. */
import { setTimeout as sleep } from "node:timers/promises";
import pg from "pg";
import { connect } from "quorate";
import { sqlFence } from "quorate/fencing/sql";

const fence = sqlFence("postgresql");
const cluster = connect({ env: process.env });
// If the connection is lost, the process exits at its next query, or sooner, and is restarted.
const db = new pg.Client({
  connectionString: process.env.DATABASE_URL,
  connectionTimeoutMillis: 10_000,
  query_timeout: 10_000,
});
await db.connect();

// After a timeout, the connection is useless, so an error must end the process.
await cluster.election("billing").lead(bill, { maxAttempts: 1 });

async function bill(lease) {
  const operation = { resource: "billing", term: lease.term };
  while (!lease.signal.aborted) {
    await (process.env.FENCED === "true"
      ? fence.transaction(db, operation, () => chargeNext(lease))
      : chargeNext(lease));
    await sleep(2_000);
  }
}

async function chargeNext(lease) {
  const { rows } = await db.query(
    "SELECT id FROM customers EXCEPT SELECT customer FROM charges ORDER BY id LIMIT 1",
  );
  lease.check();
  if (rows.length > 0) await db.query("INSERT INTO charges VALUES ($1)", [rows[0].id]);
}
