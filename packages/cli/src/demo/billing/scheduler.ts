/** The billing loop. It resumes from the previous leader's checkpoint, and also runs without a lease. */
import { termHeaders } from "@quorate/client/fencing";
import { postJson } from "./localHttp.ts";
import { paymentKey, type SchedulerConfig, type SchedulerMessage } from "./month.ts";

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

/** The billing service rejected the term because another scheduler has taken over. */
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
    await new Promise((resolve) => setTimeout(resolve, config.invoiceMs));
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
  if (status === 409)
    throw new TermRefused(`The billing service refused customer ${customer} under term ${term}.`);
  if (status !== 200)
    throw new Error(`The billing service returned status ${status}: ${JSON.stringify(body)}`);
}

async function pay({ paymentUrl, period, fenced }: SchedulerConfig, customer: number): Promise<void> {
  const headers = fenced ? { "idempotency-key": paymentKey(period, customer) } : {};
  const { status } = await postJson(paymentUrl, { period, customer }, headers);
  if (status !== 200) throw new Error(`The payment provider returned status ${status}.`);
}
