/** Bugs of what stands outside the store: terms checked by databases and files, and commands under a lease. */
import { type Mutant, unsearched } from "../mutant.ts";

const fencing = "packages/client/src/fencing";
const guardedChild = "test/cli/guardedChild.test.ts";
const resource = "test/fencing/fencedResource.test.ts";
const sqlite = "test/fencing/sqlite.test.ts";
const statements = "test/fencing/statements.test.ts";

const outside = unsearched("it lies outside what is simulated: databases, files and processes");

export const fences: readonly Mutant[] = [
  {
    id: "guard-accepts-any-term",
    name: "the guard row takes any term",
    source: "Kleppmann, How to do distributed locking",
    file: `${fencing}/sql/guardStatements.ts`,
    find: " WHERE fence.term <= excluded.term RETURNING term",
    replace: " RETURNING term",
    killedBy: sqlite,
    search: outside,
  },
  {
    id: "guard-rejects-same-term",
    name: "the guard row lets a term act once and not again",
    source: "a holder's second transaction",
    file: `${fencing}/sql/guardStatements.ts`,
    find: "fence.term <= excluded.term",
    replace: "fence.term < excluded.term",
    killedBy: sqlite,
    search: outside,
  },
  {
    id: "guard-missing-row",
    name: "an answer of the database without a row is a consent",
    source: "drivers that differ in what they answer",
    file: `${fencing}/sql/sqlFence.ts`,
    find: 'if (statements.judgedBy === "claim" && claimed === term) return;',
    replace: 'if (statements.judgedBy === "claim") return;',
    killedBy: statements,
    search: outside,
  },
  {
    id: "guard-transaction-ended",
    name: "work that ended the guard's transaction is not noticed",
    source: "a statement on a schema, which commits in passing",
    file: `${fencing}/sql/sqlFence.ts`,
    find: "    await requireSameTransaction(connection);\n",
    replace: "",
    killedBy: sqlite,
    search: outside,
  },
  {
    id: "fence-before-durable",
    name: "a fenced resource acts before its term is durable",
    source: "a restart that lets an older term act again",
    file: `${fencing}/fencedResource.ts`,
    find: "      await this.#store.write(term);\n      this.#highest = term;\n",
    replace: "      this.#highest = term;\n      await this.#store.write(term);\n",
    killedBy: resource,
    search: outside,
  },
  {
    id: "fence-overlap",
    name: "a newer term acts while an older one still does",
    source: "the check and the act are two things",
    file: `${fencing}/fencedResource.ts`,
    find: "      await this.#ended();\n",
    replace: "",
    killedBy: resource,
    search: outside,
  },
  {
    id: "renewal-cancels-kill",
    name: "a command that was asked to end lives on with the next renewal",
    source: "etcdctl lock, consul#9788",
    file: "packages/cli/src/lease/guardedChild.ts",
    find: "    if (isInDanger) this.#killAtMs = Math.min(this.#killAtMs, nowMs + remainingMs);\n",
    replace: "",
    killedBy: guardedChild,
    search: outside,
  },
  {
    id: "orphaned-process-group",
    name: "what a command started outlives it",
    source: "consul#9788, #1843",
    file: "packages/cli/src/lease/processGroup.ts",
    find: "process.kill(-groupId, signal);",
    replace: "process.kill(groupId, signal);",
    killedBy: guardedChild,
    search: outside,
  },
];
