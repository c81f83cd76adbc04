/** Publishes the rows of an outbox table to a queue. Start any number of copies; one is active at a time. */
import { setTimeout as sleep } from "node:timers/promises";
import pg from "pg";
import { connect } from "quorate";
import { sqlFence } from "quorate/fencing/sql";

const cluster = connect({ env: { QUORATE_ENDPOINTS: "127.0.0.1:7101", ...process.env } });
const events = cluster.queue("order-events");
const fence = sqlFence("postgresql");
const stop = new AbortController();
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => stop.abort());

async function publishBatch(database, lease) {
  // Do not resume from the highest published id: a row with a lower id can commit later.
  const { rows } = await database.query("SELECT id, event FROM outbox ORDER BY id LIMIT 100");
  for (const { id, event } of rows) {
    lease.check();
    await events.send({ id, event }, { deduplicationId: id, signal: lease.signal });
    console.log(`Published event ${id} in term ${lease.term}.`);
  }
  if (rows.length === 0) return sleep(200);
  await fence.transaction(database, { resource: "outbox", term: lease.term }, () =>
    database.query("DELETE FROM outbox WHERE id = ANY($1)", [rows.map(({ id }) => id)]),
  );
}

async function relay(lease) {
  const database = new pg.Client(process.env.DATABASE_URL);
  database.on("error", (error) => console.error(`Lost the database connection: ${error.message}`));
  try {
    await database.connect();
    await database.query(fence.createTable);
    await fence.transaction(database, { resource: "outbox", term: lease.term });
    while (!lease.signal.aborted) await publishBatch(database, lease);
  } finally {
    await database.end();
  }
}

const onError = (error) => console.error(`The relay failed and will restart: ${error.message}`);
try {
  await cluster.election("outbox-relay", { ttlMs: 4_000 }).lead(relay, { signal: stop.signal, onError });
} catch (error) {
  if (!stop.signal.aborted) throw error;
}
await cluster.close();
