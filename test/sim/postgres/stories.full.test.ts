import { type Postgres, postgres } from "@quorate/sim";
import { checkService, type ServiceOptions } from "@quorate/sim/property";
import { beforeAll, describe, expect, it } from "vitest";
import { startPostgresql } from "../../harness/real/databaseServers.ts";
import { postgresqlIsMissing } from "../../harness/real/requirements.ts";
import { root } from "../../tidy/repoFiles.ts";
import { brief, project } from "../service/project.ts";

/** Checks an installed service, which also polls, so that its story must be abridged. */
function outcomeOf(
  db: Postgres,
  schema: string,
  code: string,
  options: ServiceOptions<undefined> = {},
): Promise<string> {
  const main = `const pool = new (require(${JSON.stringify(`${root}/packages/sim/node_modules/pg`)}).Pool)({ host: "db", user: "shop" });
    const sleep = require("node:timers/promises").setTimeout;
    setInterval(() => pool.query("SELECT $1::int", [Math.floor(Math.random() * 1e6)]), 300);
    (async () => { ${code} })();`;
  return checkService({
    ...brief,
    entry: project({ "node_modules/shop/main.cjs": main }),
    hosts: { db },
    withinMs: 2_000,
    setup: () => db.query(schema),
    ...options,
  }).then(
    () => "passes",
    ({ message }) => message,
  );
}

describe("the story of a wrong number", () => {
  const schema = "CREATE TABLE accounts AS SELECT id, 0 AS balance FROM generate_series(1, 40) id";
  const bonus = "UPDATE accounts SET balance = balance + 10 WHERE id = 1";
  const routine = `for (;;) await sleep(200).then(() => pool.query("UPDATE accounts SET id = id WHERE id = 30"));`;
  const bonuses = (story: string) => story.match(/balance \+ 10 .* shop\/main\.cjs:4/g);

  it.each([
    ["a counter", "SELECT balance AS n FROM accounts ORDER BY balance DESC LIMIT 1", bonus],
    ["a sum", "SELECT sum(balance)::int AS n FROM accounts", bonus],
    ["a join", "SELECT sum(balance)::int AS n FROM (VALUES (1)) one JOIN accounts ON true", bonus],
    ["a script", "SELECT sum(balance)::int AS n FROM accounts", `BEGIN; SELECT FROM pg_am; ${bonus}; COMMIT`],
  ])("has the writes behind %s", async (_title, read, write) => {
    const db = postgres();
    const eventually = { "one bonus": async () => (await db.query(read)).rows[0]?.n === 10 };
    const code = `await pool.query("${write}"); ${routine}`;
    expect(bonuses(await outcomeOf(db, schema, code, { eventually }))).toHaveLength(3);
  });

  it("has the writes if the condition asks the service", async () => {
    const code = `await pool.query("${bonus}"); require("node:http").createServer(async (_, response) => response.end((await pool.query("SELECT sum(balance) FROM accounts")).rows[0].sum)).listen(3000);`;
    const eventually = { "one bonus": async () => (await (await fetch("/")).text()) === "10" };
    expect(bonuses(await outcomeOf(postgres(), schema, code, { eventually }))).toHaveLength(3);
  });
});

it("names the line of an installed service that sends a statement that cannot be simulated", async () => {
  expect(await outcomeOf(postgres(), "", `await pool.query("DROP DATABASE shop");`)).toMatch(
    /^Cannot simulate "DROP DATABASE shop" through pg-pool\/index\.js:\d+ at shop\/main\.cjs:4\./,
  );
});

describe.skipIf(postgresqlIsMissing)("on a server", () => {
  let url: string;
  beforeAll(async () => {
    const server = await startPostgresql();
    url = server.url;
    return () => server[Symbol.asyncDispose]();
  });

  const sendingBack = (source: string, extra = "''"): string => `for (;;) {
    const { rows } = await pool.query("SELECT ${source} AS value");
    await pool.query("INSERT INTO notes VALUES ($1, $2)", [rows[0].value, ${extra}]);
    await sleep(500);
  }`;
  const notes = "CREATE TABLE notes (id text, extra text)";

  it.each([
    "pg_current_xact_id()",
    "txid_current()",
    "pg_current_snapshot()::text",
    "pg_backend_pid()",
    "'notes'::regclass::oid",
    "pg_current_wal_insert_lsn()",
  ])("passes a service that sends %s back", async (source) =>
    expect(await outcomeOf(postgres(url), notes, sendingBack(source))).toBe("passes"),
  );

  it("still reports a counter that outlasts a run, beside such an id", async () => {
    let count = 0;
    const code = sendingBack("txid_current()", `require("next")()`);
    expect(await outcomeOf(postgres(url), notes, code, { modules: () => ({ next: () => ++count }) })).toMatch(
      /two different runs.*INSERT INTO notes VALUES \(<id>, \d+\)/s,
    );
  });

  it("still reports a counter that the test has stored", async () => {
    const db = postgres(url);
    let count = 0;
    const setup = () => db.query(`${notes}; CREATE TABLE seeds AS SELECT ${++count} AS n`);
    expect(await outcomeOf(db, "", sendingBack("(SELECT n FROM seeds)"), { setup })).toMatch(
      /two different runs/,
    );
  });

  it("tells the inserts of version rows that have made a later update fail", async () => {
    const code = `const { rowCount } = await pool.query("TABLE versions");
      if (rowCount === 0) await pool.query("INSERT INTO versions VALUES ($1)", [process.pid]);
      await sleep(1_500);
      await pool.query("UPDATE versions SET version = 0");`;
    const schema = "CREATE TABLE versions (version int PRIMARY KEY)";
    const story = await outcomeOf(postgres(url), schema, code, { failOnUncaughtError: true });
    expect(story).toMatch(/INSERT INTO versions.*INSERT INTO versions.*UPDATE versions .* throws 23505/s);
  });

  it.each(["SCHEMA IF NOT EXISTS app", "TABLE IF NOT EXISTS app ()"])(
    "tells both sides of CREATE %s",
    async (what) => {
      const code = `await pool.query("BEGIN; CREATE ${what}; SELECT pg_advisory_xact_lock(1); COMMIT").catch((error) => sleep(1_500).then(() => Promise.reject(error)));`;
      const story = await outcomeOf(postgres(url), "", code, { failOnUncaughtError: true, replicas: 8 });
      expect(story).toMatch(
        /CREATE \w+ IF NOT EXISTS app.*COMMIT returns.*CREATE \w+ IF NOT EXISTS app.* throws 23505/s,
      );
    },
  );
});
