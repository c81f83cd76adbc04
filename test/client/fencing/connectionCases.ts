/** `transaction()` commits exactly its own work, or nothing, on all SQL servers. */
import { type SqlConnection, type SqlFence, sqlFence } from "@quorate/client/fencing/sql";
import { beforeEach, expect, it } from "vitest";
import type { DatabaseServer } from "../../harness/real/databaseServers.ts";
import { connectTo } from "./pausedHolderCases.ts";
import { freshTables, ledgerTerms, type OpenConnection, writeLedger } from "./sqlWorld.ts";

export interface Pooling {
  readonly server: () => DatabaseServer;
  /** Creates a pool of one connection without any listener, and returns the function that takes the connection. */
  readonly pool: () => () => Promise<SqlConnection & { release(): void }>;
}

const operation = { resource: "billing", term: 7 };

/** Makes `connection` lose its rollbacks, as pg does behind a statement that outlasts `query_timeout`. */
function dropRollbacks(connection: SqlConnection): void {
  const query = connection.query.bind(connection);
  connection.query = (text, params) =>
    text === "ROLLBACK" ? Promise.reject(new Error("Query read timeout")) : query(text, params);
}

function failAfterWrite(fence: SqlFence, connection: SqlConnection): Promise<void> {
  const failing = fence.transaction(connection, operation, async () => {
    await writeLedger(connection, 1);
    throw new Error("the work's own");
  });
  return expect(failing).rejects.toThrow("the work's own");
}

export function connectionCases(fence: SqlFence, { server, pool }: Pooling): void {
  let own: OpenConnection;
  beforeEach(async () => {
    own = await connectTo(server());
    await freshTables(server(), own, fence.createTable);
  });

  it.each(["COMMIT", "ROLLBACK"])("is refused in a transaction, which can still %s", async (end) => {
    await own.query("BEGIN");
    const refusal = { code: "INVALID_ARGUMENT", outcome: "none" };
    await expect(fence.transaction(own, operation)).rejects.toMatchObject(refusal);
    await writeLedger(own, 1);
    await expect(fence.transaction(own, operation)).rejects.toThrow(
      expect.objectContaining({ code: "INVALID_ARGUMENT" }),
    );
    await own.query(end);
    await fence.transaction(own, operation, () => writeLedger(own, 7));
    expect(await ledgerTerms(own)).toEqual(end === "COMMIT" ? [1, 7] : [7]);
  });

  it("is closed if its rollback fails, so that the pool replaces it", async () => {
    const take = pool();
    const first = await take();
    dropRollbacks(first);
    await failAfterWrite(fence, first);
    first.release();
    const second = await take();
    await fence.transaction(second, operation, () => writeLedger(second, 7)).finally(() => second.release());
    expect(await ledgerTerms(own)).toEqual([7]);
  });

  it("is refused after a failed rollback if it cannot be closed, until that transaction ends", async () => {
    const adapter = { query: own.query };
    dropRollbacks(adapter);
    await failAfterWrite(fence, adapter);
    await expect(fence.transaction(own, operation)).rejects.toThrow(
      expect.objectContaining({ code: "INVALID_ARGUMENT" }),
    );
    await expect(fence.guard(adapter, operation)).rejects.toThrow("A rollback has failed");
    await own.query("ROLLBACK");
    await fence.transaction(adapter, operation, () => fence.guard(adapter, { resource: "orders", term: 1 }));
    expect(await ledgerTerms(own)).toEqual([]);
  });

  it("reports the idle timeout by a rejection, not by an uncaught event", async () => {
    const connection = await pool()();
    const idle = sqlFence(fence.dialect, { idleTimeoutMs: 1_000 }).transaction(
      connection,
      operation,
      async () => {
        await writeLedger(connection, 7);
        // The same term can only wait for the idle timeout.
        await fence.transaction(own, operation);
      },
    );
    await expect(idle.finally(() => connection.release())).rejects.toThrow("ended early");
    expect(await ledgerTerms(own)).toEqual([]);
  });
}
