import { execFile } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { PGlite } from "@electric-sql/pglite";
import { checkService } from "@quorate/sim/property";
import { afterAll, describe, expect, it } from "vitest";
import { inProcess, inWorld } from "./inWorld.ts";

type Database = Pick<PGlite, "query" | "transaction">;

const db = new PGlite();
afterAll(() => db.close());

it("waits for a database that is still loading", () =>
  inProcess(({ remote }) => remote(db).exec("CREATE TABLE IF NOT EXISTS t (name text)")));

describe.each<
  [string, (db: Database, work: (tx: Pick<Database, "query">) => Promise<void>) => Promise<unknown>]
>([
  ["a callback", (remote, work) => remote.transaction(work)],
  [
    "BEGIN",
    (remote, work) =>
      remote
        .query("BEGIN")
        .then(() => work(remote))
        .then(() => remote.query("COMMIT")),
  ],
])("a transaction with %s", (_, transact) => {
  it.each([
    ["pause", ["a", "a", "b", "b"]],
    ["crash", ["b", "b"]],
    ["end of the run", []],
  ])("stays isolated and ends after the %s", async (fault, names) => {
    await db.exec("DROP TABLE IF EXISTS t; CREATE TABLE t (name text)");
    await inWorld(async (world) => {
      for (const name of ["a", "b"]) {
        world.process(name, ({ remote }) =>
          transact(remote(db), async (tx) => {
            for (const ms of [1_000, 0])
              await tx.query("INSERT INTO t VALUES ($1)", [name]).then(() => sleep(ms));
          }),
        );
        await sleep(100);
      }
      if (fault === "pause") world.pause("a", 20_000);
      else if (fault === "crash") world.crash("a");
      else return;
      await sleep(30_000);
    });
    expect((await db.query("SELECT name FROM t")).rows).toEqual(names.map((name) => ({ name })));
  });
});

it("lets an eventually condition wait for the transaction of a replica", () =>
  checkService({
    nodes: 1,
    runs: 3,
    async replica({ remote }) {
      for (;;) await remote(db).transaction(() => sleep(1_000));
    },
    eventually: { "the database answers": async () => (await db.query("SELECT 1")).rows.length === 1 },
  }));

it("the billing example fails without sqlFence, and passes the same runs with it", async () => {
  const check = (...flags: string[]) =>
    promisify(execFile)(process.execPath, ["examples/billing/check.js", "--runs=30", ...flags]);
  await expect(check()).rejects.toThrow(
    /"each customer is charged once" fails with 1 fault.*INSERT.*billing.js:\d+/s,
  );
  expect((await check("--fenced")).stdout).toContain("charged once in 30 runs");
});
