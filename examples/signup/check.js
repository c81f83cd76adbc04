/** Searches for faults that leave a user without a welcome mail. It finds some, unless you pass --outbox. */
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { postgres, redis } from "@quorate/sim";
import { checkService } from "@quorate/sim/property";

const { values } = parseArgs({
  options: {
    outbox: { type: "boolean", default: false },
    runs: { type: "string", default: "100" },
    seed: { type: "string", default: "1" },
  },
});

const db = postgres();
const cache = redis();

const { runs, faults } = await checkService({
  entry: new URL("service.js", import.meta.url),
  env: {
    DATABASE_URL: "postgres://db/signup",
    REDIS_URL: "redis://cache:6379",
    MAIL_URL: "https://mail.example/welcome",
    OUTBOX: String(values.outbox),
  },
  runs: Number(values.runs),
  seed: Number(values.seed),
  state: () => ({ mailed: new Set() }),
  hosts: ({ mailed }) => ({
    db,
    cache,
    "mail.example": async (request) => {
      mailed.add(await request.text());
      return new Response();
    },
  }),
  setup: () =>
    db.query("CREATE TABLE users (id text PRIMARY KEY); CREATE TABLE outbox (id text PRIMARY KEY)"),
  async load({ fetch, signal }) {
    for (let id = 1; !signal.aborted; id += 1, await sleep(2_000)) {
      await Promise.allSettled(
        [`a${id}`, `b${id}`].map((user) => fetch(`/users/${user}`, { method: "PUT" })),
      );
    }
  },
  eventually: {
    "every user has a mail": async ({ mailed }) =>
      (await db.query("SELECT id FROM users WHERE id <> ALL($1)", [[...mailed]])).rowCount === 0,
  },
  sometimes: { "mails are sent": ({ mailed }) => mailed.size > 3 },
});
console.log(`Every user got a mail in ${runs} runs with ${faults} faults.`);
