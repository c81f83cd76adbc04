/** One replica of an HTTP service with an embedded node. QUORATE_* variables configure it. */
import { setTimeout as sleep } from "node:timers/promises";
import Fastify from "fastify";
import { join } from "quorate";

const app = Fastify({ logger: { level: process.env.LOG_LEVEL ?? "warn" } });
const cluster = await join({ env: process.env, logger: app.log });
const stopping = new AbortController();
const { signal } = stopping;

app.put("/notes/:id", ({ params, body }) => cluster.kv.put(`notes/${params.id}`, body));
app.get("/notes/:id", ({ params }, reply) => read(`notes/${params.id}`, reply));
app.get("/report", (_request, reply) => read("report", reply));
// A deploy stops the next replica when this probe passes, so it must wait until this node counts for the quorum.
app.get("/ready", (_request, reply) => {
  const { isReady } = cluster.node;
  return reply.code(isReady ? 200 : 503).send({ isReady });
});
app.setErrorHandler((error, _request, reply) => (error.retryable ? reply.code(503) : reply).send(error));
// Otherwise, a connection that is busy at shutdown delays `app.close()` until its keep-alive timeout.
app.addHook("onSend", async (_request, reply) => {
  if (signal.aborted) reply.header("connection", "close");
});

async function read(key, reply) {
  const entry = await cluster.kv.get(key);
  return entry === undefined ? reply.code(404).send() : reply.send(entry.value);
}

/** Runs on one replica at a time. The fence rejects the write of a replica that has been replaced. */
async function writeReport(lease) {
  const count = await cluster.kv.count({ prefix: "notes/" }, { signal });
  await cluster.kv.put("report", { notes: count, by: cluster.node.id }, { fence: lease, signal });
}

async function reportEverySecond(lease) {
  while (!lease.signal.aborted) {
    await writeReport(lease).catch((error) => signal.aborted || app.log.warn(error));
    await sleep(1_000, undefined, { signal });
  }
}

const job = cluster.election("report").lead(reportEverySecond, { signal }).catch(stop);
cluster.node.closed.catch(stop);

/** Finishes the requests in flight and hands over the job, and only then stops the node. */
async function stop(error) {
  if (signal.aborted) return;
  stopping.abort();
  if (error !== undefined) app.log.error(error);
  await app.close();
  if (error === undefined) await job;
  // On a slow host, the node may need most of Kubernetes' 30 s to hand its vote over.
  const failure = await cluster.close({ timeoutMs: 25_000 }).catch((closeError) => closeError);
  // The channel to PM2 or to the primary of node:cluster would keep the process alive.
  process.exit(error === undefined && failure === undefined ? 0 : 1);
}

for (const name of ["SIGINT", "SIGTERM"]) process.on(name, () => stop());
await app.listen({ host: process.env.HOST ?? "127.0.0.1", port: Number(process.env.PORT ?? 3000) });
