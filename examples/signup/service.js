/**
 * Stores a user in PostgreSQL, and sends a welcome mail through BullMQ. The two servers share no transaction, so a
 * fault between the commit and `add` loses the job. With OUTBOX=true, the commit also records that the job is due.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { Queue, Worker } from "bullmq";
import Fastify from "fastify";
import pg from "pg";

const { DATABASE_URL, MAIL_URL, OUTBOX, PORT, REDIS_URL } = process.env;
const app = Fastify({ logger: true });
const logError = (error) => app.log.error(error);

// Without these timeouts, a call on a connection that has gone silent would never return.
const pool = new pg.Pool({
  connectionString: DATABASE_URL,
  query_timeout: 10_000,
  connectionTimeoutMillis: 10_000,
});
const connection = { url: REDIS_URL, socketTimeout: 20_000 };
pool.on("error", logError);

const queue = new Queue("welcome", { connection }).on("error", logError);
const worker = new Worker("welcome", sendMail, { connection, maxStalledCount: 10 }).on("error", logError);
const stopping = new AbortController();
const relaying = OUTBOX === "true" && relay(stopping.signal);

app.put("/users/:id", async ({ params: { id } }) => {
  if (OUTBOX === "true") {
    await pool.query(
      `WITH added AS (INSERT INTO users VALUES ($1) ON CONFLICT DO NOTHING RETURNING id)
       INSERT INTO outbox SELECT id FROM added`,
      [id],
    );
  } else {
    const { rowCount } = await pool.query("INSERT INTO users VALUES ($1) ON CONFLICT DO NOTHING", [id]);
    if (rowCount === 1) await addJob(id);
  }
  return "signed up";
});
await app.listen({ host: "0.0.0.0", port: Number(PORT) });

process.once("SIGTERM", async () => {
  stopping.abort();
  await Promise.all([app.close(), worker.close(), relaying]);
  await Promise.all([queue.close(), pool.end()]);
});

/** BullMQ ignores a job whose id it still has, so adding one again is harmless. */
function addJob(id) {
  const options = { jobId: `user-${id}`, attempts: 20, backoff: 2_000, removeOnComplete: { age: 3_600 } };
  return queue.add("mail", { id }, options);
}

/** A job can run twice, so the mail service gets a key by which it drops the second request. */
async function sendMail({ id, data }) {
  const request = { method: "POST", body: data.id, headers: { "idempotency-key": id } };
  const response = await fetch(MAIL_URL, { ...request, signal: AbortSignal.timeout(10_000) });
  if (!response.ok) throw new Error(`The mail service answered with ${response.status}.`);
}

/** Deletes a row only after its job is in Redis. */
async function relay(signal) {
  while (!signal.aborted) {
    try {
      const { rows } = await pool.query("SELECT id FROM outbox ORDER BY id LIMIT 100");
      for (const { id } of rows) {
        await addJob(id);
        await pool.query("DELETE FROM outbox WHERE id = $1", [id]);
      }
    } catch (error) {
      logError(error);
    }
    await sleep(1_000);
  }
}
