/** What `postgres()` does alike on PGlite and on a server. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Postgres, VirtualWorld } from "@quorate/sim";
import { Client, type ClientConfig } from "pg";
import { expect, it } from "vitest";
import { inWorld } from "../service/inWorld.ts";

export async function connect(config: ClientConfig = {}): Promise<Client> {
  const client = new Client({ host: "db", user: "shop", password: "secret", database: "shop", ...config });
  // The next query also reports a closed connection.
  await client.on("error", () => {}).connect();
  return client;
}

/** Returns the first column of the result. */
export async function column(client: Client | Postgres, text: string): Promise<unknown[]> {
  return (await (client as Postgres).query(text)).rows.map((row) => Object.values(row)[0]);
}

export function codeOf(query: Promise<unknown>): Promise<string> {
  return query.then(
    () => "ok",
    ({ code }) => code,
  );
}

interface Scene {
  readonly db: Postgres;
  readonly world: VirtualWorld;
  readonly a: Client;
  readonly b: Client;
}

/** Runs `script` with two connections, and a table `t` that has the rows 1 and 2. */
export function inDatabase<T>(db: Postgres, script: (scene: Scene) => Promise<T>, seed?: number): Promise<T> {
  return inWorld(async (world) => {
    world.host("db", db);
    await db.query("CREATE TABLE t (id serial PRIMARY KEY, n int); INSERT INTO t (n) VALUES (0), (0)");
    return script({ db, world, a: await connect(), b: await connect() });
  }, seed);
}

export function itQueries(create: () => Postgres): void {
  it("returns the types of pg, and rejects with the error of the database", () =>
    inDatabase(create(), async ({ db }) => {
      const text = "SELECT count(*), $1::int[] AS list, $2::jsonb AS json, $3::timestamptz AS at FROM t";
      expect(await db.query(text, [[1], { a: 1 }, new Date(5)])).toEqual({
        rows: [{ count: "2", list: [1], json: { a: 1 }, at: new Date(5) }],
        rowCount: 1,
      });
      expect(await codeOf(db.query("BEGIN; INSERT INTO t VALUES (1); COMMIT"))).toBe("23505");
      expect(await db.query("SELECT 1; UPDATE t SET n = 1")).toEqual({ rows: [], rowCount: 2 });
      expect(await codeOf(create().query("TABLE t"))).toBe("42P01");
    }));

  itNamesTheDatabase(create);
  itStartsAfresh(create);
}

function itNamesTheDatabase(create: () => Postgres): void {
  it.each(["shop", "postgres", "template1"])(
    "lists the service's database for a connection to %s",
    (database) =>
      inWorld(async (world) => {
        world.host("db", create());
        const client = await connect({ database });
        const find = async (name: string) =>
          (await client.query("SELECT datname FROM pg_catalog.pg_database WHERE datname = $1", [name])).rows;
        expect([await find("shop"), await find("other")]).toEqual([[{ datname: "shop" }], []]);
        expect(await column(client, "SELECT datname FROM pg_database")).toContain("shop");
        expect(await codeOf(client.query("create database Shop"))).toBe("42P04");
      }),
  );

  it("lets the first client create the service's database", () =>
    inWorld(async (world) => {
      world.host("db", create());
      const client = await connect({ database: "postgres" });
      const text = `CREATE DATABASE "Café's" ENCODING 'UTF8'`;
      expect([await codeOf(client.query(text)), await codeOf(client.query(text))]).toEqual(["ok", "42P04"]);
      expect(await column(await connect({ database: "Café's" }), "SELECT current_database()")).toEqual([
        "Café's",
      ]);
    }));

  it("uses one name for the database in all catalogs, beside a schema of that name", () =>
    inDatabase(create(), async ({ a }) => {
      await a.query("CREATE SCHEMA shop CREATE TABLE u ()");
      const text = `SELECT table_catalog FROM information_schema.tables
        WHERE table_catalog = current_database() AND table_catalog = 'shop' AND table_schema = 'shop'`;
      expect(await column(a, text)).toEqual(["shop"]);
    }));

  it("finds the database by any comparison, and accepts a grant on it", () =>
    inDatabase(create(), async ({ a }) => {
      const finds = async (condition: string) =>
        (await column(a, `SELECT datname FROM pg_database d WHERE ${condition}`)).includes("shop");
      const matching = [
        "datname LIKE 'sh%'",
        "d.datname = ANY('{shop}')",
        "'shop' = datname",
        "datname IN ('a', 'shop')",
      ];
      for (const condition of matching) expect(await finds(condition), condition).toBe(true);
      expect(await finds("datname NOT IN ('shop')")).toBe(false);
      expect(await codeOf(a.query("GRANT ALL PRIVILEGES ON DATABASE shop TO app"))).toBe("ok");
    }));

  it("names the line that creates a second database", () =>
    expect(inDatabase(create(), ({ a }) => codeOf(a.query("CREATE DATABASE other")))).rejects.toThrow(
      /CREATE DATABASE other through pg\/\S+:\d+ at engineCases\.ts:\d+\. .*"shop".*its own postgres\(\)/,
    ));
}

