/** Runs the schedulers of one scenario. Prints events as they occur and records them for the timeline. */

import type { BillingRules, SchedulerConfig, SchedulerMessage } from "./scheduler.ts";
import { SchedulerChild } from "./schedulerChild.ts";
import type { ChargeResult } from "./services.ts";
import { type TimelineEvent, timelineLegend, timelineLines } from "./timeline.ts";

export type Environment = Pick<SchedulerConfig, "endpoints" | "billingUrl" | "paymentUrl"> & {
  readonly customers: number;
  readonly invoiceMs: number;
  readonly leaseTtlMs: number;
};

export interface Output {
  line(text: string): void;
  /** The terminal width in columns. */
  readonly width: number;
}

export const schedulerNames = ["A", "B", "C"] as const;
export type SchedulerName = (typeof schedulerNames)[number];

type EventDetails = TimelineEvent extends infer Event
  ? Event extends TimelineEvent
    ? Omit<Event, "atMs" | "scheduler">
    : never
  : never;

export class ScenarioRun {
  readonly #rules: BillingRules;
  readonly #environment: Environment;
  readonly #out: Output;
  readonly #events: TimelineEvent[] = [];
  readonly #children: SchedulerChild[] = [];
  #startMs: number = performance.now();

  constructor(rules: BillingRules, environment: Environment, out: Output) {
    this.#rules = rules;
    this.#environment = environment;
    this.#out = out;
  }

  get events(): readonly TimelineEvent[] {
    return this.#events;
  }

  /** Starts the schedulers and waits until they are ready. The timeline begins at that point. */
  async start(names: readonly SchedulerName[]): Promise<SchedulerChild[]> {
    const { customers, invoiceMs, leaseTtlMs, endpoints, billingUrl, paymentUrl } = this.#environment;
    const settings = { customers, invoiceMs, leaseTtlMs, endpoints, billingUrl, paymentUrl };
    const children = names.map((name) => {
      const config = { ...this.#rules, ...settings, name };
      const child = new SchedulerChild(config, (scheduler, message) =>
        this.#onMessage(scheduler as SchedulerName, message),
      );
      this.#children.push(child);
      return child;
    });
    await Promise.all(children.map((child) => child.next("start", isReady)));
    this.#startMs = performance.now();
    return children;
  }

  recordCharge({ by, customer, term, accepted }: ChargeResult): void {
    this.record(by, { kind: accepted ? "accepted" : "refused" });
    if (!accepted) {
      this.log(`${by}'s charge of customer ${customer} under term ${term} is REFUSED by the database`);
    }
  }

  record(scheduler: string, details: EventDetails): void {
    this.#events.push({ ...details, scheduler, atMs: performance.now() - this.#startMs });
  }

  log(text: string): void {
    const seconds = ((performance.now() - this.#startMs) / 1_000).toFixed(2);
    this.#out.line(`  ${seconds.padStart(5)} s  ${text}`);
  }

  draw(): void {
    const lines = timelineLines(
      this.#events,
      this.#children.map(({ name }) => name),
      this.#out.width - 4,
    );
    this.#out.line("");
    for (const line of lines) this.#out.line(`  ${line}`);
    this.#out.line(`  ${timelineLegend}`);
  }

  async stop(): Promise<void> {
    await Promise.all(this.#children.map((child) => child.end()));
  }

  #onMessage(scheduler: SchedulerName, message: SchedulerMessage): void {
    switch (message.kind) {
      case "leads":
        this.record(scheduler, { kind: "leads", term: message.term });
        if (message.from <= this.#environment.customers) {
          this.log(`${scheduler} leads in term ${message.term} and ${beginning(message.from)}`);
        }
        return;
      case "lost":
        this.record(scheduler, { kind: "ended" });
        this.log(`${scheduler} stops: ${firstSentence(message.message)}`);
        return;
      case "finished":
        this.record(scheduler, { kind: "ended" });
        return;
      case "ready":
      case "invoicing":
        return;
      default:
        unknownMessage(message);
    }
  }
}

function isReady(message: SchedulerMessage): message is Extract<SchedulerMessage, { kind: "ready" }> {
  return message.kind === "ready";
}

function beginning(from: number): string {
  return from === 1 ? "begins with customer 1" : `resumes from the checkpoint at customer ${from}`;
}

function firstSentence(text: string): string {
  return /^.*?\.(?= |$)/.exec(text)?.[0] ?? text;
}

function unknownMessage(message: never): never {
  throw new Error(`Unknown scheduler message: ${JSON.stringify(message)}`);
}
