/** A random workload of concurrent fenced transactions with increasing terms. Some fail on purpose. */
import { type SqlFence, StaleTermError } from "@quorate/client/fencing/sql";
import { freshTables, ledgerTerms, type OpenConnection, type SqlWorld, writeLedger } from "./sqlWorld.ts";

export interface WorkloadReport {
  readonly committed: readonly number[];
  readonly refused: number;
  readonly broken: number;
  /** The number of retryable database errors. */
  readonly retried: number;
  readonly ledger: readonly number[];
}

/** A small seeded generator, which makes the workload reproducible. */
export function seededRandom(seed: number): (below: number) => number {
  let state = seed >>> 0 || 1;
  return (below) => {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0;
    return Math.floor((state / 2 ** 32) * below);
  };
}

class WorkFailed extends Error {}

export async function runRandomWorkload(
  world: SqlWorld,
  fence: SqlFence,
  connections: readonly OpenConnection[],
  {
    seed,
    operations,
    isRetryable,
  }: { seed: number; operations: number; isRetryable: (error: unknown) => boolean },
): Promise<WorkloadReport> {
  const pick = seededRandom(seed);
  const [first] = connections as [OpenConnection];
  await freshTables(world, first, fence.createTable);
  let granted = 1;
  const committed: number[] = [];
  const count = { refused: 0, broken: 0, retried: 0 };

  async function operation(connection: OpenConnection, term: number, fails: boolean): Promise<void> {
    try {
      await fence.transaction(connection, { resource: "billing", term }, async () => {
        await writeLedger(connection, term);
        await writeLedger(connection, term);
        if (fails) throw new WorkFailed("on purpose");
      });
      committed.push(term);
    } catch (error) {
      if (error instanceof WorkFailed) count.broken += 1;
      else if (error instanceof StaleTermError) {
        if (error.highest === undefined || error.highest <= term || error.highest > granted) throw error;
        count.refused += 1;
      } else if (isRetryable(error)) {
        count.retried += 1;
        await operation(connection, term, fails);
      } else throw error;
    }
  }

  await Promise.all(
    connections.map(async (connection) => {
      let term = 1;
      for (let number = 0; number < operations; number += 1) {
        // One in three operations gets a new term. The others reuse their term, which may be stale.
        if (pick(3) === 0) term = ++granted;
        await operation(connection, term, pick(5) === 0);
      }
    }),
  );
  return { committed, ...count, ledger: await ledgerTerms(first) };
}

/** Returns the fencing violations in a report. */
export function violations({ committed, ledger }: WorkloadReport): string[] {
  const found: string[] = [];
  for (const [at, term] of ledger.entries()) {
    if (at > 0 && term < (ledger[at - 1] as number)) found.push(`term ${term} wrote after ${ledger[at - 1]}`);
  }
  const sorted = (terms: readonly number[]): string => [...terms].sort((a, b) => a - b).join();
  if (sorted(ledger) !== sorted(committed.flatMap((term) => [term, term]))) {
    found.push("the ledger differs from the acknowledged commits");
  }
  return found;
}
