/** taskforcesh/bullmq#4585: in 6.1.2, a worker never takes a job again after an outage. */
import { isFixed, serve } from "./serve.js";

const { Queue, Worker } = await import(isFixed ? "bullmq-fixed" : "bullmq-old");
const connection = { host: "cache", socketTimeout: 20_000 };
const queue = new Queue("mail", { connection }).on("error", () => {});

async function send({ data }) {
  await fetch("https://mail.example", { method: "POST", body: data, signal: AbortSignal.timeout(5_000) });
}

new Worker("mail", send, { connection, maxStalledCount: 20 }).on("error", () => {});
serve(async (user) => (await queue.add("welcome", user, { attempts: 20, backoff: 2_000 })).id);
