/** Writes a node's warnings to its log. The code that computes a warning does not log it. */

import type { Clock, Logger, Notice, WarningCode } from "@quorate/base";

/** A warning that lasts is logged again, because it may begin weeks before it matters. */
const repeatMs = 3_600_000;
/** Every start or rolling restart causes these, so they are logged only if they last longer than a restart. */
const expectedCodes: readonly WarningCode[] = [
  "JOINING",
  "NOT_MEMBER",
  "REMOVED",
  "LINK_BROKEN",
  "QUORUM_AT_RISK",
];
const expectedForMs = 30_000;
/** A logged warning ends only after this gap, so that a value near its threshold does not flood the log. */
const endAfterMs = 10_000;
const errorCodes: readonly WarningCode[] = ["OTHER_CLUSTER", "STATE_DIVERGED", "MACHINE_DIVERGED"];

/** The time for which the list has contained a code. */
interface Period {
  readonly sinceMs: number;
  /** When the list last had the code, and its messages then. */
  seenMs: number;
  messages: readonly string[];
  loggedMs: number | undefined;
}

export class WarningLog {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #periods = new Map<WarningCode, Period>();

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.#logger = logger;
  }

  /** Call it regularly with the current warnings. */
  update(warnings: readonly Notice[]): void {
    const codes = new Set(warnings.map(({ code }) => code));
    for (const code of codes) {
      const messages = warnings.filter((each) => each.code === code).map(({ message }) => message);
      this.#seen(code, messages);
    }
    for (const [code, { seenMs, loggedMs }] of this.#periods) {
      const isRecent = loggedMs !== undefined && this.#clock.nowMs() - seenMs < endAfterMs;
      if (codes.has(code) || isRecent) continue;
      this.#periods.delete(code);
      if (loggedMs !== undefined) this.#logger.info({ code }, `The warning ${code} has ended.`);
    }
  }

  /** A changed message alone is not news, because many messages contain a current figure. */
  #seen(code: WarningCode, messages: readonly string[]): void {
    const nowMs = this.#clock.nowMs();
    const period = this.#periods.get(code) ?? {
      sinceMs: nowMs,
      seenMs: nowMs,
      messages,
      loggedMs: undefined,
    };
    const known = period.messages;
    period.seenMs = nowMs;
    period.messages = messages;
    this.#periods.set(code, period);
    if (expectedCodes.includes(code) && nowMs - period.sinceMs < expectedForMs) return;
    const isDue = period.loggedMs === undefined || nowMs - period.loggedMs >= repeatMs;
    if (!isDue && messages.length <= known.length) return;
    if (isDue) period.loggedMs = nowMs;
    for (const message of messages) {
      if (isDue || !known.includes(message)) {
        this.#logger[errorCodes.includes(code) ? "error" : "warn"]({ code }, message);
      }
    }
  }
}
