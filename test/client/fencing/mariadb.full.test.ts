/** The guard row and the row fence on Debian's MariaDB, through the driver mysql2. */
import { type SqlFence, sqlFence } from "@quorate/client/fencing/sql";
import { createConnection } from "mysql2";
import { createPool } from "mysql2/promise";
import { beforeAll, beforeEach, describe, expect, it, onTestFinished } from "vitest";
import { type DatabaseServer, startMariadb } from "../../harness/real/databaseServers.ts";
import { missingRequirement } from "../../harness/real/requirements.ts";
import { connectionCases } from "./connectionCases.ts";
import { connectTo, pausedHolderCases } from "./pausedHolderCases.ts";
import { rowFenceCases } from "./rowFenceCases.ts";
import { guardCases } from "./sqlFenceCases.ts";
import type { OpenConnection } from "./sqlWorld.ts";

const fence: SqlFence = sqlFence("mysql");
const missing: string | undefined = missingRequirement(["mariadbd"], false);

describe("on MariaDB", () => {
  let server: DatabaseServer;
  let connections: OpenConnection[];

  beforeEach(({ skip }) => skip(missing !== undefined, missing));
  beforeAll(async () => {
    if (missing !== undefined) return;
    server = await startMariadb();
    connections = await Promise.all(Array.from({ length: 8 }, () => server.connect()));
    return async () => {
      for (const connection of connections) await connection.close();
      await server[Symbol.asyncDispose]();
    };
  });

  describe("the guard row", () => {
    guardCases(fence, {
      start: () => ({ world: server, connections }),
      isRetryable: (error) => (error as { code?: string }).code === "ER_LOCK_DEADLOCK",
    });

    it("refuses a pool, whose queries may run on any connection", async () => {
      const pool = createPool({ host: "127.0.0.1" });
      await expect(fence.guard(pool, { resource: "billing", term: 1 })).rejects.toThrow(/pool/);
      await pool.end();
    });

    it.each([58, 59, 63])("can have a table name of %i characters", async (length) => {
      const [connection] = connections as [OpenConnection];
      const table = `test.${"t".repeat(length)}`;
      const long = sqlFence("mysql", { table });
      await connection.query(long.createTable);
      await long.transaction(connection, { resource: "billing", term: 1 });
      await expect(connection.query(`UPDATE ${table} SET term = 0`)).rejects.toThrow(
        length > 58 ? /constraint .quorate_/i : /constraint/i,
      );
    });

    it("distinguishes names that a collation treats as equal", async () => {
      const [connection] = connections as [OpenConnection];
      await connection.query(fence.createTable);
      await fence.transaction(connection, { resource: "case", term: 9 });
      await fence.transaction(connection, { resource: "CASE", term: 1 });
      await fence.transaction(connection, { resource: "case ", term: 1 });
    });

    it("rejects a guard outside a transaction, which would release the lock immediately", async () => {
      const [connection] = connections as [OpenConnection];
      await expect(fence.guard(connection, { resource: "outside", term: 1 })).rejects.toThrow(/SAVEPOINT/);
    });

    it("detects the implicit commit of a DDL statement", async () => {
      const [connection] = connections as [OpenConnection];
      const early = fence.transaction(connection, { resource: "schema", term: 1 }, async () => {
        await connection.query("CREATE TABLE IF NOT EXISTS passing (id INT)");
      });
      await expect(early).rejects.toMatchObject({ outcome: "unknown" });
    });

    it("restores the connection's timeouts, even after a rejection", async () => {
      const [connection] = connections as [OpenConnection];
      const timeouts = "SELECT @@SESSION.innodb_lock_wait_timeout AS wait, @@SESSION.wait_timeout AS idle";
      const before = await connection.rows(timeouts);
      await fence.transaction(connection, { resource: "timeouts", term: 2 }, async () => {
        expect(await connection.rows(timeouts)).toEqual([{ ...before[0], idle: 10 }]);
      });
      await expect(fence.transaction(connection, { resource: "timeouts", term: 1 })).rejects.toThrow(
        /term 2/,
      );
      expect(await connection.rows(timeouts)).toEqual(before);
    });
  });

  describe("a connection", () => {
    const operation = { resource: "billing", term: 7 };
    function openPool() {
      const pool = createPool({ uri: server.url, connectionLimit: 1 });
      onTestFinished(() => pool.end());
      return () => pool.getConnection();
    }

    connectionCases(fence, { server: () => server, pool: openPool });

    it("gets one listener, however often it leaves the pool", async () => {
      const take = openPool();
      const counts = new Set<number>();
      for (let use = 0; use < 3; use += 1) {
        const connection = await take();
        await fence.transaction(connection, operation).finally(() => connection.release());
        counts.add(connection.connection.listenerCount("error"));
      }
      expect(counts.size).toBe(1);
    });

    it("is refused if it has the callback API, whose queries cannot be awaited", async () => {
      const connection = createConnection(server.url);
      onTestFinished(() => connection.promise().end());
      await expect(fence.transaction(connection, operation)).rejects.toThrow("connection.promise()");
      await fence.transaction(connection.promise(), operation);
    });

    it("may have safe updates turned on", async () => {
      const connection = await connectTo(server);
      await connection.query("SET sql_safe_updates = 1");
      const read = () => connection.rows("SELECT @@sql_safe_updates AS safe");
      expect(await fence.transaction(connection, operation, read)).toEqual([{ safe: 1 }]);
    });

    it("keeps the isolation level that was set for its next transaction", async () => {
      const connection = await connectTo(server);
      const writer = await connectTo(server);
      await writer.query("BEGIN");
      await writer.query("INSERT INTO ledger (term) VALUES (1)");
      await connection.query("SET TRANSACTION ISOLATION LEVEL READ UNCOMMITTED");
      const read = () => connection.rows("SELECT term FROM ledger");
      expect(await fence.transaction(connection, operation, read)).toEqual([{ term: 1 }]);
    });
  });

  describe("a paused holder", () => {
    pausedHolderCases(fence, {
      server: () => server,
      lockTimedOut: /Lock wait timeout/,
      async reader() {
        const core = createConnection(server.url);
        onTestFinished(() => void Reflect.get(core, "stream").destroy());
        const stall = () => {
          core.pause();
          const digits = "(SELECT 1 UNION SELECT 2 UNION SELECT 3 UNION SELECT 4)";
          return core.promise().query(`SELECT REPEAT('x', 1e6) FROM ${digits} a, ${digits} b, ${digits} c`);
        };
        return { connection: core.promise(), stall };
      },
    });
  });

  describe("the row fence", () => {
    rowFenceCases(fence, () => connections[0] as OpenConnection);

    it.each(["INT", "INT UNSIGNED", "FLOAT", "DECIMAL(10)", "VARCHAR(10)"])(
      "refuses a column of type %s, which would not keep the term outside strict mode",
      async (type) => {
        const connection = await connectTo(server);
        await connection.query("SET sql_mode = ''");
        await connection.query(`ALTER TABLE invoice MODIFY fence ${type} NOT NULL DEFAULT 0`);
        const update = { table: "invoice", key: { id: 42 }, set: { paid: 1 }, term: 1_799_000_000_001 };
        await expect(fence.updateRow(connection, update)).rejects.toThrow("BIGINT");
        expect(await connection.rows("SELECT id FROM invoice WHERE paid = 0 AND fence = 0")).toHaveLength(1);
      },
    );
  });
});
