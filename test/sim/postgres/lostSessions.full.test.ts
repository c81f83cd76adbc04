/** Sessions whose client has vanished, or whose connection has gone silent. */
import { setTimeout as sleep } from "node:timers/promises";
import { type Postgres, postgres } from "@quorate/sim";
import { checkService, type ServiceOptions } from "@quorate/sim/property";
import { Pool, type PoolConfig } from "pg";
import { beforeAll, beforeEach, describe, expect, it } from "vitest";
import { startPostgresql } from "../../harness/real/databaseServers.ts";
import { postgresqlIsMissing } from "../../harness/real/requirements.ts";
import { allowWarnings } from "../../harness/warnings.ts";
import { inLongWorld } from "../service/inWorld.ts";
import { column, connect } from "./engineCases.ts";

/** Checks replicas that keep updating one row in transactions. */
function checkCounter(db: Postgres, config: PoolConfig, options: Partial<ServiceOptions<undefined>> = {}) {
  return checkService({
    runs: 15,
    replicas: 2,
    durationMs: 4_000,
    faults: ["silentConnection", "lostHost"],
    timeline: false,
    hosts: { db },
    setup: () => db.query("CREATE TABLE counter AS SELECT 0 AS n, now() AS at"),
    async replica() {
      const pool = new Pool({ host: "db", user: "shop", ...config }).on("error", () => {});
      for (; ; await sleep(2_000)) {
        const client = await pool.connect();
        await client.query("BEGIN");
        await client.query("UPDATE counter SET n = n + 1, at = now()");
        await client.query("COMMIT");
        client.release();
      }
    },
    eventually: {
      "the counter moves": async () =>
        (await db.query("SELECT FROM counter WHERE at > now() - interval '3 s'")).rowCount === 1,
    },
    ...options,
  });
}

/** Returns the whole seconds for which the lock that `take` takes outlasts the machine of its holder. */
function secondsLocked(db: Postgres, take: string, options: string = ""): Promise<number> {
  return inLongWorld(async (world) => {
    world.host("db", db);
    await db.query("CREATE TABLE t AS SELECT 0 AS n");
    world.process("a", async () => {
      const client = await connect({ options });
      for (const statement of take.split(";")) await client.query(statement);
    });
    await sleep(200);
    world.crash("a", { silent: true });
    world.crash("n1");
    const crashMs = world.nowMs;
    await db.query("SELECT pg_advisory_xact_lock(1); UPDATE t SET n = n + 10");
    expect(await column(db, "TABLE t")).toEqual([10]);
    return Math.round((world.nowMs - crashMs) / 1_000);
  });
}

const update = "BEGIN; UPDATE t SET n = 1";

// These replicas restart after a timeout, and PGlite runs their transactions in turn.
beforeEach(() => allowWarnings(/^QUORATE_(UNCAUGHT_ERROR|SERIAL_TRANSACTIONS)/));

describe("on a server", () => {
  let url: string;

  beforeEach(({ skip }) => skip(postgresqlIsMissing !== undefined, postgresqlIsMissing));
  beforeAll(async () => {
    if (postgresqlIsMissing !== undefined) return;
    const server = await startPostgresql();
    url = server.url;
    return () => server[Symbol.asyncDispose]();
  });

  const keepAlive = "-c tcp_keepalives_idle=20 -c tcp_keepalives_interval=5s -c tcp_keepalives_count=3";
  it.each([
    [update, "", 7_875],
    [update, "-c idle_in_transaction_session_timeout=9s", 9],
    [update, keepAlive, 35],
    [`${update}; SELECT pg_sleep(1)`, keepAlive, 925],
    [`${update}; SELECT pg_sleep(1)`, "-c tcp_user_timeout=7000", 8],
    ["SELECT pg_advisory_lock(1)", "-c idle_in_transaction_session_timeout=9s", 7_875],
    ["SET idle_session_timeout = '12s'; SELECT pg_advisory_lock(1)", "", 12],
  ])("%s with the options %j keeps its lock for %i s", async (take, options, seconds) =>
    expect(await secondsLocked(postgres(url), take, options)).toBe(seconds),
  );

  it("names the lost session and the statement that waits for it", async () => {
    const { message } = await checkCounter(postgres(url), {}, { faults: ["lostHost"] }).catch(
      (error) => error,
    );
    expect(message).toMatch(
      /^"the counter moves" fails with 1 fault.*LOSES ITS MACHINE after UPDATE counter/s,
    );
    expect(message).toMatch(/lost session still holds its transaction, after UPDATE counter.*test.ts:\d+/);
    expect(message).toMatch(/has waited .* for UPDATE counter.*test.ts:\d+/);
    expect(message).toContain("Set idle_in_transaction_session_timeout");
  });

  it("tells a story if a condition or the load waits for the lock", async () => {
    const db = postgres(url);
    const write = async () => (await db.query("UPDATE counter SET n = 0")).rowCount === 1;
    const load: ServiceOptions<undefined>["load"] = async ({ signal }) => {
      for (; !signal.aborted; await sleep(1_000)) await write();
    };
    for (const [name, options] of Object.entries({
      writable: { eventually: { writable: write } },
      load: { load },
    })) {
      const { code, message } = await checkCounter(db, {}, { faults: ["lostHost"], ...options }).catch(
        (error) => error,
      );
      expect(code).toBe("INVARIANT_VIOLATED");
      expect(message).toMatch(
        new RegExp(`^"${name}" fails with 1 fault.*has not returned.*lost session`, "s"),
      );
    }
  });

  it("passes with timeouts at both ends", () =>
    checkCounter(postgres(url), {
      query_timeout: 10_000,
      connectionTimeoutMillis: 10_000,
      idle_in_transaction_session_timeout: 20_000,
    }));
});

describe("in PGlite", () => {
  it("the transaction of a lost client ends at once", async () =>
    expect(await secondsLocked(postgres(), update)).toBe(0));

  it("a timeout in the client is enough", () =>
    checkCounter(postgres(), { query_timeout: 10_000, connectionTimeoutMillis: 10_000 }));

  it("a transaction that waits for a silent connection does not stop the other replica", async () => {
    const db = postgres();
    const { faults } = await checkCounter(
      db,
      {},
      {
        hosts: { db, api: () => new Response() },
        async replica() {
          for (const client = await connect(); ; await sleep(1_000)) {
            await client.query("BEGIN");
            await fetch("http://api");
            await client.query("UPDATE counter SET at = now(); COMMIT");
          }
        },
        replay: "1/4000/noCluster/silentConnection:1:before-outbound-GETapi:2",
      },
    );
    expect(faults).toBe(1);
  });

  it("a query without a timeout is found", () =>
    expect(checkCounter(postgres(), {}, { replicas: 1 })).rejects.toThrow(/has waited.*query_timeout/s));
});
