/** Settings and messages shared by the demo and its scheduler processes. */

export interface BillingRules {
  /** The billing period. Each scenario uses a different one. */
  readonly period: string;
  /** With `lease`, only the lease holder bills. With `none`, every scheduler does. */
  readonly coordination: "none" | "lease";
  /** Whether the billing service checks terms, and the payment provider is given an idempotency key. */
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

/** The idempotency key identifies the payment, so the old and the new leader use the same key. */
export function paymentKey(period: string, customer: number): string {
  return `charge/${customer}/${period}`;
}
