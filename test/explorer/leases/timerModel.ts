/**
 * Runs the real `LeaseTimers` once per state and time, and memoizes the timer that it starts and the commands
 * that it proposes.
 */

import { type Clock, Scheduler, silentLogger } from "@quorate/base";
import { type Command, decodeProposal } from "@quorate/protocol";
import { TermScope } from "../../../packages/kv/src/server/tasks/termScope.ts";
import type { Stores } from "./stores.ts";
import type { Subject } from "./subject.ts";
import type { Timer } from "./world.ts";

export interface LeaseTimerOptions {
  readonly tickMs: number;
  readonly claimWindowMs: number;
  readonly recordsProgress: boolean;
}

export class TimerModel {
  readonly #subject: Subject;
  readonly #stores: Stores;
  readonly #options: LeaseTimerOptions;
  readonly #known: Map<string, Timer | undefined> = new Map();

  constructor(subject: Subject, stores: Stores, options: LeaseTimerOptions) {
    this.#subject = subject;
    this.#stores = stores;
    this.#options = options;
  }

  /** `lastSeenMs` has one item per session. */
  started(store: number, leaderTerm: number, now: number, lastSeenMs: readonly number[]): Timer | undefined {
    const key = `${store}/${leaderTerm}/${now}/${lastSeenMs.join()}`;
    if (!this.#known.has(key)) this.#known.set(key, this.#start(store, leaderTerm, now, lastSeenMs));
    return this.#known.get(key);
  }

  #start(store: number, leaderTerm: number, now: number, lastSeenMs: readonly number[]): Timer | undefined {
    const progress = new Map<number, number>();
    for (let tick = now; ; tick += 1) {
      const command = this.#proposalAt(tick, store, leaderTerm, now, lastSeenMs);
      if (command === "no timer") return undefined;
      if (command?.kind === "recordTimers" && this.#options.recordsProgress) {
        const { what, term, remainingMs } = command.timers[0]!;
        const label = `${remainingMs} ms until ${what} of term ${term}, by the leader of ${leaderTerm}`;
        progress.set(tick, this.#stores.command(label, command));
      } else if (command?.kind === "leasesDue") {
        const { what, term } = command.due[0]!;
        const label = `${what} of term ${term}, by the leader of ${leaderTerm}`;
        return {
          what,
          term,
          command: this.#stores.command(label, command),
          due: tick,
          progress,
          isProposed: false,
        };
      }
    }
  }

  /** Returns the command that timers started at `now` propose if they first run at `tick`. */
  #proposalAt(
    tick: number,
    store: number,
    leaderTerm: number,
    now: number,
    lastSeenMs: readonly number[],
  ): Command | "no timer" | undefined {
    const { tickMs, claimWindowMs } = this.#options;
    let nowMs = now * tickMs;
    let armed: { readonly dueMs: number; readonly fn: () => void } | undefined;
    let proposed: Uint8Array | undefined;
    const clock: Clock = {
      nowMs: () => nowMs,
      bootMs: () => nowMs,
      wallMs: () => nowMs,
      after: (delayMs, fn) => {
        armed = { dueMs: nowMs + delayMs, fn };
        return () => {};
      },
      defer: (fn) => fn(),
    };
    new this.#subject.timers.LeaseTimers(
      {
        node: {
          scheduler: new Scheduler({ nowMs: () => nowMs, defer: (fn) => fn() }, (error) => {
            throw error;
          }),
          propose: (data) => {
            proposed = data;
            return new Promise(() => {});
          },
        },
        clock,
        logger: silentLogger,
        store: this.#stores.state(store),
        lastSeenMs: (session) => lastSeenMs[this.#stores.sessions.indexOf(session)]!,
      },
      { claimWindowMs, retryMs: 1_000_000_000 },
      new TermScope(leaderTerm),
    );
    if (armed === undefined) return "no timer";
    nowMs = tick * tickMs;
    if (armed.dueMs > nowMs) return undefined;
    armed.fn();
    const decoded = decodeProposal(proposed!);
    if (decoded.kind !== "proposal") throw new Error(decoded.reason);
    return decoded.proposal.command;
  }
}
