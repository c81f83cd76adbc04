/** The guard row and the row fence on Debian's PostgreSQL, through the driver pg. */
import { type SqlFence, sqlFence } from "@quorate/client/fencing/sql";
import { Pool } from "pg";
import { beforeAll, beforeEach, describe, expect, it } from "vitest";
import { type DatabaseServer, startPostgresql } from "../../harness/real/databaseServers.ts";
import { postgresqlIsMissing } from "../../harness/real/requirements.ts";
import { rowFenceCases } from "./rowFenceCases.ts";
import { guardCases } from "./sqlFenceCases.ts";
import type { OpenConnection } from "./sqlWorld.ts";

const fence: SqlFence = sqlFence("postgresql");

describe("on PostgreSQL", () => {
  let server: DatabaseServer;
  let connections: OpenConnection[];

  beforeEach(({ skip }) => skip(postgresqlIsMissing !== undefined, postgresqlIsMissing));
  beforeAll(async () => {
    if (postgresqlIsMissing !== undefined) return;
    server = await startPostgresql();
    connections = await Promise.all(Array.from({ length: 8 }, () => server.connect()));
    return async () => {
      for (const connection of connections) await connection.close();
      await server[Symbol.asyncDispose]();
    };
  });

  describe("the guard row", () => {
    guardCases(fence, {
      start: () => ({ world: server, connections }),
      isRetryable: (error) => /40001|40P01/.test((error as { code?: string }).code ?? ""),
      lockTimedOut: /lock timeout/,
    });

    it("refuses a pool, whose queries may run on any connection", async () => {
      await expect(fence.guard(new Pool(), { resource: "billing", term: 1 })).rejects.toThrow(/pool/);
    });

    it("reports why it cannot create the table", async () => {
      const [connection] = connections as [OpenConnection];
      const create = (table: string) => connection.query(sqlFence("postgresql", { table }).createTable);
      await connection.query("CREATE TYPE taken AS ENUM ('a')");
      await expect(create("public.taken")).rejects.toThrow('type "taken" already exists');
      await expect(create("missing.fence")).rejects.toThrow('schema "missing" does not exist');
    });

    it("restores the connection's timeouts", async () => {
      const [connection] = connections as [OpenConnection];
      await fence.transaction(connection, { resource: "other", term: 1 });
      expect(await connection.rows("SHOW lock_timeout")).toEqual([{ lock_timeout: "0" }]);
      const idle = await connection.rows("SHOW idle_in_transaction_session_timeout");
      expect(idle).toEqual([{ idle_in_transaction_session_timeout: "0" }]);
    });
  });

  describe("the row fence", () => {
    rowFenceCases(fence, () => connections[0] as OpenConnection);
  });
});
