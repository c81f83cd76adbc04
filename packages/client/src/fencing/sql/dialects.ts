/** Differences between databases: identifiers, placeholders, transaction setup and idle timeouts. */
import { invalidArgument, QuorateError, showValue } from "@quorate/base";

/** Use `mysql` for MariaDB. */
export type SqlDialect = "postgresql" | "mysql" | "sqlite";

export const sqlDialects: readonly SqlDialect[] = ["postgresql", "mysql", "sqlite"];

/** A parameterized statement. `params` holds the values for the placeholders in `text`. */
export interface SqlStatement {
  readonly text: string;
  readonly params: readonly unknown[];
}

export interface Timeouts {
  /** How long to wait for another holder's transaction to unlock the guard row. */
  readonly lockTimeoutMs: number;
  /** How long a transaction may be idle before the database aborts it. */
  readonly idleTimeoutMs: number;
}

/** PostgreSQL silently truncates identifiers to 63 bytes, so longer names could collide. */
const identifier = /^[A-Za-z_][A-Za-z0-9_]{0,62}$/;

/** Validates and quotes an identifier. A table name may include a schema, as in `billing.fence`. */
export function quotedName(dialect: SqlDialect, name: string, kind: "table" | "column"): string {
  const parts = typeof name === "string" ? name.split(".") : [];
  const most = kind === "table" ? 2 : 1;
  if (parts.length < 1 || parts.length > most || !parts.every((part) => identifier.test(part))) {
    throw new QuorateError(
      "INVALID_ARGUMENT",
      `Invalid ${kind} name ${showValue(name)}: use at most 63 letters, digits or underscores, and do not start ` +
        `with a digit.${kind === "table" ? " The form schema.table is also allowed." : ""}`,
    );
  }
  const mark = dialect === "mysql" ? "`" : '"';
  return parts.map((part) => `${mark}${part}${mark}`).join(".");
}

/** `ordinal` starts at 1. */
export function placeholder(dialect: SqlDialect, ordinal: number): string {
  return dialect === "postgresql" ? `$${ordinal}` : "?";
}

/**
 * This savepoint is released after the application's `work` callback returns. If the callback has ended the guarded
 * transaction, the savepoint no longer exists, so the release fails and reveals the problem.
 */
export const savepoint = "quorate_fence";
/**
 * The savepoint that `guard()` uses. It needs its own name, because MySQL replaces an existing savepoint that has the
 * same name.
 */
export const guardSavepoint = "quorate_guard";

function plain(text: string): SqlStatement {
  return { text, params: [] };
}

/**
 * Returns the statements that begin a transaction.
 *
 * If a holder pauses during a transaction, it keeps the guard row locked and blocks the next holder. The database must
 * therefore abort idle transactions. PostgreSQL uses `idle_in_transaction_session_timeout`. MySQL and MariaDB use
 * `wait_timeout`, which applies to the whole session and is restored after the transaction. SQLite has no server that
 * could revoke its lock.
 */
export function beginStatements(
  dialect: SqlDialect,
  { lockTimeoutMs, idleTimeoutMs }: Timeouts,
): SqlStatement[] {
  const seconds = (ms: number): number => Math.ceil(ms / 1_000);
  switch (dialect) {
    case "postgresql":
      return [
        plain("BEGIN"),
        {
          // PGlite cannot end its only session, and blocks the event loop forever if the idle timeout expires.
          text:
            "SELECT set_config('lock_timeout', $1, true), set_config('idle_in_transaction_session_timeout', $2, true) " +
            "WHERE version() !~ 'emscripten'",
          params: [`${lockTimeoutMs}ms`, `${idleTimeoutMs}ms`],
        },
      ];
    case "mysql":
      return [
        plain(
          "SET @quorate_lock_wait = @@SESSION.innodb_lock_wait_timeout, @quorate_wait = @@SESSION.wait_timeout",
        ),
        plain(
          `SET SESSION innodb_lock_wait_timeout = ${seconds(lockTimeoutMs)}, SESSION wait_timeout = ${seconds(idleTimeoutMs)}`,
        ),
        plain("START TRANSACTION"),
      ];
    case "sqlite":
      // Use IMMEDIATE. A deferred transaction could read from a snapshot that was taken before the term was checked.
      return [plain("BEGIN IMMEDIATE")];
    default:
      return unknownDialect(dialect);
  }
}

/** Returns the statements that restore the session settings after a transaction. */
export function cleanupStatements(dialect: SqlDialect): SqlStatement[] {
  if (dialect !== "mysql") return [];
  return [
    plain("SET SESSION innodb_lock_wait_timeout = @quorate_lock_wait, SESSION wait_timeout = @quorate_wait"),
  ];
}

export function unknownDialect(dialect: never): never {
  throw invalidArgument(`Unknown dialect ${showValue(dialect)}: expected one of ${sqlDialects.join(", ")}.`);
}
