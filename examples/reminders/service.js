/**
 * One replica of a reminder service. Each user has a schedule, and any number of one-off reminders that can be moved.
 * QUORATE_* variables configure the embedded node.
 */
import { setTimeout as sleep } from "node:timers/promises";
import Fastify from "fastify";
import { join } from "quorate";

const app = Fastify({ logger: { level: process.env.LOG_LEVEL ?? "warn" } });
const cluster = await join({ env: process.env, logger: app.log });
const stopping = new AbortController();
await cluster.node.waitUntilReady();

const reminders = cluster.queue("reminders");
// A reminder is sent at least once. Give its id to the mail provider as an idempotency key.
reminders.process(({ id, body }) => console.log(JSON.stringify({ id, ...body })), { concurrency: 10 });

// The store has each user's settings. Every replica follows them, so that any replica can run any schedule.
const settings = await cluster.kv.cache("schedules/");
const schedules = new Map();
settings.onChange((changes) => {
  for (const { key } of changes) follow(key);
});
for (const [name] of settings) follow(name);

/** One user's invalid settings must not keep the service from starting. */
function follow(name) {
  applySettings(name).catch((error) => app.log.error(error, `Cannot apply ${name}.`));
}

async function applySettings(name) {
  const setting = settings.getValue(name);
  void schedules.get(name)?.close();
  schedules.delete(name);
  if (setting === undefined) {
    try {
      await cluster.schedule(name).remove();
    } catch (error) {
      app.log.warn(error, `Cannot remove ${name} yet.`);
      await followLater(name);
    }
    return;
  }
  const { user, text, cron, timeZone } = setting;
  const remind = (run) =>
    reminders.send({ user, text, at: new Date(run.scheduledMs).toISOString() }, { deduplicationId: run.id });
  const schedule = cluster.schedule(name, cron, remind, { timeZone, maxAttempts: 20 });
  schedules.set(name, schedule);
  // A replica that lags behind can remove a schedule that the user has just created again.
  void schedule.closed.then(() => schedules.get(name) === schedule && followLater(name));
}

async function followLater(name) {
  await sleep(1_000, undefined, { ref: false });
  if (!stopping.signal.aborted) follow(name);
}

app.put("/users/:user/schedule", async ({ params: { user }, body }) => {
  const name = `schedules/${user}`;
  const { text, cron, timeZone = "UTC" } = body ?? {};
  // With an aborted signal, this call only checks its arguments.
  cluster.schedule(name, cron, () => {}, { timeZone, signal: AbortSignal.abort() });
  const { revision } = await cluster.kv.put(name, { user, text, cron, timeZone });
  await settings.waitFor(revision);
  return { nextMs: (await cluster.schedule(name).info())?.nextMs };
});
app.delete("/users/:user/schedule", async ({ params: { user } }) => {
  const deleted = await cluster.kv.delete(`schedules/${user}`);
  await cluster.schedule(`schedules/${user}`).remove();
  return { deleted };
});

const idOf = ({ user, id }) => ({ deduplicationId: JSON.stringify([user, id]) });
app.put("/users/:user/reminders/:id", ({ params, body }) => {
  const at = new Date(body?.at);
  return reminders.send(
    { user: params.user, text: body?.text, at: at.toJSON() },
    { ...idOf(params), atMs: at.getTime(), replace: true },
  );
});
app.get("/users/:user/reminders/:id", async ({ params }, reply) => {
  const message = await reminders.get(idOf(params));
  return message?.body ?? reply.code(404).send();
});
app.delete("/users/:user/reminders/:id", async ({ params }) => ({
  deleted: await reminders.cancel(idOf(params)),
}));

app.get("/ready", (_request, reply) => {
  const { isReady } = cluster.node;
  return reply.code(isReady ? 200 : 503).send({ isReady });
});
app.setErrorHandler((error, _request, reply) => {
  if (error.retryable) reply.code(503);
  if (error.code === "INVALID_ARGUMENT" || error.code === "TOO_LARGE") reply.code(400);
  return reply.send(error);
});
// Otherwise, a connection that is busy at shutdown delays `app.close()` until its keep-alive timeout.
app.addHook("onSend", async (_request, reply) => {
  if (stopping.signal.aborted) reply.header("connection", "close");
});

async function stop(error) {
  if (stopping.signal.aborted) return;
  stopping.abort();
  if (error !== undefined) app.log.error(error);
  await app.close();
  const failure = await cluster.close({ timeoutMs: 25_000 }).catch((closeError) => closeError);
  process.exit(error === undefined && failure === undefined ? 0 : 1);
}

cluster.node.closed.catch(stop);
settings.closed.catch(stop);
for (const name of ["SIGINT", "SIGTERM"]) process.on(name, () => stop());
await app.listen({ host: process.env.HOST ?? "127.0.0.1", port: Number(process.env.PORT ?? 3000) });
