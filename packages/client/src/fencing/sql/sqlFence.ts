/**
 * Runs fenced SQL over a connection. For safety, any result other than a clear success is treated as an error.
 *
 *   BEGIN ─▶ timeouts ─▶ SAVEPOINT ─▶ claim ─▶ your work ─▶ RELEASE ─▶ COMMIT
 *                                       │ newer term: StaleTermError, ROLLBACK
 */
import { invalidArgument, QuorateError, requireFunction } from "@quorate/base";
import { integer, optionSet, parseOptions, text, withDefault } from "@quorate/base/options";
import { checkedOperation, type FencedOperation, StaleTermError } from "../term.ts";
import {
  beginStatements,
  cleanupStatements,
  guardSavepoint,
  quotedName,
  type SqlDialect,
  type SqlStatement,
  savepoint,
  sqlDialects,
  type Timeouts,
  unknownDialect,
} from "./dialects.ts";
import {
  affectedRows,
  execute,
  requireConnection,
  requireQuery,
  type SqlConnection,
  termIn,
} from "./driver.ts";
import {
  createTable,
  type GuardStatements,
  guardStatements,
  type RowUpdate,
  rowStatements,
} from "./statements.ts";

export interface SqlFenceOptions {
  /** The table of guard rows, as `name` or `schema.name`. Default: `quorate_fence`. */
  readonly table?: string;
  /**
   * How long to wait for another holder's transaction to unlock the guard row, from 1 to 3,600,000 ms. Ignored for
   * SQLite and PGlite. Default: 5,000.
   */
  readonly lockTimeoutMs?: number;
  /**
   * How long a transaction may be idle before the database aborts it, from 1 to 3,600,000 ms. This limits how
   * long a paused holder blocks its successor. Ignored for SQLite and PGlite, and rounded up to seconds for MySQL.
   * Default: 10,000.
   */
  readonly idleTimeoutMs?: number;
}

export interface SqlFence {
  readonly dialect: SqlDialect;
  /**
   * One SQL statement that creates the guard table if it does not exist. All replicas may run it at once. In MySQL, it
   * commits an open transaction, as all DDL statements do.
   */
  readonly createTable: string;
  /**
   * Checks the term inside your own transaction, and locks the guard row until that transaction ends. Call this method
   * before any other statement of the transaction. If you guard several resources, always guard them in the same order
   * to avoid deadlocks.
   *
   * Rejects with `StaleTermError` or a database error. In both cases, roll back.
   */
  guard(connection: SqlConnection, operation: FencedOperation): Promise<void>;
  /**
   * Runs `work` in a new guarded transaction, commits, and returns the result. A new holder can call this method
   * without `work` before it reads any data. After the commit, no holder with an older term can write.
   *
   * Rejects with `StaleTermError` (nothing was written), the error from `work` (after a rollback), or a
   * database error. If `COMMIT` fails, the outcome is unknown.
   */
  transaction<Result = void>(
    connection: SqlConnection,
    operation: FencedOperation,
    work?: () => Result | Promise<Result>,
  ): Promise<Result>;
  /**
   * Updates one row that has a fence column. Returns false if the row does not exist. Rejects with `StaleTermError` if
   * the row has a newer term.
   */
  updateRow(connection: SqlConnection, update: RowUpdate): Promise<boolean>;
}

const fenceOptions = optionSet<SqlFenceOptions, keyof SqlFenceOptions>({
  table: withDefault(text, "quorate_fence"),
  lockTimeoutMs: withDefault(integer(1, 3_600_000), 5_000),
  idleTimeoutMs: withDefault(integer(1, 3_600_000), 10_000),
});

/** Creates a SQL fence. Throws `INVALID_ARGUMENT` for an invalid dialect, table name or option. */
export function sqlFence(dialect: SqlDialect, options: SqlFenceOptions = {}): SqlFence {
  if (!sqlDialects.includes(dialect)) return unknownDialect(dialect as never);
  const { table: tableName, ...timeouts } = parseOptions(fenceOptions, options, "sqlFence()");
  const table = quotedName(dialect, tableName, "table");

  function statementsOf(operation: FencedOperation): GuardStatements {
    return guardStatements(dialect, table, checkedOperation(operation));
  }

  return {
    dialect,
    createTable: createTable(dialect, table),
    async guard(connection, given) {
      const operation = checkedOperation(given);
      requireConnection(connection);
      const statements = statementsOf(operation);
      if (dialect === "sqlite") await requireTransaction(connection);
      // The row lock lasts only inside a transaction, so use a savepoint to check that a transaction is open. If none
      // is open, PostgreSQL rejects the SAVEPOINT, and MySQL rejects the RELEASE.
      await execute(connection, bare(`SAVEPOINT ${guardSavepoint}`));
      await claim(connection, operation, statements);
      await execute(connection, bare(`RELEASE SAVEPOINT ${guardSavepoint}`));
    },
    async transaction(connection, given, work) {
      if (work !== undefined) requireFunction(work, "The work");
      const operation = checkedOperation(given);
      requireConnection(connection);
      const statements = statementsOf(operation);
      return exclusively(connection, () =>
        fenced(connection, { dialect, timeouts }, async () => {
          await execute(connection, bare(`SAVEPOINT ${savepoint}`));
          await claim(connection, operation, statements);
          return (await work?.()) as never;
        }),
      );
    },
    updateRow: (connection, update) => updateRow(connection, dialect, update),
  };
}