function itStartsAfresh(create: () => Postgres): void {
  it("starts each run empty, and takes random values from the seed", async () => {
    const db = create();
    const script = async ({ a }: Scene) => {
      await a.query(`CREATE EXTENSION pgcrypto; CREATE EXTENSION "uuid-ossp"; CREATE SCHEMA s;
        CREATE TABLE s.u (a uuid DEFAULT gen_random_uuid(), b uuid DEFAULT public.uuid_generate_v4())`);
      await a.query("BEGIN");
      const { rows } = await a.query(
        "INSERT INTO s.u DEFAULT VALUES RETURNING *, random(), gen_random_bytes(20)",
      );
      return Object.values(rows[0]);
    };
    const first = await inDatabase(db, script);
    expect(await inDatabase(db, script)).toEqual(first);
    for (const value of await inDatabase(db, script, 2)) expect(first).not.toContainEqual(value);
  });
}

export function itSubstitutesFunctions(create: () => Postgres): void {
  it("reads the virtual clock, which stands still for now() in a transaction", () =>
    inDatabase(create(), async ({ a }) => {
      await a.query(`ALTER TABLE t ADD at timestamptz DEFAULT CURRENT_TIMESTAMP(3);
        CREATE FUNCTION f() RETURNS timestamptz LANGUAGE plpgsql AS $$ BEGIN RETURN NOW(); END $$`);
      await sleep(10_000);
      await a.query("BEGIN");
      const startMs = Date.now();
      await a.query("SELECT pg_sleep($1)", [60]);
      const { rows } = await a.query(
        "INSERT INTO t DEFAULT VALUES RETURNING at, f(), current_timestamp, clock_timestamp()",
      );
      const seconds = Object.entries(rows[0]).map(
        ([name, at]) => `${name} ${Math.round((Number(at) - startMs) / 1_000)}`,
      );
      expect(seconds).toEqual(["at 0", "f 0", "current_timestamp 0", "clock_timestamp 60"]);
      expect(await column(a, "SELECT 'now() ' || current_date AS current_time")).toEqual([
        "now() 2030-01-01",
      ]);
    }));

  it("shows the defaults of columns as they were written", () =>
    inDatabase(create(), async ({ db }) => {
      const defaults = ["now()", "CURRENT_TIMESTAMP", "gen_random_uuid()"];
      await db.query(`CREATE TABLE u (${defaults.map((each, at) => `c${at} text DEFAULT ${each}`)})`);
      const text =
        "SELECT column_default FROM information_schema.columns WHERE table_name = 'u' ORDER BY column_name";
      expect(await column(db, text)).toEqual(defaults);
    }));

  it.each([
    ["SELECT pg_sleep(n) FROM t", "cannot pass inside a statement"],
    ["DROP DATABASE shop", "beyond the database of the run"],
    ["SELECT pg_terminate_backend(1)", "Signals arrive in real time"],
    ["BEGIN", "left a transaction open"],
  ])("fails the run at %s, even if the error is caught", (text, problem) =>
    expect(inDatabase(create(), ({ db }) => codeOf(db.query(text)))).rejects.toThrow(problem),
  );
}

