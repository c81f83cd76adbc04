/**
 * The billing database runs on PGlite. It deliberately has no unique constraint on charges, so only fencing
 * prevents a duplicate charge.
 */

import type { PGlite } from "@electric-sql/pglite";
import { termFrom, termRefusal } from "@quorate/client/fencing";
import { type SqlFence, StaleTermError, sqlFence } from "@quorate/client/fencing/sql";
import { type JsonResponse, type LocalService, serveJson } from "./localHttp.ts";

export interface Charge {
  readonly period: string;
  readonly customer: number;
  /** The name of the scheduler. */
  readonly by: string;
  /** The scheduler's lease term, or undefined if the billing period is not fenced. */
  readonly term: number | undefined;
}

export interface Totals {
  readonly charges: number;
  /** The number of customers with at least one charge. */
  readonly charged: number;
  readonly chargedTwice: number;
  readonly writers: readonly string[];
  /** True if no write has a lower term than an earlier write. */
  readonly termsRise: boolean;
}

const totalsQuery = `
  SELECT count(*)::int AS charges, count(DISTINCT customer)::int AS charged,
    (SELECT count(*) FROM (SELECT 1 FROM charge WHERE period = $1 GROUP BY customer HAVING count(*) > 1) AS twice)::int
      AS "chargedTwice",
    coalesce(array_agg(DISTINCT scheduler ORDER BY scheduler), '{}') AS writers,
    coalesce(bool_and(term >= before), true) AS "termsRise"
  FROM (SELECT *, lag(term, 1, term) OVER (ORDER BY id) AS before FROM charge WHERE period = $1) AS charges`;

export class BillingDatabase {
  readonly #database: PGlite;
  readonly #fence: SqlFence = sqlFence("postgresql");

  private constructor(database: PGlite) {
    this.#database = database;
  }

  /** Takes a few seconds, because PostgreSQL initializes a database cluster in memory. */
  static async open(): Promise<BillingDatabase> {
    const { PGlite } = await import("@electric-sql/pglite");
    const billing = new BillingDatabase(await PGlite.create());
    await billing.#database.exec(`
      ${billing.#fence.createTable};
      CREATE TABLE charge (id bigserial PRIMARY KEY, period text, customer int, scheduler text, term bigint)`);
    return billing;
  }

  /** Registers a new lease term. After the transaction commits, older terms are rejected. */
  async enter(period: string, term: number): Promise<void> {
    await this.#database.transaction((transaction) =>
      this.#fence.guard(transaction, { resource: period, term }),
    );
  }

  /** Checks the term and records the charge in one transaction. Rejects with `StaleTermError` for an old term. */
  async charge({ period, customer, by, term }: Charge): Promise<void> {
    await this.#database.transaction(async (transaction) => {
      if (term !== undefined) await this.#fence.guard(transaction, { resource: period, term });
      await transaction.query(
        "INSERT INTO charge (period, customer, scheduler, term) VALUES ($1, $2, $3, $4)",
        [period, customer, by, term ?? null],
      );
    });
  }

  async totals(period: string): Promise<Totals> {
    const { rows } = await this.#database.query<Totals>(totalsQuery, [period]);
    return rows[0] as Totals;
  }

  close(): Promise<void> {
    return this.#database.close();
  }
}

export interface ChargeResult {
  readonly period: string;
  readonly customer: number;
  readonly by: string;
  readonly term: number | undefined;
  readonly accepted: boolean;
}

interface ChargeRequest {
  readonly period: string;
  readonly customer: number;
  readonly by: string;
}

/**
 * Serves the billing database over HTTP and reports the result of each charge. `POST /enter` registers a
 * term, and `POST /charge` charges a customer. In a fenced billing period, both endpoints pass the term from the
 * `quorate-term` header to the database, which checks the term.
 */
export function billingService(
  database: BillingDatabase,
  isFenced: (period: string) => boolean,
  onEvent: (result: ChargeResult) => void,
): Promise<LocalService> {
  return serveJson(async (path, body, headers): Promise<JsonResponse> => {
    const { period, customer, by } = body as ChargeRequest;
    try {
      const term = isFenced(period) ? termFrom(headers) : undefined;
      if (path === "/enter") {
        if (term !== undefined) await database.enter(period, term);
        return { status: 200, body: {} };
      }
      try {
        await database.charge({ period, customer, by, term });
        onEvent({ period, customer, by, term, accepted: true });
        return { status: 200, body: {} };
      } catch (error) {
        if (error instanceof StaleTermError) onEvent({ period, customer, by, term, accepted: false });
        throw error;
      }
    } catch (error) {
      const refusal = termRefusal(error);
      if (refusal === undefined) throw error;
      return { status: refusal.status, body: JSON.parse(refusal.body) };
    }
  });
}

/** A third-party service that does not support fencing. It deduplicates requests that have an idempotency key. */
export interface PaymentProvider extends LocalService {
  /** Counts the payments and payment requests for a period. */
  payments(period: string): { readonly taken: number; readonly requested: number };
}

export async function paymentProvider(): Promise<PaymentProvider> {
  const taken = new Map<string, string>();
  const requested = new Map<string, number>();
  let unkeyed = 0;
  const service = await serveJson(async (_path, body, headers) => {
    const { period } = body as { readonly period: string };
    const key = headers["idempotency-key"] ?? `without-a-key/${++unkeyed}`;
    requested.set(period, (requested.get(period) ?? 0) + 1);
    const isRepeated = taken.has(String(key));
    taken.set(String(key), period);
    return { status: 200, body: { isRepeated } };
  });
  return {
    ...service,
    payments: (period) => ({
      taken: [...taken.values()].filter((of) => of === period).length,
      requested: requested.get(period) ?? 0,
    }),
  };
}
