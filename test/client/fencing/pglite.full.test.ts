import { type SqlFence, StaleTermError, sqlFence } from "@quorate/client/fencing/sql";
import { afterAll, beforeAll, beforeEach, describe, expect, it } from "vitest";
import { type PGliteWorld, pgliteWorld } from "./pgliteWorld.ts";
import { runRandomWorkload, violations } from "./randomWorkload.ts";
import { rowFenceCases } from "./rowFenceCases.ts";
import { freshTables, ledgerTerms, type OpenConnection, writeLedger } from "./sqlWorld.ts";

const fence: SqlFence = sqlFence("postgresql");
let world: PGliteWorld;
let connection: OpenConnection;

beforeAll(async () => {
  world = await pgliteWorld();
  connection = await world.connect();
});

afterAll(async () => {
  await world[Symbol.asyncDispose]();
});

beforeEach(async () => {
  await freshTables(world, connection, fence.createTable);
});

async function operation(term: number): Promise<void> {
  await fence.transaction(connection, { resource: "billing", term }, () => writeLedger(connection, term));
}

describe("the guard row on PGlite", () => {
  it("accepts equal and newer terms, and rejects an older term with details", async () => {
    await operation(7);
    await operation(7);
    await operation(9);
    const refusal = await operation(7).catch((error: unknown) => error);
    expect(refusal).toBeInstanceOf(StaleTermError);
    expect(refusal).toMatchObject({ code: "STALE_TERM", term: 7, highest: 9, resource: "billing" });
    expect(refusal).toMatchObject({ retryable: false, outcome: "none" });
    expect(await ledgerTerms(connection)).toEqual([7, 7, 9]);
  });

  it("sets no idle timeout, because PGlite hangs when one expires", async () => {
    const show = () => connection.rows("SHOW idle_in_transaction_session_timeout");
    expect(await fence.transaction(connection, { resource: "billing", term: 1 }, show)).toEqual([
      { idle_in_transaction_session_timeout: "0" },
    ]);
  });

  it("tracks each resource separately", async () => {
    await fence.transaction(connection, { resource: "billing", term: 9 });
    await fence.transaction(connection, { resource: "Billing", term: 1 });
    await expect(fence.transaction(connection, { resource: "billing", term: 8 })).rejects.toThrow(/term 9/);
  });

  it("accepts the maximum term", async () => {
    await operation(Number.MAX_SAFE_INTEGER);
    await expect(operation(Number.MAX_SAFE_INTEGER - 1)).rejects.toBeInstanceOf(StaleTermError);
  });

  it("returns the work's result, or rolls back and rethrows its error", async () => {
    const named = { resource: "billing", term: 3 };
    expect(await fence.transaction(connection, named, () => "done")).toBe("done");
    const failing = fence.transaction(connection, { ...named, term: 5 }, async () => {
      await writeLedger(connection, 5);
      throw new Error("the work's own");
    });
    await expect(failing).rejects.toThrow("the work's own");
    expect(await ledgerTerms(connection)).toEqual([]);
    // The newer term was rolled back, so the older one is still accepted.
    await operation(4);
  });

  it("reports outcome unknown if the work ends the transaction", async () => {
    const early = fence.transaction(connection, { resource: "billing", term: 3 }, async () => {
      await connection.query("COMMIT");
      await writeLedger(connection, 3);
    });
    await expect(early).rejects.toMatchObject({ code: "INVALID_ARGUMENT", outcome: "unknown" });
  });

  it("detects an ignored database error, after which COMMIT would silently roll back", async () => {
    const silent = fence.transaction(connection, { resource: "billing", term: 3 }, async () => {
      await writeLedger(connection, 3);
      await connection.query("SELECT 1 / 0").catch(() => {});
    });
    await expect(silent).rejects.toMatchObject({ outcome: "unknown" });
    expect(await ledgerTerms(connection)).toEqual([]);
  });

  it("guards the caller's transaction, and fails outside a transaction", async () => {
    await connection.query("BEGIN");
    await fence.guard(connection, { resource: "billing", term: 3 });
    await writeLedger(connection, 3);
    await connection.query("COMMIT");
    expect(await ledgerTerms(connection)).toEqual([3]);
    await expect(fence.guard(connection, { resource: "billing", term: 4 })).rejects.toThrow(
      /transaction block/,
    );
    await operation(3);
  });

  it.each([1, 2, 3])(
    "never lets an older term write after a newer one (random workload, seed %i)",
    async (seed) => {
      const report = await runRandomWorkload(world, fence, [connection], {
        seed,
        operations: 60,
        isRetryable: () => false,
      });
      expect(violations(report)).toEqual([]);
      expect(report.committed.length).toBeGreaterThan(10);
    },
  );
});

describe("the row fence on PGlite", () => {
  rowFenceCases(fence, () => connection);
});
