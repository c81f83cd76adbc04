import { QuorateError } from "@quorate/raft";
import { requireTerm } from "../fencedAct.ts";
import { placeholder, quotedName, type SqlDialect, type SqlStatement } from "./dialects.ts";

export interface RowUpdate {
  readonly table: string;
  /** The columns and values of a unique key. Null is rejected, because it never matches. */
  readonly key: Readonly<Record<string, unknown>>;
  /** The columns to write. If empty, only the fence is raised. */
  readonly set: Readonly<Record<string, unknown>>;
  /** The lease's term. */
  readonly term: number;
  /** The fence column, declared as `bigint NOT NULL DEFAULT 0`. Default: `fence`. */
  readonly fence?: string;
}

export interface RowUpdateStatements {
  /** Writes the row unless its fence is newer. */
  readonly write: SqlStatement;
  /**
   * Selects the row's fence as the column `term`. Use it to find out why `write` changed nothing: the row is
   * missing, has a newer term, or (in MySQL) already had these values.
   */
  readonly lookup: SqlStatement;
}

const maxColumns = 100;

export function rowStatements(dialect: SqlDialect, update: RowUpdate): RowUpdateStatements {
  const { table, key, set, term, fence = "fence" } = update;
  requireTerm(term);
  const keys = columns(key, "key", 1);
  const values = columns(set, "set", 0);
  if (dialect === "mysql") [...keys, ...values].forEach(requirePlainValue);
  const target = quotedName(dialect, table, "table");
  const column = quotedName(dialect, fence, "column");
  if (keys.some(([name]) => name === fence) || values.some(([name]) => name === fence)) {
    throw new QuorateError(
      "INVALID_ARGUMENT",
      `Do not include the fence column ${fence} in key or set. It is set from the term.`,
    );
  }

  const params: unknown[] = [];
  const bind = (value: unknown): string => placeholder(dialect, params.push(value));
  const equal = ([name, value]: Column): string => `${quotedName(dialect, name, "column")} = ${bind(value)}`;
  const assignments = [...values.map(equal), `${column} = ${bind(term)}`].join(", ");
  const conditions = [...keys.map(equal), `${column} <= ${bind(term)}`].join(" AND ");
  const returning = dialect === "mysql" ? "" : ` RETURNING ${column} AS term`;
  const write = { text: `UPDATE ${target} SET ${assignments} WHERE ${conditions}${returning}`, params };
  return { write, lookup: lookupStatement(dialect, { target, column, keys }) };
}

/** Drivers such as mysql2 expand an object to `name = value, …` and an array to several values. */
function requirePlainValue([name, value]: Column): void {
  if (typeof value !== "object" || value === null || value instanceof Date || value instanceof Uint8Array)
    return;
  throw new QuorateError(
    "INVALID_ARGUMENT",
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
  const entries = typeof given === "object" && given !== null ? Object.entries(given) : [];
  if (entries.length < least || entries.length > maxColumns) {
    throw new QuorateError(
      "INVALID_ARGUMENT",
      `${kind} must be an object with ${least} to ${maxColumns} columns.`,
    );
  }
  const empty = entries.find(([, value]) => value === undefined || (kind === "key" && value === null));
  if (empty === undefined) return entries;
  throw new QuorateError(
    "INVALID_ARGUMENT",
    `${kind} has no value for the column ${JSON.stringify(empty[0])}.`,
  );
}
