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
  const { rows } = await database.query("SELECT uuid, event FROM outbox ORDER BY id LIMIT 100");
  for (const { uuid, event } of rows) {
    lease.check();
    await events.send({ id: uuid, event }, { deduplicationId: uuid, signal: lease.signal });
    console.log(`Published event ${uuid} in term ${lease.term}.`);
  }
  if (rows.length === 0) return sleep(200);
  await fence.transaction(database, { resource: "outbox", term: lease.term }, () =>
    database.query("DELETE FROM outbox WHERE uuid = ANY($1)", [rows.map(({ uuid }) => uuid)]),
  );
}

/** Checks first, because even `ADD IF NOT EXISTS` blocks all writers while it waits for the table. */
async function addMissingUuids(database) {
  const { fields } = await database.query("SELECT * FROM outbox LIMIT 0");
  if (fields.some(({ name }) => name === "uuid")) return;
  await database.query("ALTER TABLE outbox ADD uuid uuid NOT NULL UNIQUE DEFAULT gen_random_uuid()");
}

async function relay(lease) {
  // Without these timeouts, a relay whose connection has gone silent would wait for ever, and keep its lease.
  const database = new pg.Client({
    connectionString: process.env.DATABASE_URL,
    connectionTimeoutMillis: 10_000,
    query_timeout: 10_000,
  });
  database.on("error", (error) => console.error(`Lost the database connection: ${error.message}`));
  try {
    await database.connect();
    await database.query(fence.createTable);
    await fence.transaction(database, { resource: "outbox", term: lease.term }, () =>
      addMissingUuids(database),
    );
    while (!lease.signal.aborted) await publishBatch(database, lease);
  } finally {
    // A silent connection never confirms its end.
    void database.end();
  }
}

const onError = (error) => console.error(`The relay failed and will restart: ${error.message}`);
try {
  await cluster.election("outbox-relay", { ttlMs: 4_000 }).lead(relay, { signal: stop.signal, onError });
} catch (error) {
  if (!stop.signal.aborted) throw error;
}
await cluster.close();
