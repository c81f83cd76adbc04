/**
 * Builds the SQL for the two kinds of fence.
 *
 * A guard row stores the highest term that has used a resource. A transaction first writes its own term to the row. If
 * the row already has a newer term, the transaction is rejected. The row stays locked until the transaction ends, so no
 * holder with a newer term can write between the check and the commit.
 *
 * A row fence is a column that stores the term of the row's last writer. The UPDATE itself compares the terms, so no
 * transaction is needed. The fence protects only that row: a stale holder can still write rows that no newer holder has
 * written.
 */

import { createHash } from "node:crypto";
import { types } from "node:util";
import { invalidArgument, isBytes, isRecord, QuorateError, rejectUnknownOptions } from "@quorate/base";
import { requireTerm } from "../term.ts";
import { placeholder, quotedName, type SqlDialect, type SqlStatement, unknownDialect } from "./dialects.ts";

/** Returns 32 hexadecimal digits. */
export function digest(text: string): string {
  return createHash("sha256").update(text).digest("hex").slice(0, 32);
}

/** `table` must already be quoted. */
export function createTable(dialect: SqlDialect, table: string): string {
  switch (dialect) {
    case "postgresql":
      // IF NOT EXISTS does not see a table that another transaction is creating. The loser of that race gets one of
      // three errors after the winner has committed. The third also occurs if an unrelated type has the table's name.
      return (
        `DO $$ BEGIN CREATE TABLE IF NOT EXISTS ${table} ` +
        "(resource text PRIMARY KEY, term bigint NOT NULL CHECK (term >= 1)); " +
        "EXCEPTION WHEN unique_violation OR duplicate_table THEN NULL; WHEN duplicate_object THEN " +
        `IF EXISTS (SELECT FROM pg_type WHERE oid = to_regtype('${table}') AND typtype <> 'c') THEN RAISE; END IF; ` +
        "END $$"
      );
    case "mysql": {
      // MySQL would call the constraint <table>_chk_1, and fail if that exceeds 64 characters.
      const constraint = /\w{59}`$/.test(table) ? `, CONSTRAINT quorate_${digest(table)}` : "";
      // VARBINARY prevents a collation from treating two names as equal. InnoDB provides row locks.
      return (
        `CREATE TABLE IF NOT EXISTS ${table} (resource VARBINARY(255) NOT NULL PRIMARY KEY, ` +
        `term BIGINT NOT NULL${constraint} CHECK (term >= 1)) ENGINE = InnoDB`
      );
    }
    case "sqlite":
      return `CREATE TABLE IF NOT EXISTS ${table} (resource TEXT NOT NULL PRIMARY KEY, term INTEGER NOT NULL CHECK (term >= 1))`;
    default:
      return unknownDialect(dialect);
  }
}

/**
 * Returns the statement that stores the resource and term of `source`, unless the guard row has a newer term.
 *
 * PostgreSQL waits for the row lock, evaluates `WHERE` on the latest committed row, and keeps the lock even
 * if the condition is false. At REPEATABLE READ and above, PostgreSQL may instead reject the transaction with a
 * serialization failure (40001). SQLite allows only one writer at a time.
 */
export function upsert(table: string, source: string): string {
  return (
    `INSERT INTO ${table} AS fence (resource, term) ${source} ` +
    "ON CONFLICT (resource) DO UPDATE SET term = excluded.term WHERE fence.term <= excluded.term"
  );
}

export interface RowUpdate {
  readonly table: string;
  /** The columns and values of a unique key. Null is rejected, because it never matches. */
  readonly key: Readonly<Record<string, unknown>>;
  /** The columns to write. If this object is empty, only the fence column is updated. */
  readonly set: Readonly<Record<string, unknown>>;
  /** The lease's term. */
  readonly term: number;
  /** The fence column, declared as `bigint NOT NULL DEFAULT 0`. Default: `fence`. */
  readonly fence?: string;
}

export interface RowUpdateStatements {
  /** Writes the row unless its fence column holds a newer term. */
  readonly write: SqlStatement;
  /**
   * Selects the row's fence column under the name `term`. Use this statement to find out why `write` changed nothing:
   * the row is missing, has a newer term, or (in MySQL) already had these values.
   */
  readonly lookup: SqlStatement;
}

const maxColumns = 100;

export function rowStatements(dialect: SqlDialect, update: RowUpdate): RowUpdateStatements {
  const { table, key, set, term, fence = "fence" } = update ?? {};
  // A further condition, such as `where`, must not be dropped.
  rejectUnknownOptions(update, { call: "a row update", names: { table, key, set, term, fence } });
  requireTerm(term);
  const keys = columns(key, "key", 1);
  const values = columns(set, "set", 0);
  if (dialect === "mysql") [...keys, ...values].forEach(requirePlainValue);
  const target = quotedName(dialect, table, "table");
  const column = quotedName(dialect, fence, "column");
  if (keys.some(([name]) => name === fence) || values.some(([name]) => name === fence)) {
    throw new QuorateError(
      "INVALID_ARGUMENT",
      `Do not include the fence column "${fence}" in \`key\` or \`set\`. The update writes the term to that column.`,
    );
  }

  const params: unknown[] = [];
  const bind = (value: unknown): string => placeholder(dialect, params.push(value));
  const equal = ([name, value]: Column): string => `${quotedName(dialect, name, "column")} = ${bind(value)}`;
  const assignments = [...values.map(equal), `${column} = ${bind(term)}`];
  // Outside strict mode, MySQL clamps a value that does not fit. It assigns from left to right, so a second assignment
  // sees the stored value, and can fail the statement with an overflow.
  if (dialect === "mysql") {
    assignments.push(`${column} = IF(EXP(1000 * (${column} <> ${bind(term)})), ${column}, 0)`);
  }
  // Only MySQL compares a text column with a number as a number.
  const stored = dialect === "mysql" ? column : `CAST(${column} AS bigint)`;
  const conditions = [...keys.map(equal), `${stored} <= ${bind(term)}`].join(" AND ");
  const returning = dialect === "mysql" ? "" : ` RETURNING ${column} AS term`;
  const write = {
    text: `UPDATE ${target} SET ${assignments.join(", ")} WHERE ${conditions}${returning}`,
    params,
  };
  return { write, lookup: lookupStatement(dialect, { target, column, keys }) };
}

