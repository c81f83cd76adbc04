/** A holder that pauses with the guard row locked, on all SQL servers. */

import { deferred } from "@quorate/base";
import {
  type FencedOperation,
  type SqlConnection,
  type SqlFence,
  sqlFence,
} from "@quorate/client/fencing/sql";
import { beforeEach, expect, it, onTestFinished } from "vitest";
import type { DatabaseServer } from "../../harness/real/databaseServers.ts";
import { pause, until } from "../../harness/real/waiting.ts";
import { freshTables, ledgerTerms, type OpenConnection, writeLedger } from "./sqlWorld.ts";

export interface Pauses {
  readonly server: () => DatabaseServer;
  /** The database's error message for a lock timeout. */
  readonly lockTimedOut: RegExp;
  /** Opens a connection with the driver. `stall` starts a large read on it, and reads nothing. */
  readonly reader: () => Promise<{ readonly connection: SqlConnection; stall(): Promise<unknown> }>;
}

type Run = (
  fence: SqlFence,
  on: SqlConnection,
  operation: FencedOperation,
  work: () => unknown,
) => Promise<unknown>;

export const forms: Readonly<Record<"transaction" | "guard", Run>> = {
  transaction: (fence, connection, operation, work) => fence.transaction(connection, operation, work),
  async guard(fence, connection, operation, work) {
    await connection.query("BEGIN", []);
    await fence.guard(connection, operation);
    await work();
    await connection.query("COMMIT", []);
  },
};

/** A term of today, whose predecessor differs in several digits of any radix that divides 36. */
const term: number = 36 ** 8;
const billing = (at: number): FencedOperation => ({ resource: "billing", term: at });

/** Opens a connection for one test. */
export async function connectTo(server: DatabaseServer): Promise<OpenConnection> {
  const connection = await server.connect();
  onTestFinished(async () => void (await Promise.allSettled([connection.close()])));
  return connection;
}

/** Pauses between two writes. Returns the function that resumes the holder, and resolves with its outcome. */
export async function pauseIn(
  run: (work: () => Promise<void>) => Promise<unknown>,
  write: () => Promise<unknown>,
): Promise<() => Promise<"committed" | "failed">> {
  const paused = deferred();
  const resumed = deferred();
  const running = run(async () => {
    await write();
    paused.resolve();
    await resumed.promise;
    await write();
  });
  await Promise.race([paused.promise, running]);
  return () => {
    resumed.resolve();
    return running.then(
      () => "committed",
      () => "failed",
    );
  };
}

interface Scene extends Pauses {
  /** Waits 2 s before it ends a session, and has no idle timeout to speak of. */
  readonly fence: SqlFence;
  hold(operation: FencedOperation, form?: keyof typeof forms, by?: SqlFence): ReturnType<typeof pauseIn>;
  /** Writes the term to the ledger on a new connection. */
  write(at: number, form?: keyof typeof forms, by?: SqlFence): Promise<unknown>;
  ledger(): Promise<number[]>;
}

export function pausedHolderCases({ dialect }: SqlFence, pauses: Pauses): void {
  const fence = sqlFence(dialect, { lockTimeoutMs: 6_000, idleTimeoutMs: 600_000 });
  const connect = () => connectTo(pauses.server());
  const scene: Scene = {
    ...pauses,
    fence,
    async hold(operation, form = "transaction", by = fence) {
      const connection = await connect();
      const run = (work: () => unknown) => forms[form](by, connection, operation, work);
      return pauseIn(run, () => writeLedger(connection, operation.term));
    },
    async write(at, form = "transaction", by = fence) {
      const connection = await connect();
      return forms[form](by, connection, billing(at), () => writeLedger(connection, at));
    },
    ledger: async () => ledgerTerms(await connect()),
  };
  beforeEach(async () => freshTables(pauses.server(), await connect(), fence.createTable));
  endedSessions(scene);
  sparedSessions(scene);
  ownTimeouts(scene);
}