function bare(text: string): SqlStatement {
  return { text, params: [] };
}

async function claim(
  connection: SqlConnection,
  { resource, term }: FencedOperation,
  statements: GuardStatements,
): Promise<void> {
  const claimed = termIn(await execute(connection, statements.claim));
  if (statements.decidedBy === "claim" && claimed === term) return;
  const found = termIn(await execute(connection, statements.lookup));
  if (statements.decidedBy === "lookup" && found === term) return;
  if (found !== undefined && found > term) throw new StaleTermError(resource, term, found);
  throw invalidArgument(
    `Expected term ${term} in the guard row of ${JSON.stringify(resource)}, but found ${found ?? "none"}. ` +
      "Check that the table matches createTable and that query() returns the rows of every statement.",
  );
}

/** Connections with a guarded transaction in progress. */
const busyConnections = new WeakSet<SqlConnection>();

/**
 * Allows one guarded transaction per connection. A second transaction would join or end the first, leaving
 * some writes unguarded. The second transaction is rejected, because queuing it could cause a deadlock: if the first
 * transaction's work started the second transaction, each would wait for the other forever.
 */
async function exclusively<Result>(connection: SqlConnection, run: () => Promise<Result>): Promise<Result> {
  if (busyConnections.has(connection)) {
    throw invalidArgument(
      "This connection already has a guarded transaction in progress. Nothing was sent. " +
        "Wait for that transaction to end, or use another connection. " +
        "To fence several resources in one transaction, use guard().",
    );
  }
  busyConnections.add(connection);
  try {
    return await run();
  } finally {
    busyConnections.delete(connection);
  }
}

/**
 * Rejects if no transaction is open. SQLite needs this separate check, because its SAVEPOINT implicitly starts a
 * transaction instead of failing.
 */
async function requireTransaction(connection: SqlConnection): Promise<void> {
  try {
    await execute(connection, bare("BEGIN"));
  } catch {
    // A transaction is already open, and the failed BEGIN does not affect it.
    return;
  }
  await execute(connection, bare("ROLLBACK"));
  throw invalidArgument(
    "guard() was called outside of a transaction. Run BEGIN IMMEDIATE first. Nothing was written.",
  );
}

async function fenced<Result>(
  connection: SqlConnection,
  { dialect, timeouts }: { dialect: SqlDialect; timeouts: Timeouts },
  work: () => Promise<Result>,
): Promise<Result> {
  let isOpen = false;
  try {
    for (const statement of beginStatements(dialect, timeouts)) await execute(connection, statement);
    isOpen = true;
    const result = await work();
    await requireSameTransaction(connection);
    await execute(connection, bare("COMMIT"));
    return result;
  } catch (error) {
    // Report the original error even if the rollback fails. If the connection was lost, the database rolls back by
    // itself. Skip the rollback if BEGIN failed in SQLite, because an open transaction would then belong to the caller.
    if (isOpen || dialect !== "sqlite") await attempt(connection, bare("ROLLBACK"));
    throw error;
  } finally {
    for (const statement of cleanupStatements(dialect)) await attempt(connection, statement);
  }
}

/**
 * Rejects if the work committed the transaction, explicitly or implicitly. A commit unlocks the guard row, so the rest
 * of the work was not fenced.
 */
async function requireSameTransaction(connection: SqlConnection): Promise<void> {
  try {
    await execute(connection, bare(`RELEASE SAVEPOINT ${savepoint}`));
  } catch (cause) {
    throw new QuorateError(
      "INVALID_ARGUMENT",
      "The guarded transaction ended early. Either the work ended it (DDL statements do so in MySQL), the work " +
        "ignored a database error, or the connection was lost. Check which writes were committed.",
      { outcome: "unknown", cause },
    );
  }
}

async function attempt(connection: SqlConnection, statement: SqlStatement): Promise<void> {
  try {
    await execute(connection, statement);
  } catch {
    // Ignore the error. The next query on this connection will report the same problem.
  }
}

async function updateRow(
  connection: SqlConnection,
  dialect: SqlDialect,
  update: RowUpdate,
): Promise<boolean> {
  requireQuery(connection);
  const { write, lookup } = rowStatements(dialect, update);
  const { table, term } = update;
  const result = await execute(connection, write);
  if (dialect === "mysql" ? affectedRows(result) > 0 : termIn(result) !== undefined) return true;
  const found = termIn(await execute(connection, lookup));
  if (found !== undefined && found > term) throw new StaleTermError(table, term, found);
  // MySQL does not count a row that already had the new values.
  return dialect === "mysql" && found === term;
}