/**
 * Rejects objects and arrays, because drivers such as mysql2 expand an object to `name = value, …` and an array to
 * several values.
 */
function requirePlainValue([name, value]: Column): void {
  if (typeof value !== "object" || value === null || types.isDate(value) || isBytes(value)) return;
  throw invalidArgument(
    `The value of column ${JSON.stringify(name)} is an object or an array, which MySQL drivers expand into SQL. ` +
      "Pass JSON as a string.",
  );
}

type Column = readonly [name: string, value: unknown];

interface Row {
  readonly target: string;
  readonly column: string;
  readonly keys: readonly Column[];
}

function lookupStatement(dialect: SqlDialect, { target, column, keys }: Row): SqlStatement {
  const params: unknown[] = [];
  const conditions = keys.map(
    ([name, value]) => `${quotedName(dialect, name, "column")} = ${placeholder(dialect, params.push(value))}`,
  );
  const locking = dialect === "mysql" ? " FOR UPDATE" : "";
  const text = `SELECT ${column} AS term FROM ${target} WHERE ${conditions.join(" AND ")}${locking}`;
  return { text, params };
}

function columns(given: unknown, kind: "key" | "set", least: number): readonly Column[] {
  const entries = isRecord(given) ? Object.entries(given) : undefined;
  if (entries === undefined || entries.length < least || entries.length > maxColumns) {
    throw new QuorateError(
      "INVALID_ARGUMENT",
      `\`${kind}\` must be an object with ${least} to ${maxColumns} columns.`,
    );
  }
  const empty = entries.find(([, value]) => value === undefined || (kind === "key" && value === null));
  if (empty === undefined) return entries;
  throw new QuorateError(
    "INVALID_ARGUMENT",
    `\`${kind}\` has no value for the column ${JSON.stringify(empty[0])}.`,
  );
}
