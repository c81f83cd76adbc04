/**
 * A replica that keeps every kind of work going, and appends each acknowledgement and error to a journal.
 *
 *   node replica.js CHECKOUT JOURNAL OPTIONS
 *
 * `OPTIONS` is JSON for `join()`, or for `connect()` if it has `endpoints`. SIGUSR2 ends the load.
 */
import { appendFileSync } from "node:fs";
import { createRequire } from "node:module";
import { setTimeout as sleep } from "node:timers/promises";

const [checkout, journal, optionsText] = process.argv.slice(2);
const { connect, defineMachine, join } = createRequire(`${checkout}/`)("quorate");
const options = JSON.parse(optionsText);
const note = (kind, value) =>
  appendFileSync(journal, `${JSON.stringify({ kind, value, pid: process.pid })}\n`);
const noteError = (error) => note("error", `${error.code}: ${error.message}`);

const ledger = defineMachine({
  name: "ledger",
  initial: () => ({ commands: 0, ids: [] }),
  apply(state, { id, throws }) {
    state.commands += 1;
    if (throws) throw new Error("refused");
    state.ids.push(id);
  },
  queries: { ids: (state) => state.ids },
});

const cluster = options.endpoints ? connect(options) : await join({ ...options, machines: [ledger] });
const { kv } = cluster;
const jobs = cluster.queue("jobs", { maxAttempts: 2 });
let isLoading = true;

/** Repeats `step` with a unique id, and notes its result. */
async function repeat(kind, step) {
  for (let round = 0; isLoading; round += 1) {
    await step(`${process.pid}-${round}`, round).then((value) => note(kind, value), noteError);
    await sleep(30);
  }
}

const load = Promise.all([
  repeat("count", () =>
    cluster.lock("counter").run(async (fence) => {
      const count = ((await kv.get("counter"))?.value ?? 0) + 1;
      await kv.put("counter", count, { fence });
      return count;
    }),
  ),
  repeat("key", async (id) => {
    await kv.put(`short/${id}`, id, { ttlMs: 500 });
    // The large value makes the log grow faster than the store, which a snapshot waits for.
    await kv.put("padding", "x".repeat(8_192));
    await kv.put(`long/${id}`, id, { ttlMs: 3_600_000 });
    return id;
  }),
  repeat("message", async (id, round) => {
    const body = { id, fails: round % 5 === 0 };
    await jobs.send(body, { deduplicationId: id, ...(!body.fails && { orderingKey: String(process.pid) }) });
    return body;
  }),
  repeat("command", async (id, round) => {
    const command = { id, throws: round % 5 === 0 };
    await cluster
      .machine(ledger)
      .propose(command)
      .catch((error) => {
        if (!command.throws || !error.message.includes("refused")) throw error;
      });
    return command;
  }),
]);

const onError = (error) => error.message === "failed on purpose" || noteError(error);
jobs.process(
  async ({ body }) => {
    if (body.fails) throw new Error("failed on purpose");
    await kv.put(`handled/${body.id}`, true);
  },
  { concurrency: 8, retryDelayMs: 50, onError },
);
cluster.schedule(
  "tick",
  "* * * * * *",
  async ({ id, lease }) => {
    await kv.put(`runs/${id}`, true, { fence: lease });
    note("run", id);
  },
  { onError },
);

async function endLoad() {
  isLoading = false;
  await load;
}

process.on("SIGTERM", () => void endLoad().then(() => cluster.close()));
process.on("SIGUSR2", async () => {
  await endLoad();
  note("ids", await cluster.machine(ledger).query("ids"));
});
