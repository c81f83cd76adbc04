/**
 * Guard row tests for all SQL servers: every interleaving of two transactions, every isolation level,
 * concurrent holders, and a paused holder.
 */
import { type SqlFence, StaleTermError, sqlFence } from "@quorate/client/fencing/sql";
import { expect, it } from "vitest";
import { within } from "../../harness/real/waiting.ts";
import { allOrders, type Case, expectedVerdicts, play } from "./interleavings.ts";
import { runRandomWorkload, violations } from "./randomWorkload.ts";
import { freshTables, ledgerTerms, type OpenConnection, type SqlWorld, writeLedger } from "./sqlWorld.ts";

export interface ServerUnderTest {
  readonly world: SqlWorld;
  readonly connections: readonly OpenConnection[];
}

export interface Server {
  readonly start: () => ServerUnderTest;
  /** Returns true if the error means that the transaction must be retried. */
  readonly isRetryable: (error: unknown) => boolean;
}

type Pair = [OpenConnection, OpenConnection];

export function guardCases(fence: SqlFence, server: Server): void {
  const pair = (): Pair => server.start().connections.slice(0, 2) as Pair;
  orderCases(fence, server, pair);
  firstUse(fence, server);
  manyHolders(fence, server);
  frozenHolder(fence, server);
  staleSnapshot(fence, server, pair);
  severalResources(fence, server, pair);
}

function orderCases(fence: SqlFence, { start }: Server, pair: () => Pair): void {
  it.each<[string, Omit<Case, "terms">]>([
    ["there is no row yet", { before: undefined, newerEnds: "COMMIT" }],
    ["an older term has written before", { before: 5, newerEnds: "COMMIT" }],
    ["the old term itself has written before", { before: 7, newerEnds: "COMMIT" }],
    ["there is no row yet and the newer one rolls back", { before: undefined, newerEnds: "ROLLBACK" }],
    ["the old term has written before and the newer one rolls back", { before: 7, newerEnds: "ROLLBACK" }],
  ])("two transactions are ordered by their guards in every interleaving if %s", async (_title, setting) => {
    let waits = 0;
    for (const order of allOrders()) {
      const result = await play(start().world, fence, pair(), { order, terms: [7, 9], ...setting });
      const description = `${order.join("")}: ${JSON.stringify(result)}`;
      expect(result.verdicts, description).toEqual(expectedVerdicts(order, setting.newerEnds));
      expect(result.ledger, description).toEqual([...result.ledger].sort((a, b) => a - b));
      waits += result.waited.length;
    }
    // Overlapping transactions must wait, because the lock is held until the end.
    expect(waits).toBeGreaterThan(30);
  });

  it.each(["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"])(
    "at %s, an old term never writes after a newer one",
    async (level) => {
      const seen = new Set<string>();
      for (const before of [undefined, 7]) {
        for (const order of allOrders()) {
          const setting = { order, before, terms: [7, 9], newerEnds: "COMMIT", level } as const;
          const result = await play(start().world, fence, pair(), setting);
          expect(result.ledger, JSON.stringify(result)).toEqual([...result.ledger].sort((a, b) => a - b));
          seen.add(result.verdicts.join());
        }
      }
      expect([...seen]).toContain("committed,committed");
      expect([...seen]).toContain("refused,committed");
    },
  );
}

function firstUse(fence: SqlFence, { start }: Server): void {
  it.each([undefined, "READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"])(
    "all replicas can create the table at once (transaction: %s)",
    async (level) => {
      const { connections } = start();
      const create = async (connection: OpenConnection): Promise<void> => {
        if (level !== undefined) for (const text of begin(fence.dialect, level)) await connection.query(text);
        try {
          await connection.query(fence.createTable);
          await connection.query("SELECT term FROM quorate_fence");
        } finally {
          if (level !== undefined) await connection.query("COMMIT");
        }
      };
      for (let race = 0; race < 20; race += 1) {
        await connections[0]?.query("DROP TABLE IF EXISTS quorate_fence");
        const results = await Promise.allSettled(connections.map(create));
        expect(results.filter(({ status }) => status === "rejected")).toEqual([]);
      }
    },
  );

  it("all replicas can write the first term of a resource at once", async () => {
    const { world, connections } = start();
    await freshTables(world, connections[0] as OpenConnection, fence.createTable);
    for (let race = 0; race < 20; race += 1) {
      const resource = `first/${race}`;
      const results = await Promise.allSettled(
        connections.map((connection, at) => fence.transaction(connection, { resource, term: at + 1 })),
      );
      const errors = results.flatMap((result) => (result.status === "rejected" ? [result.reason] : []));
      expect(errors.filter((error) => !(error instanceof StaleTermError))).toEqual([]);
      expect(results.at(-1)?.status).toBe("fulfilled");
    }
  });
}

