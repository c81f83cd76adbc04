/** The drivers and the code that the fencing guide lists for PostgreSQL. */

import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { promisify } from "node:util";
import { type SqlConnection, type SqlFence, sqlFence } from "@quorate/client/fencing/sql";
import { Client } from "pg";
import Cursor from "pg-cursor";
import pgPromise from "pg-promise";
import postgres from "postgres";
import { beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { codeBlocksOf } from "../../docs/codeBlocks.ts";
import { type DatabaseServer, startPostgresql } from "../../harness/real/databaseServers.ts";
import { postgresqlIsMissing } from "../../harness/real/requirements.ts";
import { root } from "../../tidy/repoFiles.ts";
import { connectTo, pauseIn } from "./pausedHolderCases.ts";
import { freshTables, ledgerTerms, type OpenConnection, writeLedger } from "./sqlWorld.ts";

const fence: SqlFence = sqlFence("postgresql", { lockTimeoutMs: 3_000, idleTimeoutMs: 600_000 });
const billing = (term: number) => ({ resource: "billing", term });
let server: DatabaseServer;
let own: OpenConnection;

beforeAll(async () => {
  if (postgresqlIsMissing !== undefined) return;
  server = await startPostgresql();
  return () => server[Symbol.asyncDispose]();
});

beforeEach(async ({ skip }) => {
  skip(postgresqlIsMissing !== undefined, postgresqlIsMissing);
  own = await connectTo(server);
  await freshTables(server, own, fence.createTable);
});

function openPgPromise() {
  const db = pgPromise({ noWarnings: true })({ connectionString: server.url, max: 1 });
  onTestFinished(() => db.$pool.end());
  return db;
}

function openPostgresJs() {
  const sql = postgres(server.url, { max: 1 });
  onTestFinished(() => sql.end());
  return sql;
}

function adapter(sql: Pick<postgres.Sql, "unsafe">): SqlConnection {
  return { query: (text, params) => sql.unsafe(text, params as never[]) };
}

type Work = (connection: SqlConnection) => Promise<unknown>;
/** Runs guarded work on the only connection of a pool, for which another query waits. */
type Form = (term: number, work: Work) => Promise<unknown>;

const forms: Readonly<Record<string, Form>> = {
  async "pg-promise's connect()"(term, work) {
    const db = openPgPromise();
    const connection = await db.connect();
    const guarded = fence.transaction(connection, billing(term), () => work(connection));
    return Promise.all([guarded.finally(() => connection.done()), db.query("SELECT 1")]);
  },
  "pg-promise's tx()"(term, work) {
    const db = openPgPromise();
    const guarded = db.tx((t) => fence.guard(t, billing(term)).then(() => work(t)));
    return Promise.all([guarded, db.query("SELECT 1")]);
  },
  async "Postgres.js's reserve()"(term, work) {
    const pool = openPostgresJs();
    const sql = await pool.reserve();
    const guarded = fence.transaction(adapter(sql), billing(term), () => work(adapter(sql)));
    return Promise.all([guarded.finally(() => sql.release()), pool`SELECT 1`]);
  },
  "Postgres.js's begin()"(term, work) {
    const pool = openPostgresJs();
    const guarded = pool.begin((sql) =>
      fence.guard(adapter(sql), billing(term)).then(() => work(adapter(sql))),
    );
    return Promise.all([guarded, pool`SELECT 1`]);
  },
};

it.each(Object.entries(forms))("%s ends a paused holder, whose later write fails", async (_title, form) => {
  // pg-promise logs that the fence closes a lost connection.
  const log = vi.spyOn(console, "error").mockReturnValue();
  onTestFinished(() => log.mockRestore());
  let old: SqlConnection;
  const run = (work: () => Promise<void>) =>
    form(7, (connection) => {
      old = connection;
      return work();
    });
  const resume = await pauseIn(run, () => writeLedger(old, 7));
  await form(9, (connection) => writeLedger(connection, 9));
  await expect(writeLedger(old!, 7)).rejects.toThrow();
  expect(await resume()).toBe("failed");
  await expect(form(7, async () => {})).rejects.toMatchObject({ code: "STALE_TERM", highest: 9 });
  expect(await ledgerTerms(own)).toEqual([9]);
});

it("refuses the pools of pg-promise and Postgres.js", async () => {
  for (const pool of [openPgPromise(), openPostgresJs() as unknown as SqlConnection]) {
    await expect(fence.transaction(pool, billing(7))).rejects.toThrow("this is a pool");
    await expect(fence.guard(pool, billing(7))).rejects.toThrow("this is a pool");
  }
});

it("ends a holder that pauses with an open cursor", async () => {
  const client = new Client(server.url);
  await client.connect();
  onTestFinished(() => client.end());
  let cursor: Cursor | undefined;
  const read = () => {
    cursor ??= client.query(new Cursor("SELECT generate_series(1, 100)"));
    return cursor.read(1);
  };
  const resume = await pauseIn((work) => fence.transaction(client, billing(7), work), read);
  await fence.transaction(own, billing(9), () => writeLedger(own, 9));
  expect(await resume()).toBe("failed");
  expect(await ledgerTerms(own)).toEqual([9]);
});

describe("the guide's example", () => {
  const guide = "docs/guide/fencing.md";
  const blocks = codeBlocksOf(guide, readFileSync(`${root}/${guide}`, "utf8"));

  it.each(["pool.connect()", "new Kysely"])("with %s rejects an old term", async (words) => {
    await own.query("DROP TABLE IF EXISTS charge; CREATE TABLE charge (id int PRIMARY KEY)");
    const program = `${blocks.find(({ text }) => text.includes(words))?.text}
      await charge(1, 41);
      await charge(1, 57);
      await charge(2, 57);
      await charge(3, 41).catch(({ code }) => console.log(code));
      await pool.end();`;
    const options = { cwd: `${root}/test`, env: { DATABASE_URL: server.url } };
    const { stdout } = await promisify(execFile)(
      process.execPath,
      ["--input-type=module", "-e", program],
      options,
    );
    expect(stdout).toBe("STALE_TERM\n");
    expect(await own.rows("TABLE charge")).toEqual([{ id: 1 }, { id: 2 }]);
  });
});
