/** Writes a node's warnings to its log. The code that computes a warning does not log it. */

import type { Cancel, Clock, Logger, Notice, WarningCode } from "@quorate/base";

const intervalMs = 1_000;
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

interface WarningLogPorts {
  readonly clock: Clock;
  readonly logger: Logger;
  warnings(): readonly Notice[];
  /** Stops the node instead of the process if `fn` throws. */
  guard(fn: () => void): void;
}

export class WarningLog {
  readonly #ports: WarningLogPorts;
  readonly #periods = new Map<WarningCode, Period>();
  #cancelTimer: Cancel | undefined;
  #isStopped = false;

  constructor(ports: WarningLogPorts) {
    this.#ports = ports;
  }

  /** Checks after `delayMs`, and from then on every second. */
  start(delayMs: number = intervalMs): void {
    if (this.#isStopped) return;
    this.#cancelTimer?.();
    this.#cancelTimer = this.#ports.clock.after(delayMs, () => {
      this.start();
      this.#ports.guard(() => this.#check());
    });
  }

  /** Checks once more, because a new warning may explain why the node has stopped. */
  stop(): void {
    this.#isStopped = true;
    this.#cancelTimer?.();
    this.#ports.guard(() => this.#check());
  }

  #check(): void {
    const warnings = this.#ports.warnings();
    const codes = new Set(warnings.map(({ code }) => code));
    for (const code of codes) {
      const messages = warnings.filter((each) => each.code === code).map(({ message }) => message);
      this.#update(code, messages);
    }
    for (const [code, { seenMs, loggedMs }] of this.#periods) {
      const isRecent = loggedMs !== undefined && this.#ports.clock.nowMs() - seenMs < endAfterMs;
      if (codes.has(code) || isRecent) continue;
      this.#periods.delete(code);
      if (loggedMs !== undefined) this.#ports.logger.info({ code }, `The warning ${code} has ended.`);
    }
  }

  /** A changed message alone is not news, because many messages contain a current figure. */
  #update(code: WarningCode, messages: readonly string[]): void {
    const nowMs = this.#ports.clock.nowMs();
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
        this.#ports.logger[errorCodes.includes(code) ? "error" : "warn"]({ code }, message);
      }
    }
  }
}
