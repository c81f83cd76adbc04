/** `sqlFence` ends the session of a paused holder in virtual time. */
import { setTimeout as sleep } from "node:timers/promises";
import { sqlFence } from "@quorate/client/fencing/sql";
import { postgres } from "@quorate/sim";
import { beforeAll, beforeEach, expect, it } from "vitest";
import { startPostgresql } from "../../harness/real/databaseServers.ts";
import { postgresqlIsMissing } from "../../harness/real/requirements.ts";
import { codeOf, column, connect, inDatabase } from "./engineCases.ts";

const fence = sqlFence("postgresql", { idleTimeoutMs: 600_000 });
const billing = (term: number) => ({ resource: "billing", term });
let url: string;

beforeEach(({ skip }) => skip(postgresqlIsMissing !== undefined, postgresqlIsMissing));
beforeAll(async () => {
  if (postgresqlIsMissing !== undefined) return;
  const server = await startPostgresql();
  url = server.url;
  return () => server[Symbol.asyncDispose]();
});

it.each([
  { term: 9, isBusy: false, outcome: "ok", seconds: 5, old: "ended" },
  { term: 9, isBusy: true, outcome: "ok", seconds: 5, old: "ended" },
  { term: 7, isBusy: false, outcome: "55P03", seconds: 15, old: "alive" },
])(
  "two calls with term $term get $outcome after $seconds s (busy holder: $isBusy)",
  ({ term, isBusy, ...expected }) =>
    inDatabase(postgres(url), async ({ a, b, world }) => {
      await a.query(fence.createTable);
      await a.query("BEGIN");
      await fence.guard(a, billing(7));
      const busy = isBusy ? codeOf(a.query("SELECT pg_sleep(100)")) : undefined;
      const clients = [b, await connect()];
      const startMs = world.nowMs;
      const outcomes = await Promise.all(
        clients.map((each) => codeOf(fence.transaction(each, billing(term)))),
      );
      expect(outcomes).toEqual([expected.outcome, expected.outcome]);
      expect(Math.round((world.nowMs - startMs) / 1_000)).toBe(expected.seconds);
      expect(await busy).toBe(isBusy ? "57P01" : undefined);
      expect((await codeOf(a.query("COMMIT"))) === "ok" ? "alive" : "ended").toBe(expected.old);
    }),
);

it("does not apply the fence's lock timeout to the work", () =>
  inDatabase(postgres(url), async ({ a, b, db }) => {
    await a.query(fence.createTable);
    await a.query("BEGIN; UPDATE t SET n = 1");
    const waiting = fence.transaction(b, billing(7), () => b.query("UPDATE t SET n = n + 1"));
    await Promise.all([waiting, sleep(30_000).then(() => a.query("COMMIT"))]);
    expect(await column(db, "SELECT n FROM t")).toEqual([2, 2]);
  }));
