/** Follows the timeouts of a session, which apply in virtual time. The engine stores them under other names. */
import { linuxTcp, type TcpTimeouts } from "../nodejs/net/endpoint.ts";
import { isFenceWait } from "./fenceWait.ts";
import { assignmentsOf, type Rewrite, rewriting, type Statement } from "./sql.ts";
import { errorMessage } from "./wire.ts";

export type Timeout = `${"statement" | "lock" | "idle_in_transaction_session" | "idle_session"}_timeout`;

export const timeoutErrors: Readonly<Record<Timeout, Buffer>> = {
  statement_timeout: errorMessage("57014", "canceling statement due to statement timeout"),
  lock_timeout: errorMessage("55P03", "canceling statement due to lock timeout"),
  idle_in_transaction_session_timeout: errorMessage(
    "25P03",
    "terminating connection due to idle-in-transaction timeout",
    "FATAL",
  ),
  idle_session_timeout: errorMessage("57P05", "terminating connection due to idle-session timeout", "FATAL"),
};

const names = Object.keys(timeoutErrors);
const afterCommand = String.raw`(?<=(?:^|;)(?:\s|--.*\n|/\*[^*]*\*/)*(?:set(?:\s+local|\s+session)?|reset|show)\s+)`;
const afterCall = String.raw`(?<=(?:set_config|current_setting)\s*\(\s*)`;

export const substituteTimeouts: Rewrite = rewriting(
  String.raw`(?=['"]?(?:${names.join("|")})\b)(?:${afterCommand}|${afterCall})(?<quote>['"]?)(?<name>\w+)\k<quote>`,
  ({ quote, name }) => `${quote}quorate.${name}${quote}`,
);

export function withoutTimeouts(settings: ReadonlyMap<string, string>): ReadonlyMap<string, string> {
  const result = new Map(settings);
  for (const name of names) result.set(`quorate.${name}`, settings.get(name) ?? "0").set(name, "0");
  return result;
}

const unitsMs: Readonly<Record<string, number>> = { us: 0.001, ms: 1, s: 1e3, min: 6e4, h: 3.6e6, d: 8.64e7 };

export class Timeouts {
  readonly #defaults: ReadonlyMap<string, string>;
  /** The values that apply now, after a commit, and after a rollback. */
  #current: Readonly<Record<string, string | undefined>> = {};
  #committed = this.#current;
  #rolledBack = this.#current;
  /** The values that only the last statement has. */
  #own = this.#current;

  constructor(defaults: ReadonlyMap<string, string>) {
    this.#defaults = defaults;
  }

  /** Returns 0 if the timeout is off. */
  ms(name: Timeout | `tcp_${string}`, defaultUnitMs: number = 1): number {
    const value = this.#own[name] ?? this.#current[name] ?? this.#defaults.get(name) ?? "0";
    return Number.parseFloat(value) * (unitsMs[value.replace(/[^a-z]/g, "")] ?? defaultUnitMs);
  }

  /** PostgreSQL always turns on keep-alive. `tcp_user_timeout` takes the place of the number of probes (tcp(7)). */
  get tcp(): TcpTimeouts {
    const idleMs = this.ms("tcp_keepalives_idle", 1_000) || linuxTcp.idleMs;
    const intervalMs = this.ms("tcp_keepalives_interval", 1_000) || linuxTcp.intervalMs;
    const probes = this.ms("tcp_keepalives_count") || linuxTcp.probes;
    const userMs = this.ms("tcp_user_timeout");
    if (userMs > 0) return { keepAliveMs: Math.max(userMs, idleMs + intervalMs), unacknowledgedMs: userMs };
    return { keepAliveMs: idleMs + probes * intervalMs, unacknowledgedMs: linuxTcp.retriesMs };
  }

  follow(statement: Statement): void {
    if (isFenceWait(statement)) {
      this.#own = { lock_timeout: assignmentsOf(statement)[0]?.value };
      return;
    }
    this.#own = {};
    for (const { name, value, isLocal } of assignmentsOf(statement)) {
      this.#current = name === "all" ? {} : { ...this.#current, [name]: value };
      if (!isLocal) this.#committed = name === "all" ? {} : { ...this.#committed, [name]: value };
    }
  }

  endTransaction(isCommitted: boolean): void {
    this.#current = isCommitted ? this.#committed : this.#rolledBack;
    this.#committed = this.#current;
    this.#rolledBack = this.#current;
  }
}
