/** What a guarded transaction needs from each kind of database. */
import type { FencedOperation } from "../term.ts";
import type { SqlConnection } from "./driver.ts";

export interface Claim extends FencedOperation {
  /** The quoted name of the guard table. */
  readonly table: string;
  /** A savepoint that the transaction has set just before the claim. */
  readonly savepoint: string;
  readonly lockTimeoutMs: number;
  /** Undefined if the claim must not set an idle timeout. */
  readonly idleTimeoutMs?: number;
}

export interface Database {
  /** Does not affect the transaction, if there is one. */
  isInTransaction(connection: SqlConnection): Promise<boolean>;
  begin(connection: SqlConnection, idleTimeoutMs: number): Promise<void>;
  /**
   * Returns the claim's own term only if the guard row has that term and is locked. Otherwise, returns the newer term
   * that the row has, or undefined if the results make no sense.
   */
  claim(connection: SqlConnection, claim: Claim): Promise<number | undefined>;
  /** Succeeds if the transaction has already ended. */
  rollBack(connection: SqlConnection): Promise<unknown>;
  /** Restores the settings of `begin` that outlast the transaction. */
  restore?(connection: SqlConnection): Promise<unknown>;
}

/**
 * A claim spends `lockTimeoutMs` in this many equal waits. Between them, it ends the sessions of older holders. No
 * timeout of the database covers every pause: a session is not idle during a large read, or while a cursor is open.
 */
export const waitsPerClaim = 3;
