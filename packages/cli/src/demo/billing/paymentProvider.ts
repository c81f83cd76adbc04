/** A third-party service that does not support fencing. It deduplicates requests that have an idempotency key. */
import { type LocalService, serveJson } from "./localHttp.ts";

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
