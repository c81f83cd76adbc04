/** The guard row and the row fence on Debian's PostgreSQL, through the driver pg. */
import { type SqlFence, sqlFence } from "@quorate/client/fencing/sql";
import { Client, Pool } from "pg";
import { beforeAll, beforeEach, describe, expect, it, onTestFinished } from "vitest";
import { type DatabaseServer, startPostgresql } from "../../harness/real/databaseServers.ts";
import { postgresqlIsMissing } from "../../harness/real/requirements.ts";
import { connectionCases } from "./connectionCases.ts";
import { connectTo, forms, pausedHolderCases, pauseIn } from "./pausedHolderCases.ts";
import { rowFenceCases } from "./rowFenceCases.ts";
import { guardCases } from "./sqlFenceCases.ts";
import { ledgerTerms, type OpenConnection, writeLedger } from "./sqlWorld.ts";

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

  describe("a connection", () => {
    connectionCases(fence, {
      server: () => server,
      pool() {
        const pool = new Pool({ connectionString: server.url, max: 1 });
        onTestFinished(() => pool.end());
        return () => pool.connect();
      },
    });

    it("is refused in a transaction that has failed", async () => {
      const connection = await connectTo(server);
      await expect(connection.query("BEGIN; SELECT 1 / 0")).rejects.toThrow("division by zero");
      const refused = fence.transaction(connection, { resource: "billing", term: 7 });
      await expect(refused).rejects.toThrow(expect.objectContaining({ code: "INVALID_ARGUMENT" }));
    });

    it("gets no idle timeout from guard() behind an adapter, where its error could be uncaught", async () => {
      const adapter = await connectTo(server);
      await adapter.query("BEGIN");
      await fence.guard(adapter, { resource: "billing", term: 7 });
      const idle = await adapter.rows("SHOW idle_in_transaction_session_timeout");
      expect(idle).toEqual([{ idle_in_transaction_session_timeout: "0" }]);
    });
  });

  describe("a paused holder", () => {
    async function open(url: string): Promise<Client> {
      const client = new Client(url);
      await client.connect();
      onTestFinished(() => void client.connection.stream.destroy());
      return client;
    }

    pausedHolderCases(fence, {
      server: () => server,
      lockTimedOut: /lock timeout/,
      async reader() {
        const connection = await open(server.url);
        const stall = () => {
          connection.connection.stream.pause();
          return connection.query("SELECT repeat('x', 200) FROM generate_series(1, 200000)");
        };
        return { connection, stall };
      },
    });

    it("is outwaited in guard() by a role that may not end its session", async () => {
      const admin = await connectTo(server);
      await admin.query("CREATE USER weak PASSWORD 'secret'; GRANT ALL ON quorate_fence TO weak");
      const old = await open(server.url);
      const next = await open(server.url.replace("postgres@", "weak:secret@"));
      const quick = sqlFence("postgresql", { lockTimeoutMs: 6_000, idleTimeoutMs: 3_000 });
      const run = (work: () => unknown) => forms.guard(quick, old, { resource: "billing", term: 7 }, work);
      const resume = await pauseIn(run, () => writeLedger(old, 7));
      await quick.transaction(next, { resource: "billing", term: 9 });
      expect(await resume()).toBe("failed");
      expect(await ledgerTerms(admin)).toEqual([]);
    });
  });

  describe("the row fence", () => {
    rowFenceCases(fence, () => connections[0] as OpenConnection);

    it("refuses a column that rounds the term", async () => {
      const [connection] = connections as [OpenConnection];
      await connection.query("ALTER TABLE invoice ALTER fence TYPE real");
      const update = { table: "invoice", key: { id: 42 }, set: { paid: 1 }, term: 3_220_181_232_432 };
      await expect(fence.updateRow(connection, update)).rejects.toThrow(/cannot hold the term.*BIGINT/);
    });
  });
});
