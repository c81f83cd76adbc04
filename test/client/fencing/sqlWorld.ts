/** A common interface to the databases under test. */
import type { SqlConnection, SqlDialect } from "@quorate/client/fencing/sql";

export interface Row {
  readonly [column: string]: unknown;
}

export interface OpenConnection extends SqlConnection {
  query(text: string, params?: unknown[]): Promise<unknown>;
  /** Runs a statement and returns its rows in a driver-independent form. */
  rows(text: string): Promise<readonly Row[]>;
  /** True if this connection is blocked on a lock. */
  isWaiting(): Promise<boolean>;
  close(): Promise<void>;
}

export interface SqlWorld {
  readonly dialect: SqlDialect;
  connect(): Promise<OpenConnection>;
}

/** The table that the work writes to. Writes hold the guard lock, so ids follow the write order. */
export const ledger: Readonly<Record<SqlDialect, string>> = {
  postgresql: "CREATE TABLE IF NOT EXISTS ledger (id bigserial PRIMARY KEY, term bigint NOT NULL)",
  mysql:
    "CREATE TABLE IF NOT EXISTS ledger (id BIGINT AUTO_INCREMENT PRIMARY KEY, term BIGINT NOT NULL) ENGINE = InnoDB",
  sqlite: "CREATE TABLE IF NOT EXISTS ledger (id INTEGER PRIMARY KEY AUTOINCREMENT, term INTEGER NOT NULL)",
};

export async function ledgerTerms(connection: OpenConnection): Promise<number[]> {
  return (await connection.rows("SELECT term FROM ledger ORDER BY id")).map(({ term }) => Number(term));
}

export async function writeLedger(connection: SqlConnection, term: number): Promise<void> {
  await connection.query(`INSERT INTO ledger (term) VALUES (${term})`, []);
}

/** Creates and empties the ledger and guard tables. */
export async function freshTables(world: SqlWorld, connection: OpenConnection, guard: string): Promise<void> {
  await connection.query(ledger[world.dialect]);
  await connection.query(guard);
  await connection.query("DELETE FROM ledger");
  await connection.query("DELETE FROM quorate_fence");
}
