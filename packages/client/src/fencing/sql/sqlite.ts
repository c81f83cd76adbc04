/** The guard row in SQLite, which has no server that could revoke the lock of a paused holder. */
import type { Database } from "./database.ts";
import { execute, failsWith, termIn } from "./driver.ts";
import { upsert } from "./statements.ts";

export const sqlite: Database = {
  async isInTransaction(connection) {
    if (await failsWith(connection, "BEGIN", { message: "within a transaction" })) return true;
    await execute(connection, "ROLLBACK");
    return false;
  },
  async begin(connection) {
    // A deferred transaction could read from a snapshot that was taken before the term was checked.
    await execute(connection, "BEGIN IMMEDIATE");
  },
  async claim(connection, { table, resource, term }) {
    const claim = { text: `${upsert(table, "VALUES (?, ?)")} RETURNING term`, params: [resource, term] };
    const lookup = { text: `SELECT term FROM ${table} WHERE resource = ?`, params: [resource] };
    return termIn(await execute(connection, claim)) ?? termIn(await execute(connection, lookup));
  },
  rollBack: (connection) => failsWith(connection, "ROLLBACK", { message: "no transaction is active" }),
};
