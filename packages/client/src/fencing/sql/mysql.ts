/**
 * The guard row in MySQL and MariaDB.
 *
 * A successor must find the sessions of older holders. Only a row lock ends with a transaction and can be observed
 * without privileges. A holder therefore inserts marker rows into the guard table and deletes them at once: nobody
 * ever reads them, but their keys stay locked. The keys contain the resource, the id of the session, and each prefix of
 * the term's digits. A successor tests all prefixes that only a lower term can have: for 305, these are 0, 1, 2, and
 * 300 to 304.
 */
import { type Claim, type Database, waitsPerClaim } from "./database.ts";
import type { SqlStatement } from "./dialects.ts";
import { execute, failsWith, isDatabaseError, rowsOf, type SqlConnection, termIn } from "./driver.ts";
import { digest } from "./statements.ts";

const inTransaction = { code: 1568, message: "while a transaction is in progress" };
const lockTimeout = { code: 1205, message: "Lock wait timeout exceeded" };
const unknownSession = { code: 1094, message: "Unknown thread id" };
const foreignSession = { code: 1095, message: "not owner of thread" };

export const mysql: Database = {
  isInTransaction: (connection) => failsWith(connection, "SET TRANSACTION READ WRITE", inTransaction),
  async begin(connection, idleTimeoutMs) {
    const timeout = `SESSION wait_timeout = ${Math.ceil(idleTimeoutMs / 1_000)}`;
    await execute(connection, `SET @quorate_wait = @@SESSION.wait_timeout, ${timeout}`);
    await execute(connection, "START TRANSACTION");
  },
  async claim(connection, claim) {
    // With safe updates, MariaDB would refuse to delete the markers.
    await execute(
      connection,
      "SET @quorate_lock_wait = @@SESSION.innodb_lock_wait_timeout, @quorate_safe = @@SESSION.sql_safe_updates, " +
        `${waitOf(claim)}, SESSION sql_safe_updates = 0`,
    );
    const restore = () =>
      execute(connection, `SET ${lockWait("@quorate_lock_wait")}, SESSION sql_safe_updates = @quorate_safe`);
    const found = await claimInTurns(connection, claim).catch(async (error: unknown) => {
      // If this fails too, the connection is lost, and the first error has the reason.
      await Promise.allSettled([restore()]);
      throw error;
    });
    await restore();
    return found;
  },
  rollBack: (connection) => execute(connection, "ROLLBACK"),
  restore: (connection) => execute(connection, "SET SESSION wait_timeout = @quorate_wait"),
};

function lockWait(seconds: number | string): string {
  return `SESSION innodb_lock_wait_timeout = ${seconds}`;
}

function waitOf({ lockTimeoutMs }: Claim): string {
  return lockWait(Math.ceil(lockTimeoutMs / waitsPerClaim / 1_000));
}

async function claimInTurns(connection: SqlConnection, claim: Claim): Promise<number | undefined> {
  for (let waits = 1; ; waits += 1) {
    try {
      let result: unknown;
      for (const statement of claimStatements(claim)) result = await execute(connection, statement);
      return termIn(result);
    } catch (error) {
      if (waits === waitsPerClaim || !isDatabaseError(error, lockTimeout)) throw error;
    }
    await endOlderHolders(connection, claim);
    // With innodb_rollback_on_timeout, the transaction has ended. This then fails, so that no work runs without it.
    await execute(connection, `RELEASE SAVEPOINT ${claim.savepoint}`);
    await execute(connection, `SAVEPOINT ${claim.savepoint}`);
  }
}

/**
 * MySQL's upsert supports neither `RETURNING` nor a condition. If the upsert changes nothing, it reports 0 or 1
 * affected rows depending on a connection flag. Its result therefore cannot show whether the term was accepted.
 * Instead, the upsert stores the greater of the two terms, and a locking read fetches the stored term. A plain read
 * could see an older snapshot.
 */
function claimStatements({ table, resource, term }: Claim): readonly (SqlStatement | string)[] {
  const start = markerStart(resource);
  const own = [...digitsOf(term)].map((_, at, digits) => digits.slice(0, at + 1).join(""));
  const keys = [
    ...own.map((prefix) => `CONCAT('${start}:', CONNECTION_ID(), ':${prefix}')`),
    // These two enclose the markers of the resource, so that the gap locks of a search delay no other resource.
    `CONCAT('${start}!', CONNECTION_ID())`,
    `CONCAT('${start}~', CONNECTION_ID())`,
  ];
  return [
    `INSERT INTO ${table} (resource, term) VALUES ${keys.map((key) => `(${key}, 1)`).join()}`,
    `DELETE ${table} FROM ${rowsWith(table, keys)}`,
    {
      text: `INSERT INTO ${table} (resource, term) VALUES (?, ?) ON DUPLICATE KEY UPDATE term = GREATEST(term, ?)`,
      params: [resource, term, term],
    },
    { text: `SELECT term FROM ${table} WHERE resource = ? FOR UPDATE`, params: [resource] },
  ];
}

/** A user sees and may end its own sessions. Without the right to end another, the claim waits for the idle timeout. */
async function endOlderHolders(connection: SqlConnection, claim: Claim): Promise<void> {
  const { table, resource, term } = claim;
  const start = markerStart(resource);
  const lower = lowerPrefixes(term);
  const others = "SELECT id AS id FROM information_schema.PROCESSLIST WHERE id <> CONNECTION_ID()";
  await execute(connection, `SET ${lockWait(1)}`);
  for (const { id } of rowsOf(await execute(connection, others))) {
    const keys = lower.map((prefix) => `'${start}:${Number(id)}:${prefix}'`);
    // The lock is shared, so that one successor cannot take the search of another for a marker.
    const search = `SELECT term FROM ${rowsWith(table, keys)} LOCK IN SHARE MODE`;
    if (!(await failsWith(connection, search, lockTimeout))) continue;
    await failsWith(connection, `KILL ${Number(id)}`, unknownSession, foreignSession);
  }
  await execute(connection, `SET ${waitOf(claim)}`);
}

/** No resource can start with a tab. */
function markerStart(resource: string): string {
  return `\t${digest(resource)}`;
}

/** Forces one lookup for each key. With `IN`, the optimizer scans a small table, and locks all its rows. */
function rowsWith(table: string, keys: readonly string[]): string {
  const markers = keys.map((key) => `SELECT ${key} AS marker`).join(" UNION ALL ");
  return `(${markers}) AS markers STRAIGHT_JOIN ${table} FORCE INDEX (PRIMARY) WHERE resource = marker`;
}

/** A higher radix means fewer markers in each transaction, and more keys in a search. */
const radix = 36;

function digitsOf(term: number): string {
  return term.toString(radix).padStart(Number.MAX_SAFE_INTEGER.toString(radix).length, "0");
}

function lowerPrefixes(term: number): string[] {
  const digits = digitsOf(term);
  return [...digits].flatMap((digit, at) =>
    Array.from(
      { length: Number.parseInt(digit, radix) },
      (_, less) => digits.slice(0, at) + less.toString(radix),
    ),
  );
}
