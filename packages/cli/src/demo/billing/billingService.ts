import { termFrom, termRefusal } from "@quorate/client/fencing";
import { type BillingDatabase, StaleTermError } from "./billingDatabase.ts";
import { type JsonResponse, type LocalService, serveJson } from "./localHttp.ts";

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
 * term, and `POST /charge` charges a customer. Both pass the `quorate-term` header to the database, which
 * checks it.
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
