/** Framework-independent helpers for sending and checking a lease term over HTTP. */
import { invalidArgument, isRecord, showValue } from "@quorate/base";
import { StaleTermError } from "@quorate/client-base";
import { InvalidTermError, requireTerm } from "./term.ts";

/** The name of the header. It is lowercase, because Node.js converts the names of request headers to lowercase. */
const termHeader = "quorate-term";

/** Returns the headers for a lease holder to send: `fetch(url, { headers: termHeaders(lease.term) })`. */
export function termHeaders(term: number): Record<string, string> {
  requireTerm(term);
  return { [termHeader]: String(term) };
}

/**
 * Reads the term from node:http, Fastify or Express headers. Throws `INVALID_ARGUMENT` if the term is missing or
 * invalid.
 */
export function termFrom(headers: Readonly<Record<string, string | string[] | undefined>>): number {
  if (!isRecord(headers as unknown)) {
    throw invalidArgument(`termFrom() needs the headers of a request, but got ${showValue(headers)}.`);
  }
  const text = headers[termHeader];
  const term = typeof text === "string" && /^[1-9]\d{0,15}$/.test(text) ? Number(text) : Number.NaN;
  if (Number.isSafeInteger(term)) return term;
  throw new InvalidTermError(
    `The ${termHeader} header is ${text === undefined ? "missing" : showValue(text)}. Send the lease's term as an integer.`,
  );
}

export interface TermRefusal {
  /** 409 for a stale term, 428 for a missing or invalid term. */
  readonly status: 409 | 428;
  /** The JSON response body. */
  readonly body: string;
}

/** Returns the HTTP response for an error from `termFrom` or a fence, or undefined for any other error. */
export function termRefusal(error: unknown): TermRefusal | undefined {
  if (error instanceof StaleTermError) {
    const { code, message, resource, term, highest } = error;
    return { status: 409, body: JSON.stringify({ error: { code, message, resource, term, highest } }) };
  }
  if (!(error instanceof InvalidTermError)) return undefined;
  return { status: 428, body: JSON.stringify({ error: { code: error.code, message: error.message } }) };
}
