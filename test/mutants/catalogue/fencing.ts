/** Bugs outside the store: fencing in databases and files, and commands that run under a lease. */
import { type Mutant, unsearched } from "../mutant.ts";

const fencing = "packages/client/src/fencing";
const guardedChild = "test/cli/guardedChild.full.test.ts";
const resource = "test/client/fencing/fencedResource.test.ts";
const sqlite = "test/client/fencing/sqlite.test.ts";
const statements = "test/client/fencing/statements.test.ts";

const outside = unsearched("external databases, files and processes are not simulated");

export const fences: readonly Mutant[] = [
  {
    id: "guard-accepts-any-term",
    name: "the guard row accepts any term",
    source: "Kleppmann, How to do distributed locking",
    file: `${fencing}/sql/statements.ts`,
    find: " WHERE fence.term <= excluded.term",
    replace: "",
    killedBy: sqlite,
    search: outside,
  },
  {
    id: "guard-rejects-same-term",
    name: "the guard row rejects a second use of the same term",
    source: "a holder's second transaction",
    file: `${fencing}/sql/statements.ts`,
    find: "fence.term <= excluded.term",
    replace: "fence.term < excluded.term",
    killedBy: "test/client/fencing/pglite.full.test.ts",
    search: outside,
  },
  {
    id: "guard-missing-row",
    name: "an empty database result counts as success",
    source: "drivers return different result shapes",
    file: `${fencing}/sql/sqlFence.ts`,
    find: "if (found === term) return;",
    replace: "if (found === term || found === undefined) return;",
    killedBy: statements,
    search: outside,
  },
  {
    id: "guard-transaction-ended",
    name: "the guard does not detect that the work ended its transaction",
    source: "DDL statements commit implicitly",
    file: `${fencing}/sql/sqlFence.ts`,
    find: "    await requireSameTransaction(connection);\n",
    replace: "",
    killedBy: sqlite,
    search: outside,
  },
  {
    id: "fence-before-durable",
    name: "a fenced operation runs before its term is durable",
    source: "after a restart, an older term would be accepted again",
    file: `${fencing}/fencedResource.ts`,
    find: "      await this.#store.write(term);\n      this.#highest = term;\n",
    replace: "      this.#highest = term;\n      await this.#store.write(term);\n",
    killedBy: resource,
    search: outside,
  },
  {
    id: "fence-overlap",
    name: "operations of two terms overlap",
    source: "a race between the check and the operation",
    file: `${fencing}/fencedResource.ts`,
    find: "      await this.#drain();\n",
    replace: "",
    killedBy: resource,
    search: outside,
  },
  {
    id: "renewal-cancels-kill",
    name: "a renewal cancels the pending kill of a command",
    source: "etcdctl lock, consul#9788",
    file: "packages/cli/src/lease/guardedChild.ts",
    find: "    if (isAtRisk) this.#killAtMs = Math.min(this.#killAtMs, nowMs + remainingMs);\n",
    replace: "",
    killedBy: guardedChild,
    search: outside,
  },
  {
    id: "orphaned-process-group",
    name: "child processes outlive their command",
    source: "consul#9788, #1843",
    file: "packages/cli/src/lease/processGroup.ts",
    find: "process.kill(-groupId, signal);",
    replace: "process.kill(groupId, signal);",
    killedBy: guardedChild,
    search: outside,
  },
];
