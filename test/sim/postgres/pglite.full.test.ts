import { execFile } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { postgres } from "@quorate/sim";
import { checkService } from "@quorate/sim/property";
import { expect, it, vi } from "vitest";
import {
  codeOf,
  connect,
  inDatabase,
  itQueries,
  itSeparatesSessions,
  itSeparatesTransactions,
  itSubstitutesFunctions,
} from "./engineCases.ts";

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
  [1, 0],
  [2, 1],
])("a search with the transactions of %i replicas passes with %i warnings", async (replicas, warnings) => {
  const warn = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  await checkService({
    replicas,
    runs: 3,
    faults: ["pause"],
    state: () => postgres(),
    hosts: (db) => ({ db }),
    setup: (db) => db.query("CREATE TABLE t ()"),
    async replica() {
      const client = await connect();
      for (;;)
        await client
          .query("BEGIN")
          .then(() => sleep(1_000))
          .then(() => client.query("COMMIT"));
    },
    eventually: { "the database answers": async (db) => (await db.query("TABLE t")).rowCount === 0 },
  });
  expect(warn).toHaveBeenCalledTimes(warnings);
  warn.mockRestore();
});

it("the billing example fails without sqlFence, and passes the same runs with it", async () => {
  const check = (...flags: string[]) =>
    promisify(execFile)(process.execPath, ["examples/billing/check.js", "--runs=15", ...flags]);
  await expect(check()).rejects.toThrow(
    /"each customer is charged once" fails with 1 fault.*INSERT.*billing.js:\d+/s,
  );
  expect((await check("--fenced")).stdout).toContain("charged once in 15 runs");
}, 600_000);
