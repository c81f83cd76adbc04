/** `node check.js NAME PACKAGE URL` checks the service `NAME.js`, which imports its library as `PACKAGE`. */
import { setTimeout as sleep } from "node:timers/promises";
import { postgres } from "@quorate/sim";
import { checkService } from "@quorate/sim/property";

const [name, library, url] = process.argv.slice(2);
const db = postgres(url);

/** Returns a load that posts to the same path `width` times at once, and records the statuses. */
function posting(pathOf, everyMs, width = 1) {
  return async ({ fetch, signal, state }) => {
    const post = (path) =>
      fetch(path, { method: "POST" }).then(
        ({ status }) => state.statuses.push(status),
        () => {},
      );
    for (let round = 1; !signal.aborted; round += 1, await sleep(everyMs)) {
      await Promise.all(Array.from({ length: width }, () => post(pathOf(round))));
    }
  };
}

const checks = {
  // A native addon with callbacks.
  bcrypt: { failOnUncaughtError: true, load: posting((round) => `/secret${round}`, 2_000, 3) },
  // graphile/worker#496: workers that start together race to create the schema.
  "graphile-worker": {
    faults: ["pause", "lateRequest"],
    failOnUncaughtError: true,
    load: posting((round) => `/user${round}`, 2_000),
  },
  // timgit/pg-boss#535: a batch takes a retry and a new job with the same key, which violates an index for ever.
  "pg-boss": {
    durationMs: 10_000,
    withinMs: 300_000,
    load: posting(() => "/report", 700),
    eventually: {
      "the queue drains": async () =>
        (await db.query("SELECT FROM pgboss.job WHERE name = 'refresh' AND state < 'completed'")).rowCount ===
        0,
    },
  },
  // sequelize/sequelize#13482: the loser of `findCreateFind` goes on in an aborted transaction.
  sequelize: {
    faults: ["pause", "lateRequest"],
    setup: () => db.query("CREATE TABLE tags (id serial PRIMARY KEY, name text UNIQUE NOT NULL)"),
    load: posting((round) => `/tag${round}`, 2_000, 2),
    always: { "no transaction is aborted": ({ statuses }) => !statuses.includes(409) },
  },
};

const { runs } = await checkService({
  entry: new URL(`${name}.js`, import.meta.url),
  env: { DATABASE_URL: "postgres://app@db/app", LIBRARY: library },
  runs: 50,
  durationMs: 3_000,
  timeline: false,
  state: () => ({ statuses: [] }),
  hosts: { db, "api.example": () => sleep(500, new Response()) },
  sometimes: { "requests succeed": ({ statuses }) => statuses.includes(200) },
  ...checks[name],
});
console.log(`${library} passed ${runs} runs.`);
