import { execFile } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { postgres } from "@quorate/sim";
import { checkService } from "@quorate/sim/property";
import { beforeEach, expect, it, vi } from "vitest";
import { allowWarnings } from "../../harness/warnings.ts";
import {
  codeOf,
  connect,
  inDatabase,
  itQueries,
  itSeparatesSessions,
  itSeparatesTransactions,
  itSubstitutesFunctions,
} from "./engineCases.ts";

// Many cases use two connections at once.
beforeEach(() => allowWarnings(/^QUORATE_SERIAL_TRANSACTIONS/));

itQueries(postgres);
itSubstitutesFunctions(postgres);
itSeparatesTransactions(postgres);
itSeparatesSessions(postgres);

it.each([
  "SELECT pg_try_advisory_lock(1)",
  "DO $$ BEGIN PERFORM pg_advisory_lock(1); END $$",
  "CREATE TEMP TABLE u ()",
  "CREATE FUNCTION f() RETURNS text LANGUAGE sql AS $$ SELECT set_config('a.b', 'c', false) $$",
  "DO $$ BEGIN SET search_path = a; END $$",
  "PREPARE p AS SELECT 1",
  "SELECT lastval()",
  "COPY t FROM STDIN",
])("refuses %s, which needs a server", (text) =>
  expect(inDatabase(postgres(), ({ a }) => codeOf(a.query(text)))).rejects.toThrow("Use postgres(url)"),
);

it("refuses a transaction that waits for another connection", () =>
  expect(
    inDatabase(postgres(), ({ a, b }) => a.query("BEGIN").then(() => b.query("SELECT 1"))),
  ).rejects.toThrow(/one transaction at a time.*after "BEGIN".*postgres\(url\)/));

it.each([
  ["BEGIN", 1, 0],
  ["BEGIN", 2, 1],
  ["INSERT INTO u DEFAULT VALUES", 1, 0],
  ["INSERT INTO u DEFAULT VALUES", 2, 1],
])("a search with %s in %i replicas passes with %i warnings", async (text, replicas, warnings) => {
  const warn = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  await checkService({
    replicas,
    runs: 3,
    faults: ["pause"],
    state: () => postgres(),
    hosts: (db) => ({ db }),
    setup: (db) => db.query("CREATE TABLE t (); CREATE TABLE u ()"),
    async replica() {
      const client = await connect();
      for (;;) {
        await client
          .query(text)
          .then(() => sleep(1_000))
          .then(() => client.query("COMMIT"));
      }
    },
    eventually: { "the database answers": async (db) => (await db.query("TABLE t")).rowCount === 0 },
  });
  expect(warn.mock.calls.filter(([text]) => /^PGlite/.test(String(text)))).toHaveLength(warnings);
  warn.mockRestore();
});

it("shows the writes to the row that a condition has found", async () => {
  const db = postgres();
  // The failure needs the whole load, so shrinking cannot move its end to the wrong write.
  const atEnd = "SELECT id FROM stock WHERE n < 0 AND NOT EXISTS (SELECT FROM stock WHERE n = 5)";
  const check = checkService({
    replicas: 1,
    maxFaults: 0,
    withinMs: 1_000,
    timeline: false,
    hosts: { db },
    setup: () => db.query("CREATE TABLE stock AS SELECT generate_series(100, 199) AS id, 5 AS n"),
    async replica() {
      const client = await connect();
      for (let id = 100; id < 200; id += 1, await sleep(500)) {
        await client.query("UPDATE stock SET n = n - $2 WHERE id = $1", [id, id === 137 ? 6 : 1]);
      }
    },
    eventually: {
      "no stock is negative": async () => !(await db.query(atEnd)).rowCount,
    },
    durationMs: 60_000,
  });
  await expect(check).rejects.toThrow("UPDATE stock SET n = n - 6 WHERE id = 137");
});

it("the billing example fails without sqlFence, and passes the same runs with it", async () => {
  const check = (...flags: string[]) =>
    promisify(execFile)(process.execPath, ["examples/billing/check.js", ...flags]);
  await expect(check()).rejects.toThrow(
    /"each customer is charged once" fails with 1 fault.*INSERT.*billing.js:\d+/s,
  );
  expect((await check("--fenced")).stdout).toContain("charged once in 100 runs");
}, 600_000);