function begin(dialect: SqlFence["dialect"], level: string): string[] {
  const isolation = `ISOLATION LEVEL ${level}`;
  return dialect === "mysql" ? [`SET TRANSACTION ${isolation}`, "BEGIN"] : [`BEGIN ${isolation}`];
}

function manyHolders(fence: SqlFence, { start, isRetryable }: Server): void {
  it.each([1, 2, 3, 4])(
    "with eight concurrent holders, an old term never writes after a newer one (seed %i)",
    async (seed) => {
      const { world, connections } = start();
      const report = await runRandomWorkload(world, fence, connections, {
        seed,
        operations: 25,
        isRetryable,
      });
      expect(violations(report)).toEqual([]);
      expect(report.refused).toBeGreaterThan(20);
      expect(report.committed.length).toBeGreaterThan(20);
    },
  );
}

function frozenHolder(fence: SqlFence, { start }: Server): void {
  it("the database rolls back an idle transaction", async () => {
    const { world, connections } = start();
    const [frozen, next] = connections as [OpenConnection, OpenConnection];
    const extra = await world.connect();
    await freshTables(world, next, fence.createTable);
    const impatient = sqlFence(fence.dialect, { idleTimeoutMs: 1_000 });
    let wakeUp = (): void => {};
    const sleeps = new Promise<void>((resolve) => {
      wakeUp = resolve;
    });
    let locked = (): void => {};
    const hasLock = new Promise<void>((resolve) => {
      locked = resolve;
    });
    const old = impatient.transaction(extra, { resource: "billing", term: 7 }, async () => {
      await writeLedger(extra, 7);
      locked();
      await sleeps;
      await writeLedger(extra, 7);
    });
    const oldEnded = old.catch((error: unknown) => error);
    await hasLock;
    const newer = fence.transaction(next, { resource: "billing", term: 9 }, () => writeLedger(next, 9));
    await within("the newer term's transaction", newer, 6_000);
    wakeUp();
    expect(await oldEnded).toBeInstanceOf(Error);
    expect(await ledgerTerms(next)).toEqual([9]);
    const again = fence.transaction(frozen, { resource: "billing", term: 7 });
    await expect(again).rejects.toBeInstanceOf(StaleTermError);
    await extra.close().catch(() => {});
  });
}

function staleSnapshot(fence: SqlFence, { start, isRetryable }: Server, pair: () => Pair): void {
  it("rejects a stale term even if the transaction reads from an old snapshot", async () => {
    const [old, newer] = pair();
    await freshTables(start().world, old, fence.createTable);
    await fence.transaction(old, { resource: "billing", term: 7 });
    await old.query("START TRANSACTION");
    if (fence.dialect === "postgresql") await old.query("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ");
    await old.rows("SELECT term FROM quorate_fence");
    await fence.transaction(newer, { resource: "billing", term: 9 });
    const guarded = fence.guard(old, { resource: "billing", term: 7 }).catch((error: unknown) => error);
    const refusal = await guarded;
    await old.query("ROLLBACK");
    // PostgreSQL raises a serialization error, while MariaDB reads the current row.
    expect(refusal instanceof StaleTermError || isRetryable(refusal), String(refusal)).toBe(true);
  });
}

function severalResources(fence: SqlFence, { start }: Server, pair: () => Pair): void {
  it("guards several resources in one transaction, and rejects it if any term is stale", async () => {
    const [connection] = pair();
    await freshTables(start().world, connection, fence.createTable);
    const both = (orders: number, invoices: number): Promise<void> =>
      fence.transaction(connection, { resource: "invoices", term: invoices }, async () => {
        await fence.guard(connection, { resource: "orders", term: orders });
        await writeLedger(connection, invoices);
      });
    await both(3, 7);
    await both(4, 7);
    await expect(both(3, 8)).rejects.toMatchObject({ code: "STALE_TERM", resource: "orders", highest: 4 });
    // The whole transaction was rolled back, so term 8 was not recorded for the invoices.
    await both(4, 7);
    expect(await ledgerTerms(connection)).toEqual([7, 7, 7]);
  });
}