function endedSessions({ fence, hold, write, ledger, reader }: Scene): void {
  it("fails none of several waiting successors, if its transaction was the first on the resource", async () => {
    const resume = await hold(billing(term - 1));
    // The first ends the session while the others wait for the row.
    await Promise.all([0, 400, 800, 1_200, 1_600].map((ms) => pause(ms).then(() => write(term))));
    expect([await resume(), await ledger()]).toEqual(["failed", Array(5).fill(term)]);
  });

  it("does not fail the first call of its successor, with default options", async () => {
    const standard = sqlFence(fence.dialect);
    const resume = await hold(billing(term - 1), "guard", standard);
    await write(term, "guard", standard);
    expect(await resume()).toBe("failed");
    expect(await ledger()).toEqual([term]);
  });

  it("loses its session in transaction(), while several calls of its successor wait", async () => {
    await write(1);
    const resume = await hold(billing(term));
    await Promise.all([write(term + 1), write(term + 1, "guard"), write(term + 1)]);
    expect(await resume()).toBe("failed");
    expect(await ledger()).toEqual([1, term + 1, term + 1, term + 1]);
  });

  it("loses its session in a large read", async () => {
    const { connection, stall } = await reader();
    const stalled = deferred();
    const reading = fence.transaction(connection, billing(7), () =>
      Promise.all([stall(), stalled.resolve()]),
    );
    void Promise.allSettled([reading]);
    await Promise.race([stalled.promise, reading]);
    await write(term);
    expect(await ledger()).toEqual([term]);
  });
}

function sparedSessions({ fence, hold, write, ledger, server, lockTimedOut }: Scene): void {
  it.each([
    ["the same", term],
    ["a newer", term + 1],
  ])("keeps its session if it has %s term", async (_title, held) => {
    const resume = await hold(billing(held), "guard");
    const impatient = sqlFence(fence.dialect, { lockTimeoutMs: 300 });
    await expect(write(term, "transaction", impatient)).rejects.toThrow(lockTimedOut);
    expect(await resume()).toBe("committed");
    expect(await ledger()).toEqual([held, held]);
  });

  it("is the only one that loses its session", async () => {
    const earlier = await connectTo(server());
    await forms.guard(fence, earlier, billing(5), () => {});
    await earlier.query("BEGIN");
    await writeLedger(earlier, 5);
    const other = sqlFence(fence.dialect, { table: "other_fence" });
    await (await connectTo(server())).query(other.createTable);
    const resumes = [
      await hold({ resource: "orders", term: 6 }),
      await hold(billing(7), "guard", other),
      await hold(billing(8)),
    ];
    await write(9);
    await earlier.query("COMMIT");
    const outcomes: string[] = [];
    for (const resume of resumes) outcomes.push(await resume());
    expect(outcomes).toEqual(["committed", "committed", "failed"]);
    expect(await ledger()).toEqual([5, 6, 7, 9, 6, 7]);
    const rows = await earlier.rows("SELECT term FROM quorate_fence ORDER BY term");
    expect(rows.map((row) => Number(row.term))).toEqual([6, 9]);
  });

  it("is outwaited if it has not announced itself, as in version 0.1.0", async () => {
    const old = await connectTo(server());
    const idle =
      fence.dialect === "mysql" ? "wait_timeout = 10" : "idle_in_transaction_session_timeout = '10s'";
    for (const text of [`SET ${idle}`, "BEGIN", "INSERT INTO quorate_fence VALUES ('billing', 7)"]) {
      await old.query(text);
    }
    await write(9, "transaction", sqlFence(fence.dialect));
    expect(await ledger()).toEqual([9]);
  });
}

function ownTimeouts({ fence, hold, server }: Scene): void {
  it.each(["transaction", "guard"] as const)(
    "leaves the work of a successor's %s() its own lock timeout",
    async (form) => {
      const name = fence.dialect === "mysql" ? "innodb_lock_wait_timeout" : "lock_timeout";
      const show = fence.dialect === "mysql" ? `SELECT @@${name}` : `SHOW ${name}`;
      const next = await connectTo(server());
      await next.query(`SET ${name} = 77`);
      const own = await next.rows(show);
      const resume = await hold(billing(7));
      let seen: unknown;
      const waiting = forms[form](fence, next, billing(7), async () => {
        seen = await next.rows(show);
      });
      await until("the successor waits", () => next.isWaiting());
      await resume();
      await waiting;
      expect(seen).toEqual(own);
    },
  );
}
