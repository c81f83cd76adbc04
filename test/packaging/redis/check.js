/** `node check.js NAME buggy|fixed SEED [TTL_MS]` checks the service `NAME.js`. */
import { setTimeout as sleep } from "node:timers/promises";
import { postgres, redis } from "@quorate/sim";
import { checkService } from "@quorate/sim/property";

const [name, twin, seed, ttlMs = "5000"] = process.argv.slice(2);
const db = postgres();
const cache = redis();

/** Resolves with undefined if the request fails. */
const get = (path) =>
  fetch(path)
    .then((response) => (response.ok ? response.text() : undefined))
    .catch(() => undefined);

/** Returns a load that starts a round about every `everyMs`, even if earlier ones have not ended. */
function rounds(everyMs, round) {
  return async ({ signal, state }) => {
    const started = [];
    for (let id = 1; !signal.aborted; id += 1, await sleep(everyMs * (0.5 + Math.random()))) {
      started.push(round(id, state));
    }
    await Promise.all(started);
  };
}

const checks = {
  bullmq: {
    state: () => ({ accepted: [], mailed: new Set() }),
    hosts: ({ mailed }) => ({
      cache,
      "mail.example": async (request) => Response.json(mailed.add(await request.text()).size),
    }),
    load: rounds(3_000, async (id, { accepted }) => (await get(`/u${id}`)) && accepted.push(`u${id}`)),
    withinMs: 200_000,
    eventually: {
      "every accepted user has a mail": ({ accepted, mailed }) => accepted.every((user) => mailed.has(user)),
    },
    sometimes: { "mails are sent": ({ mailed }) => mailed.size > 2 },
  },
  redlock: {
    state: () => [],
    load: rounds(1_000, async (_, tickets) => tickets.push(...[await get("/")].filter(Boolean))),
    always: { "no ticket is given twice": (tickets) => new Set(tickets).size === tickets.length },
    sometimes: { "tickets are given": (tickets) => tickets.length > 3 },
  },
  limiter: {
    state: () => [],
    load: rounds(300, async (_, answers) => answers.push(await get("/ada"))),
    eventually: { "the limit ends": async () => (await cache.call("EXISTS", "attempts:ada")) === 0 },
    sometimes: { "requests are limited": (answers) => answers.includes("limited") },
  },
  rateLimit: {
    state: () => [],
    load: rounds(300, async (_, answers) => answers.push(await get("/ada"))),
    eventually: { "a new user is welcome": async () => (await get(`/${Date.now()}`)) === "welcome" },
    sometimes: { "requests are limited": (answers) => answers.includes("limited") },
  },
  cache: {
    state: () => [],
    hosts: { cache, db },
    setup: () =>
      db.query(
        "CREATE TABLE products AS SELECT id, 1 AS price, 1 AS version FROM generate_series(1, 999) id",
      ),
    // Each price changes once, so no later write heals the cache. The writer repeats its request until it succeeds.
    load: rounds(1_000, async (id, changed) => {
      const reading = get(`/${id}`);
      await sleep(200);
      while (!(await get(`/${id}/2`))) await sleep(1_000);
      changed.push(id);
      await reading;
    }),
    eventually: {
      async "each new price is served"(changed) {
        for (const id of changed) if ((await get(`/${id}`)) !== "2") return false;
        return true;
      },
    },
    sometimes: { "prices change": (changed) => changed.length > 3 },
  },
};

const { runs } = await checkService({
  entry: new URL(`${name}.js`, import.meta.url),
  env: { TWIN: twin, TTL_MS: ttlMs },
  seed: Number(seed),
  runs: name === "bullmq" ? 50 : 100,
  durationMs: 8_000,
  timeline: false,
  hosts: { cache },
  ...checks[name],
});
console.log(`${name} passed ${runs} runs.`);
