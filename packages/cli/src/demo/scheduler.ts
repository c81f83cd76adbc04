/** The billing loop. It resumes from the previous leader's checkpoint. It can also run without a lease. */

import { holdingTimers, sleep } from "@quorate/base";
import { connect, type ScheduleRun } from "@quorate/client";
import { termHeaders } from "@quorate/client/fencing";
import { postJson } from "./localHttp.ts";

/** The lease operations that the billing loop uses. */
export interface Leadership {
  /** Undefined if there is no lease. */
  readonly term: number | undefined;
  /** Throws if the lease has expired according to the local clock. */
  check(): void;
  /** Returns the last customer that a previous leader billed, or 0. */
  lastFinished(): Promise<number>;
  /** Saves a checkpoint, fenced by the term. */
  finished(customer: number): Promise<void>;
}

/** Thrown if the billing service rejects the lease term because another scheduler has taken over. */
export class TermRefused extends Error {}

export async function bill(
  config: SchedulerConfig,
  leadership: Leadership,
  emit: (message: SchedulerMessage) => void,
): Promise<void> {
  const { term } = leadership;
  if (term !== undefined && config.fenced) await send(config, term, "enter", 0);
  const from = (await leadership.lastFinished()) + 1;
  if (term !== undefined) emit({ kind: "leads", term, from });
  for (let customer = from; customer <= config.customers; customer += 1) {
    leadership.check();
    emit({ kind: "invoicing", customer });
    // There is always a delay between the check and the write. Here, it is the time to prepare an invoice.
    await sleep(holdingTimers, config.invoiceMs);
    await pay(config, customer);
    await send(config, term, "charge", customer);
    await leadership.finished(customer);
  }
}

async function send(
  { billingUrl, period, name }: SchedulerConfig,
  term: number | undefined,
  what: "enter" | "charge",
  customer: number,
): Promise<void> {
  const headers = term === undefined ? {} : termHeaders(term);
  const { status, body } = await postJson(`${billingUrl}/${what}`, { period, customer, by: name }, headers);
  if (status === 409) {
    throw new TermRefused(`The billing service refused customer ${customer} under term ${term}.`);
  }
  if (status !== 200) {
    throw new Error(`The billing service returned status ${status}: ${JSON.stringify(body)}`);
  }
}

async function pay({ paymentUrl, period, fenced }: SchedulerConfig, customer: number): Promise<void> {
  const headers = fenced ? { "idempotency-key": paymentKey(period, customer) } : {};
  const { status } = await postJson(paymentUrl, { period, customer }, headers);
  if (status !== 200) throw new Error(`The payment provider returned status ${status}.`);
}

// Settings and messages shared by the demo and its scheduler processes.

export interface BillingRules {
  /** The billing period. Each scenario uses a different one. */
  readonly period: string;
  /** With `lease`, only the scheduler that holds the lease bills customers. With `none`, every scheduler does. */
  readonly coordination: "none" | "lease";
  /** If true, the billing service checks lease terms and each payment carries an idempotency key. */
  readonly fenced: boolean;
}

export interface SchedulerConfig extends BillingRules {
  /** A, B or C. */
  readonly name: string;
  readonly customers: number;
  /** The time to prepare an invoice, which is the delay between the lease check and the write. */
  readonly invoiceMs: number;
  readonly leaseTtlMs: number;
  readonly endpoints: readonly string[];
  readonly billingUrl: string;
  readonly paymentUrl: string;
}

/** A message from a scheduler process. */
export type SchedulerMessage =
  | { readonly kind: "ready" }
  | { readonly kind: "leads"; readonly term: number; readonly from: number }
  /** The scheduler has checked its lease but has not written yet. */
  | { readonly kind: "invoicing"; readonly customer: number }
  | { readonly kind: "lost"; readonly message: string }
  | { readonly kind: "finished" };

/** The message that starts a scheduler's billing run. */
export const midnight = "midnight";

/** The idempotency key depends only on the payment, so the old and the new leader send the same key. */
function paymentKey(period: string, customer: number): string {
  return `charge/${customer}/${period}`;
}

/**
 * Takes part in the monthly schedule until this process has called `work` once and that call has settled. Rejects if
 * `work` rejects.
 */
export async function onSchedule(
  { name, period, endpoints, leaseTtlMs }: SchedulerConfig,
  work: (leadership: Leadership) => Promise<void>,
): Promise<void> {
  await using cluster = connect({ endpoints, sessionTtlMs: leaseTtlMs });
  const stop = new AbortController();
  let attempt: Promise<void> | undefined;
  const job = (run: ScheduleRun): Promise<void> => {
    attempt = work({
      term: run.term,
      check: run.check,
      lastFinished: async () => Number((await run.lastCheckpoint()) ?? 0),
      finished: run.checkpoint,
    });
    return attempt.finally(() => stop.abort());
  };
  const schedule = cluster.schedule(`billing/${period}`, "0 0 1 * *", job, {
    holder: name,
    signal: stop.signal,
  });
  // Trigger the run now, instead of waiting for the first day of the month.
  if (name === "A") await schedule.trigger();
  await schedule.closed;
  await attempt;
}
