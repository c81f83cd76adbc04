import { type SqlFence, StaleTermError, sqlFence } from "@quorate/client/fencing/sql";
import { afterAll, beforeAll, describe, expect, it, vi } from "vitest";
import { itWithSeeds } from "../../harness/seeds.ts";
import { hasFixedSeeds } from "../../harness/settings.ts";
import { allOrders, play } from "./interleavings.ts";
import { runRandomWorkload, violations } from "./randomWorkload.ts";
import { rowFenceCases } from "./rowFenceCases.ts";
import { isBusy, type SqliteWorld, sqliteWorld } from "./sqliteWorld.ts";
import { freshTables, ledgerTerms, type OpenConnection, writeLedger } from "./sqlWorld.ts";

const fence: SqlFence = sqlFence("sqlite");
let world: SqliteWorld;
let connections: [OpenConnection, OpenConnection];

beforeAll(async () => {
  world = sqliteWorld();
  connections = [await world.connect(), await world.connect()];
});

afterAll(() => world[Symbol.dispose]());

describe("the guard row on SQLite", () => {
  it("rejects a term only after a newer term has been used", async () => {
    const [mine, other] = connections;
    await freshTables(world, mine, fence.createTable);
    const operation = (connection: OpenConnection, term: number): Promise<void> =>
      fence.transaction(connection, { resource: "billing", term }, () => writeLedger(connection, term));
    await operation(mine, 7);
    await operation(other, 9);
    await expect(operation(mine, 7)).rejects.toMatchObject({ code: "STALE_TERM", term: 7, highest: 9 });
    await operation(other, 9);
    expect(await ledgerTerms(mine)).toEqual([7, 9, 9]);
    expect(await mine.rows("SELECT typeof(term) AS kind FROM quorate_fence")).toEqual([{ kind: "integer" }]);
  });

  it("explains that the terms of different messages cannot share a resource", async () => {
    const [mine] = connections;
    await freshTables(world, mine, fence.createTable);
    await fence.transaction(mine, { resource: "orders", term: 9 });
    await expect(fence.transaction(mine, { resource: "orders", term: 7 })).rejects.toThrow(
      /message.term orders only the deliveries of one message.*one per message.id, or take one lock/,
    );
  });

  it("serializes two transactions in term order, in every interleaving", async () => {
    const seen = new Set<string>();
    for (const order of allOrders()) {
      for (const before of [undefined, 5]) {
        const result = await play(world, fence, connections, {
          order,
          before,
          terms: [7, 9],
          newerEnds: "COMMIT",
        });
        const label = `${order.join("")}: ${JSON.stringify(result)}`;
        expect(result.ledger, label).toEqual([...result.ledger].sort((a, b) => a - b));
        const committed = result.verdicts.flatMap((verdict, who) =>
          verdict === "committed" ? [[7, 9][who]] : [],
        );
        expect([...result.ledger], label).toEqual(committed);
        seen.add(result.verdicts.join());
      }
    }
    // SQLite returns a busy error instead of blocking, which counts as failed.
    expect([...seen].sort()).toEqual([
      "committed,committed",
      "committed,failed",
      "failed,committed",
      "refused,committed",
    ]);
  });

  itWithSeeds(
    "never lets an older term write after a newer one",
    { count: 3, sizes: [40] },
    async (seed, operations) => {
      const report = await runRandomWorkload(world, fence, connections, {
        seed,
        operations,
        isRetryable: isBusy,
      });
      expect(violations(report)).toEqual([]);
      if (hasFixedSeeds) expect(report.refused).toBeGreaterThan(5);
    },
  );

  it("guards several resources in one transaction, and fails if any term is stale", async () => {
    const [connection] = connections;
    await freshTables(world, connection, fence.createTable);
    const both = (orders: number, invoices: number): Promise<void> =>
      fence.transaction(connection, { resource: "invoices", term: invoices }, async () => {
        await fence.guard(connection, { resource: "orders", term: orders });
        await writeLedger(connection, invoices);
      });
    await both(3, 7);
    await both(4, 7);
    await expect(both(3, 8)).rejects.toMatchObject({ code: "STALE_TERM", resource: "orders", highest: 4 });
    // The whole transaction was rolled back, so term 8 was not recorded for invoices.
    await both(4, 7);
    expect(await ledgerTerms(connection)).toEqual([7, 7, 7]);
  });

  it("detects work that ends the guarded transaction", async () => {
    const [mine] = connections;
    const early = fence.transaction(mine, { resource: "early", term: 3 }, () => mine.query("COMMIT"));
    await expect(early).rejects.toMatchObject({ outcome: "unknown" });
    await expect(fence.transaction(mine, { resource: "early", term: 2 })).rejects.toBeInstanceOf(
      StaleTermError,
    );
  });

  it("rejects a second transaction on a connection without affecting the first", async () => {
    const [mine] = connections;
    await freshTables(world, mine, fence.createTable);
    const first = fence.transaction(mine, { resource: "busy", term: 3 }, () => writeLedger(mine, 3));
    const second = fence.transaction(mine, { resource: "busy", term: 4 }, () => writeLedger(mine, 4));
    await expect(second).rejects.toMatchObject({ code: "INVALID_ARGUMENT", outcome: "none" });
    await first;
    const within = fence.transaction(mine, { resource: "busy", term: 5 }, () =>
      fence.transaction(mine, { resource: "other", term: 1 }),
    );
    await expect(within).rejects.toThrow(/has a guarded transaction in progress/);
    expect(await ledgerTerms(mine)).toEqual([3]);
  });

  it("does not roll back a transaction that the caller opened", async () => {
    const [mine] = connections;
    await freshTables(world, mine, fence.createTable);
    await mine.query("BEGIN IMMEDIATE", []);
    await writeLedger(mine, 1);
    await expect(fence.transaction(mine, { resource: "open", term: 2 })).rejects.toThrow(
      /within a transaction/,
    );
    await mine.query("COMMIT", []);
    expect(await ledgerTerms(mine)).toEqual([1]);
  });

  it("closes a connection only if its rollback fails with the transaction still open", async () => {
    const [mine] = connections;
    const operation = { resource: "closing", term: 1 };
    const end = vi.fn();
    const ended = fence.transaction({ query: mine.query, end }, operation, () => mine.query("ROLLBACK"));
    await expect(ended).rejects.toThrow("ended early");
    expect(end).not.toHaveBeenCalled();

    const failing = { query: mine.query, end };
    const broken = fence.transaction(failing, operation, () => {
      failing.query = () => Promise.reject(new Error("disk I/O error"));
    });
    await expect(broken).rejects.toThrow("ended early");
    expect(end).toHaveBeenCalledOnce();
    await mine.query("ROLLBACK");
  });

  it("rejects guard() outside a transaction, like the other databases", async () => {
    const [mine] = connections;
    const guard = fence.guard(mine, { resource: "outside", term: 3 });
    await expect(guard).rejects.toThrow(/outside of a transaction/);
    await mine.query("BEGIN IMMEDIATE", []);
    await fence.guard(mine, { resource: "outside", term: 1 });
    await mine.query("ROLLBACK", []);
    expect(await mine.rows("SELECT * FROM quorate_fence WHERE resource = 'outside'")).toEqual([]);
  });
});

describe("the row fence on SQLite", () => {
  rowFenceCases(fence, () => connections[0]);
});
