import { setTimeout as sleep } from "node:timers/promises";
import { postgres } from "@quorate/sim";
import { checkService } from "@quorate/sim/property";
import { Client } from "pg";
import { afterEach, beforeAll, beforeEach, describe, expect, it } from "vitest";
import type { OpenConnection } from "../../client/fencing/sqlWorld.ts";
import { startPostgresql } from "../../harness/real/databaseServers.ts";
import { postgresqlIsMissing } from "../../harness/real/requirements.ts";
import { allowWarnings } from "../../harness/warnings.ts";
import {
  codeOf,
  column,
  connect,
  inDatabase,
  itQueries,
  itSeparatesSessions,
  itSeparatesTransactions,
  itSubstitutesFunctions,
} from "./engineCases.ts";

// These replicas handle no errors, and restart instead.
beforeEach(() => allowWarnings(/^QUORATE_UNCAUGHT_ERROR/));

describe("postgres(url)", () => {
  let url: string;
  let admin: OpenConnection;
  const create = () => postgres(url);

  beforeEach(({ skip }) => skip(postgresqlIsMissing !== undefined, postgresqlIsMissing));
  beforeAll(async () => {
    if (postgresqlIsMissing !== undefined) return;
    const server = await startPostgresql();
    admin = await server.connect();
    await admin.query("CREATE USER tester CREATEDB PASSWORD 'secret'; CREATE TABLE t AS SELECT 7 AS n");
    url = server.url.replace("postgres@", "tester:secret@");
    return () => admin.close().then(() => server[Symbol.asyncDispose]());
  });

  afterEach(async () => {
    if (postgresqlIsMissing !== undefined) return;
    expect(await admin.rows("SELECT datname FROM pg_database WHERE NOT datistemplate")).toEqual([
      { datname: "postgres" },
    ]);
    expect(await admin.rows("TABLE t")).toEqual([{ n: 7 }]);
  });

  itQueries(create);
  itSubstitutesFunctions(create);
  itSeparatesTransactions(create);
  itSeparatesSessions(create);

  it("reports a wrong password without showing it", () =>
    expect(inDatabase(postgres(url.replace("secret", "hunter2")), async () => {})).rejects.toThrow(
      /^(?!.*hunter2)Cannot connect.*password authentication failed/s,
    ));

  it.each([
    "ALTER USER tester PASSWORD 'other'",
    "SELECT 'today'::date",
    "SELECT now() < 'NOW'",
    "SELECT age(now())",
    "CREATE EXTENSION dblink",
  ])("refuses %s", (text) =>
    expect(inDatabase(create(), ({ a }) => a.query(text))).rejects.toThrow("Cannot simulate"),
  );

  it("converts 'now()' with the virtual clock, once, and in the time zone of the session", () =>
    inDatabase(create(), async ({ a }) => {
      await a.query("SET TIME ZONE 'Asia/Tokyo'");
      await a.query("CREATE TABLE u (frozen timestamp DEFAULT 'now()', given timestamptz)");
      await sleep(60_000);
      await a.query("INSERT INTO u (given) VALUES ($1)", ["NOW()"]);
      const text = "SELECT to_char(frozen, 'YYYY HH24:MI') || to_char(given, ' YYYY HH24:MI') FROM u";
      expect(await column(a, text)).toEqual(["2030 09:00 2030 09:01"]);
    }));

  it("finds a default by its text, and takes 'now()' for each type of time", () =>
    inDatabase(create(), async ({ a }) => {
      await a.query("CREATE TABLE u (at timestamptz DEFAULT now(), day date, hour time, zoned timetz)");
      await a.query("INSERT INTO u VALUES ('now()', 'now()', 'now()', $1) RETURNING *", ["now()"]);
      const text = "SELECT column_name FROM information_schema.columns WHERE column_default = 'now()'";
      expect(await column(a, text)).toEqual(["at"]);
    }));

  it.each([
    ["a literal", "INSERT INTO u VALUES ('now()')", []],
    ["a parameter", "INSERT INTO u VALUES ($1)", ["now()"]],
  ])("fails the run if 'now()' in %s is read back as text", (_title, text, values) =>
    expect(
      inDatabase(create(), async ({ a, db }) => {
        await db.query("CREATE TABLE u (note text)");
        await a.query(text, values);
        await db.query("TABLE u");
      }),
    ).rejects.toThrow("Cannot simulate the string 'now()' as text"),
  );

  it.each([
    ["a simple query", (text: string) => ({ text })],
    ["a query with parameters", (text: string) => ({ text: text.replace("n = 1", "n = $1"), values: [1] })],
    ["a transaction in one request", (text: string) => ({ text: `BEGIN; ${text}; COMMIT; -- done` })],
    ["a procedure", () => ({ text: "CALL claim()" })],
  ])("lets two workers claim one job with %s", (_title, queryOf) =>
    inDatabase(create(), async ({ a, b, db }) => {
      const text = "UPDATE t SET n = 1 WHERE id = (SELECT min(id) FROM t WHERE n = 0)";
      const claim = queryOf(text);
      await db.query(`INSERT INTO t (n) SELECT 0 FROM generate_series(3, 20);
        CREATE PROCEDURE claim() LANGUAGE sql AS '${text}'`);
      for (let round = 0; round < 10; round += 1) await Promise.all([a.query(claim), b.query(claim)]);
      const [claimed] = await column(db, "SELECT sum(n)::int FROM t");
      expect(claimed).toBeGreaterThanOrEqual(10);
      expect(claimed).toBeLessThan(20);
    }),
  );

  it("answers a statement whose commit is delayed as the server does", async () => {
    const texts = [
      "CREATE TABLE u (n int UNIQUE DEFERRABLE INITIALLY DEFERRED)",
      "INSERT INTO u VALUES (1), (1)",
      "INSERT INTO u VALUES (1) RETURNING n; UPDATE u SET n = n / 0",
      "INSERT INTO u VALUES (2) RETURNING n",
      "CREATE INDEX CONCURRENTLY ON u (n)",
      "LOCK u",
      "LOCK u; DELETE FROM u WHERE n = 0",
      "DO $$ BEGIN INSERT INTO u VALUES (3); COMMIT; END $$",
      "BEGIN; INSERT INTO u VALUES (4); COMMIT",
      "BEGIN; UPDATE u SET n = n / 0; COMMIT",
      "SELECT 1",
      "ROLLBACK",
      "SELECT sum(n) FROM u",
      "DROP TABLE u",
    ];
    const answers = async (client: Client): Promise<unknown[]> => {
      const results: unknown[] = [];
      for (const text of texts) {
        results.push(
          await client.query(text.includes("CONCURRENTLY") ? { text, name: "index" } : { text }).then(
            (result) => [result].flat().map(({ command, rowCount, rows }) => [command, rowCount, rows]),
            ({ code }) => code,
          ),
        );
      }
      return results;
    };
    const real = new Client(url.replace("tester:secret@", "postgres@"));
    await real.connect();
    const expected = await answers(real).finally(() => real.end());
    expect(await inDatabase(create(), ({ a }) => answers(a))).toEqual(expected);
  });

  it("commits the statement of a client that is gone", () =>
    inDatabase(create(), async ({ a, db }) => {
      void codeOf(a.query("UPDATE t SET n = 1"));
      a.connection.stream.destroy();
      await sleep(100);
      expect(await column(db, "SELECT sum(n)::int FROM t")).toEqual([2]);
    }));

  it("sees the schema that the last holder of an advisory lock has created, whatever its backend has cached", () =>
    inDatabase(create(), async ({ a, b }) => {
      const migrate = "BEGIN; SELECT pg_advisory_xact_lock(1); CREATE SCHEMA IF NOT EXISTS s";
      for (const client of [a, b]) await client.query(`${migrate}; ROLLBACK; SELECT to_regnamespace('s')`);
      await a.query(migrate);
      const queries = [b.query(migrate), sleep(100).then(() => a.query("COMMIT"))];
      expect(await Promise.all(queries.map(codeOf))).toEqual(["ok", "ok"]);
    }));

  it("fails the statement that completes a deadlock", () =>
    inDatabase(create(), async ({ a, b }) => {
      await a.query("BEGIN; DELETE FROM t WHERE id = 1");
      await b.query("BEGIN; DELETE FROM t WHERE id = 2");
      const queries = [a.query("DELETE FROM t"), sleep(100).then(() => b.query("DELETE FROM t"))];
      expect(await Promise.all(queries.map(codeOf))).toEqual(["ok", "40P01"]);
    }));

  it("holds an advisory lock until its connection ends", () =>
    inDatabase(create(), async ({ a, b }) => {
      await a.query("SELECT pg_advisory_lock(1)");
      expect(await column(b, "SELECT pg_try_advisory_lock(1)")).toEqual([false]);
      await b.query("SET lock_timeout = '30s'");
      expect(await codeOf(b.query("SELECT pg_advisory_lock(1)"))).toBe("55P03");
      await Promise.all([b.query("SELECT pg_advisory_lock(1)"), sleep(29_000).then(() => a.end())]);
    }));

  it("times out a statement in the queue for a row, and ends a run while others wait", () =>
    inDatabase(create(), async ({ a, b }) => {
      const ended: string[] = [];
      for (const client of [a, b, await connect({ lock_timeout: 5_000 }), await connect()]) {
        await client.query("BEGIN");
        void codeOf(client.query("UPDATE t SET n = 1")).then((code) => ended.push(code));
        await sleep(100);
      }
      await sleep(10_000);
      expect(ended).toEqual(["ok", "55P03"]);
    }));

  it("fails the run if the server ends its connections", () =>
    expect(
      inDatabase(create(), async ({ db, world }) => {
        await world.outside(() =>
          admin.query(
            "SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE usename = 'tester'",
          ),
        );
        await codeOf(db.query("SELECT 1"));
      }),
    ).rejects.toThrow("The connection to the PostgreSQL server was lost"));

  it("skips locked rows, and detects write skew", () =>
    inDatabase(create(), async ({ a, b }) => {
      const claim =
        "UPDATE t SET n = 1 WHERE id = (SELECT id FROM t LIMIT 1 FOR UPDATE SKIP LOCKED) RETURNING id";
      for (const client of [a, b]) await client.query("BEGIN ISOLATION LEVEL SERIALIZABLE; TABLE t");
      expect([await column(a, claim), await column(b, claim)]).toEqual([[1], [2]]);
      expect([await codeOf(a.query("COMMIT")), await codeOf(b.query("COMMIT"))]).toEqual(["ok", "40001"]);
    }));

  it("lets a waiting statement keep its snapshot, so that two workers claim one job", () =>
    inDatabase(create(), async ({ a, b }) => {
      const claim = "UPDATE t SET n = 1 WHERE id = (SELECT min(id) FROM t WHERE n = 0) RETURNING id";
      await a.query(`BEGIN; ${claim}`);
      const [claimed] = await Promise.all([column(b, claim), sleep(100).then(() => a.query("COMMIT"))]);
      expect(claimed).toEqual([1]);
    }));

  it.each([1, 2, 3])("repeats a run in which eight connections compete for locks (seed %i)", async (seed) => {
    const texts = [
      "UPDATE t SET n = n + 1 WHERE id = $1 RETURNING n",
      "INSERT INTO t VALUES ($1 + 2, 1) ON CONFLICT (id) DO UPDATE SET n = t.n + 1 RETURNING n",
      "SELECT 0 FROM t WHERE id = $1 FOR SHARE",
      "SELECT pg_advisory_xact_lock($1)",
    ];
    const below = (limit: number) => Math.floor(limit * Math.random());
    const compete = () =>
      inDatabase(
        create(),
        async ({ db, world }) => {
          const log: string[] = [];
          let sum = 0;
          const transact = async (client: Client, picks: readonly number[]) => {
            if (picks.length > 1) await client.query("BEGIN");
            for (const pick of picks) {
              const { rows } = await client.query({
                name: `s${pick}`,
                text: String(texts[pick]),
                values: [1 + below(2)],
              });
              log.push(`${world.nowMs} ${rows[0].n}`);
            }
            if (picks.length > 1 && below(4) === 0) return;
            await client.query("COMMIT");
            sum += picks.filter((pick) => pick < 2).length;
          };
          const work = async () => {
            const client = await connect();
            for (let round = 0; round < 15; round += 1) {
              log.push(
                await codeOf(
                  transact(
                    client,
                    Array.from({ length: 1 + below(3) }, () => below(4)),
                  ),
                ),
              );
              await client.query("ROLLBACK");
            }
          };
          await Promise.all(Array.from({ length: 8 }, work));
          expect(await column(db, "SELECT sum(n)::int FROM t")).toEqual([sum]);
          return log;
        },
        seed,
      );
    const first = await compete();
    expect(new Set(first.filter((line) => !line.includes(" ")))).toEqual(new Set(["ok", "40P01"]));
    for (const _again of [1, 2]) expect(await compete()).toEqual(first);
  });

  it("finds a lost update, and passes with a row lock", async () => {
    const db = create();
    const check = (lock: string) =>
      checkService({
        runs: 20,
        timeline: false,
        hosts: { db },
        setup: () => db.query("CREATE TABLE wallet AS SELECT 0 AS balance; CREATE TABLE entries ()"),
        async replica() {
          for (const client = await connect(); ; await sleep(5_000 * Math.random())) {
            await client.query("BEGIN");
            const [balance] = await column(client, `SELECT balance FROM wallet ${lock}`);
            await client.query("UPDATE wallet SET balance = $1", [Number(balance) + 1]);
            await client.query("INSERT INTO entries DEFAULT VALUES; COMMIT");
          }
        },
        eventually: {
          "each entry counts": async () =>
            (await db.query("SELECT FROM wallet WHERE balance = (SELECT count(*) FROM entries)")).rowCount ===
            1,
        },
      });
    await expect(check("")).rejects.toThrow(/"each entry counts" fails.*SET balance = \d+ updates 1 row/s);
    await check("FOR UPDATE");
  });
});
