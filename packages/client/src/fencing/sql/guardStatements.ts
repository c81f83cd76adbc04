/**
 * Builds the SQL for the two kinds of fence.
 *
 * A guard row stores the highest term that has used a resource. A transaction first raises the row to its own
 * term, and is rejected if the row has a newer one. The row stays locked until the transaction ends, so no
 * newer term can write between the check and the commit.
 *
 * A row fence is a column that stores the term of the row's last writer. The UPDATE itself compares it, so no
 * transaction is needed. It protects only that row: a stale holder can still write rows that no newer holder
 * has written.
 */
import type { FencedOperation } from "../fencedAct.ts";
import { placeholder, type SqlDialect, type SqlStatement, unknownDialect } from "./dialects.ts";

export interface GuardStatements {
  /** Locks the row, and raises it to this term unless it has a newer one. */
  readonly claim: SqlStatement;
  /** Selects the row's current term as the column `term`. */
  readonly lookup: SqlStatement;
  /**
   * The statement whose result determines success. With `claim`, a returned row means success. With `lookup`,
   * compare the selected term, because the result of `claim` cannot distinguish a repeated term from a stale
   * one.
   */
  readonly decidedBy: "claim" | "lookup";
}

/** `table` must already be quoted. */
export function createTable(dialect: SqlDialect, table: string): string {
  switch (dialect) {
    case "postgresql":
      return `CREATE TABLE IF NOT EXISTS ${table} (resource text PRIMARY KEY, term bigint NOT NULL CHECK (term >= 1))`;
    case "mysql":
      // VARBINARY prevents a collation from treating two names as equal. InnoDB provides row locks.
      return (
        `CREATE TABLE IF NOT EXISTS ${table} (resource VARBINARY(255) NOT NULL PRIMARY KEY, ` +
        "term BIGINT NOT NULL CHECK (term >= 1)) ENGINE = InnoDB"
      );
    case "sqlite":
      return `CREATE TABLE IF NOT EXISTS ${table} (resource TEXT NOT NULL PRIMARY KEY, term INTEGER NOT NULL CHECK (term >= 1))`;
    default:
      return unknownDialect(dialect);
  }
}

/** `table` must already be quoted. */
export function guardStatements(
  dialect: SqlDialect,
  table: string,
  operation: FencedOperation,
): GuardStatements {
  return dialect === "mysql" ? mysqlGuard(table, operation) : returningGuard(dialect, table, operation);
}

/**
 * PostgreSQL waits for the row lock, evaluates `WHERE` on the latest committed row, and keeps the lock even
 * if the condition is false. At REPEATABLE READ and above, it may instead reject the transaction with a
 * serialization failure (40001). SQLite allows only one writer at a time.
 */
function returningGuard(
  dialect: SqlDialect,
  table: string,
  { resource, term }: FencedOperation,
): GuardStatements {
  const [first, second] = [placeholder(dialect, 1), placeholder(dialect, 2)];
  return {
    claim: {
      text:
        `INSERT INTO ${table} AS fence (resource, term) VALUES (${first}, ${second}) ` +
        "ON CONFLICT (resource) DO UPDATE SET term = excluded.term WHERE fence.term <= excluded.term RETURNING term",
      params: [resource, term],
    },
    lookup: { text: `SELECT term FROM ${table} WHERE resource = ${first}`, params: [resource] },
    decidedBy: "claim",
  };
}

/**
 * MySQL's upsert supports neither `RETURNING` nor a condition. If it changes nothing, it reports 0 or 1
 * affected rows depending on a connection flag. So the upsert stores the greater term, and a locking read
 * fetches it. A plain read could see an older snapshot.
 */
function mysqlGuard(table: string, { resource, term }: FencedOperation): GuardStatements {
  return {
    claim: {
      text: `INSERT INTO ${table} (resource, term) VALUES (?, ?) ON DUPLICATE KEY UPDATE term = GREATEST(term, ?)`,
      params: [resource, term, term],
    },
    lookup: { text: `SELECT term FROM ${table} WHERE resource = ? FOR UPDATE`, params: [resource] },
    decidedBy: "lookup",
  };
}
