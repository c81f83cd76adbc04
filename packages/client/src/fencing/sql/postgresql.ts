/**
 * The guard row in PostgreSQL.
 *
 * A holder announces itself with two shared advisory locks, which end with its transaction. Their keys are the hash of
 * its resource, and that hash XOR its term. A successor reads them from `pg_locks` to find the sessions to end.
 *
 * Each parameter occurs once and in order, because some adapters replace `$1` and `$2` with `?`.
 */
import { type Claim, type Database, waitsPerClaim } from "./database.ts";
import { execute, failsWith, rowsOf, termIn } from "./driver.ts";
import { upsert } from "./statements.ts";

const aborted = { code: "25P02", message: "current transaction is aborted" };

export const postgresql: Database = {
  async isInTransaction(connection) {
    // A local setting outlasts its statement only inside a transaction.
    if (await failsWith(connection, "SELECT set_config('quorate.probe', 'on', true)", aborted)) return true;
    const result = await execute(connection, "SELECT current_setting('quorate.probe', true) AS probe");
    return rowsOf(result)[0]?.probe === "on";
  },
  async begin(connection) {
    await execute(connection, "BEGIN");
  },
  async claim(connection, claim) {
    const { table, resource, term } = claim;
    const attempt = { text: claimUnlessLocked(claim), params: [resource, term] };
    const lookup = { text: `SELECT term FROM ${table} WHERE resource = $1`, params: [resource] };
    for (let waits = 0; ; waits += 1) {
      if (termIn(await execute(connection, attempt)) === term) return term;
      const found = termIn(await execute(connection, lookup));
      if (found !== undefined && found > term) return found;
      if (waits === waitsPerClaim) return undefined;
      await execute(connection, waitForRow(claim, waits + 1 === waitsPerClaim));
    }
  },
  rollBack: (connection) => execute(connection, "ROLLBACK"),
};

/** The table's id is part of the hash, because several schemas can have a table of that name. */
function hashOf(table: string, resource: string): string {
  return `hashtextextended(${resource}, '${table}'::regclass::oid::bigint)`;
}

/** Announces the holder, and stores its term if the guard row exists and no other transaction has locked it. */
function claimUnlessLocked({ table, idleTimeoutMs }: Claim): string {
  const hash = hashOf(table, "resource");
  const effects = [
    `pg_advisory_xact_lock_shared(${hash})`,
    `pg_advisory_xact_lock_shared(${hash} # term)`,
    // `waitForRow` reads these, because a DO block cannot have parameters.
    "set_config('quorate.resource', resource, true)",
    "set_config('quorate.term', term::text, true)",
  ];
  if (idleTimeoutMs !== undefined) {
    // PGlite cannot end its only session, and blocks the event loop forever if the idle timeout expires.
    const setting = `set_config('idle_in_transaction_session_timeout', '${idleTimeoutMs}ms', true)`;
    effects.push(`CASE WHEN version() !~ 'emscripten' THEN ${setting} END`);
  }
  const source =
    "SELECT resource, term FROM " +
    `(SELECT *, ${effects.join(", ")} FROM (SELECT $1::text AS resource, $2::bigint AS term) AS given) AS holder, ` +
    `LATERAL (SELECT FROM ${table} AS fence WHERE fence.resource = holder.resource FOR UPDATE SKIP LOCKED) AS free`;
  return `${upsert(table, source)} RETURNING term`;
}

/**
 * Creates or locks the guard row. The block itself handles the timeout, because Postgres.js fails a transaction after
 * any error, even one that was caught.
 */
function waitForRow({ table, lockTimeoutMs }: Claim, isLast: boolean): string {
  return `DO $$
    DECLARE
      own_resource text := current_setting('quorate.resource');
      own_term bigint := current_setting('quorate.term');
      own_timeout text := current_setting('lock_timeout');
      older_holder int;
    BEGIN
      PERFORM set_config('lock_timeout', '${Math.ceil(lockTimeoutMs / waitsPerClaim)}ms', true);
      ${upsert(table, "VALUES (own_resource, own_term)")};
      PERFORM set_config('lock_timeout', own_timeout, true);
    ${isLast ? "" : `EXCEPTION WHEN lock_not_available THEN ${endOlderHolders(table)}`}
    END $$`;
}

/** A role may end its own sessions. Without the right to end another, the claim waits for the idle timeout. */
function endOlderHolders(table: string): string {
  return `
    FOR older_holder IN
      SELECT pid FROM pg_locks,
        LATERAL (SELECT ((classid::bigint << 32) | objid::bigint) # ${hashOf(table, "own_resource")} AS term) AS held
      WHERE locktype = 'advisory' AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
      GROUP BY pid HAVING bool_or(term = 0) AND bool_or(term > 0 AND term < own_term) AND NOT bool_or(term = own_term)
    LOOP
      BEGIN PERFORM pg_terminate_backend(older_holder); EXCEPTION WHEN insufficient_privilege THEN NULL; END;
    END LOOP;`;
}