export function itSeparatesTransactions(create: () => Postgres): void {
  it("keeps two transactions of one process and the test's queries apart", () =>
    inDatabase(create(), async ({ a, b, db }) => {
      const transact = async (client: Client, id: number, end: string) => {
        for (const text of ["BEGIN", `INSERT INTO t VALUES (${id})`, end]) {
          await client.query(text).then(() => sleep(100));
        }
      };
      const seen = sleep(170).then(() => column(db, "SELECT id FROM t"));
      await Promise.all([transact(a, 3, "ROLLBACK"), sleep(30).then(() => transact(b, 4, "COMMIT"))]);
      expect(await seen).not.toContain(3);
      expect(await column(db, "SELECT id FROM t")).toEqual([1, 2, 4]);
    }));

  it.each([
    ["pause", 11],
    ["crash", 10],
  ])("waits for the transaction of a process after its %s", (fault, n) =>
    inDatabase(create(), async ({ db, world }) => {
      world.process("p", async () => {
        const client = await connect();
        await client.query("BEGIN; UPDATE t SET n = n + 1");
        await sleep(1_000);
        await client.query("COMMIT");
      });
      await sleep(500);
      const updated = column(db, "UPDATE t SET n = n + 10 RETURNING n");
      if (fault === "pause") world.pause("p", 60_000);
      else world.crash("p");
      expect(await updated).toEqual([n, n]);
    }),
  );

  it("applies timeouts in virtual time", () =>
    inDatabase(create(), async ({ a, db }) => {
      await a.query("SET statement_timeout = '1min'");
      expect(await codeOf(a.query("SELECT pg_sleep(59)"))).toBe("ok");
      await a.query("BEGIN; SET LOCAL statement_timeout TO 1");
      expect(await codeOf(a.query("SELECT count(*) FROM generate_series(1, 200000)"))).toBe("ok");
      expect(await codeOf(a.query("SELECT pg_sleep(1)"))).toBe("57014");
      expect(await codeOf(a.query("SELECT 1"))).toBe("25P02");
      await a.query("ROLLBACK");
      expect(await codeOf(a.query("SELECT pg_sleep(1)"))).toBe("ok");
      const idle = await connect({ idle_in_transaction_session_timeout: 5_000 });
      await idle.query("BEGIN; DELETE FROM t");
      expect((await db.query("DELETE FROM t")).rowCount).toBe(2);
    }));
}

export function itSeparatesSessions(create: () => Postgres): void {
  it("gives each connection its own prepared statements and settings", () =>
    inDatabase(create(), async ({ a, b }) => {
      const c = await connect({ options: "-c search_path=c", ssl: true });
      await a.query("SET search_path = a; SET TIME ZONE 'Asia/Tokyo'");
      await b.query("SELECT set_config($1, $2, false)", ["app.tenant", "b"]);
      const settings =
        "current_setting('search_path'), current_setting('timezone'), current_setting('app.tenant', true)";
      const read = async (client: Client, at: number) =>
        (await client.query({ name: "read", text: `SELECT concat(${at}, ${settings})` })).rows[0].concat;
      for (const _round of [1, 2]) {
        expect(await Promise.all([a, b, c].map(read))).toEqual([
          "0aAsia/Tokyo",
          expect.stringMatching(/^1.*publicUTCb$/),
          "2cUTC",
        ]);
      }
    }));

  it("delivers committed notifications to the connections that listen", () =>
    inDatabase(create(), async ({ a, b, db }) => {
      const heard: string[] = [];
      for (const [name, client] of Object.entries({ a, b })) {
        await client.on("notification", ({ payload }) => heard.push(name + payload)).query("LISTEN Jobs");
      }
      await db.query("NOTIFY jobs, '1'");
      await a.query("UNLISTEN *");
      await a.query("BEGIN; NOTIFY jobs, '2'; ROLLBACK");
      await a.query("SELECT pg_notify('jobs', '3')");
      await sleep(100);
      expect(heard.sort()).toEqual(["a1", "b1", "b3"]);
    }));
}
