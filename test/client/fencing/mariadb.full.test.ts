/** The guard row and the row fence on Debian's MariaDB, through the driver mysql2. */
import { type SqlFence, sqlFence } from "@quorate/client/fencing/sql";
import { createPool } from "mysql2/promise";
import { beforeAll, beforeEach, describe, expect, it } from "vitest";
import { type DatabaseServer, startMariadb } from "../../harness/real/databaseServers.ts";
import { missingRequirement } from "../../harness/real/requirements.ts";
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
      lockTimedOut: /Lock wait timeout/,
    });

    it("refuses a pool, whose queries may run on any connection", async () => {
      const pool = createPool({ host: "127.0.0.1" });
      await expect(fence.guard(pool, { resource: "billing", term: 1 })).rejects.toThrow(/pool/);
      await pool.end();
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
        expect(await connection.rows(timeouts)).toEqual([{ wait: 5, idle: 10 }]);
      });
      await expect(fence.transaction(connection, { resource: "timeouts", term: 1 })).rejects.toThrow(
        /term 2/,
      );
      expect(await connection.rows(timeouts)).toEqual(before);
    });
  });

  describe("the row fence", () => {
    rowFenceCases(fence, () => connections[0] as OpenConnection);
  });
});
