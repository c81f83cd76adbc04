/** Ports for time, randomness and logging. All timers use `Clock`, so that a simulator can control time. */

/** Cancels a timer. Does nothing if it has already fired or been cancelled. */
export type Cancel = () => void;

export interface Clock {
  /** Monotonic milliseconds from an arbitrary origin. May stop while the machine is suspended. */
  nowMs(): number;
  /** Like `nowMs`, but keeps counting while the machine is suspended. Used for leases and sessions. */
  bootMs(): number;
  /** Integer milliseconds since 1970. May jump in either direction, so safety never depends on it. */
  wallMs(): number;
  /** How far `bootMs` may lag real time. Default: 0. */
  readonly bootLagMs?: number;
  /** Runs `fn` once, after at least `delayMs`. Does not keep the process alive. */
  after(delayMs: number, fn: () => void): Cancel;
  /** Runs `fn` once, after pending I/O was delivered (after the event loop's poll phase). Used to batch events. */
  defer(fn: () => void): void;
}

/** The source of randomness for identities and seeds. The core uses its own seeded generator. */
export interface Random {
  /** Returns a uniformly distributed integer in [0, 2^32). */
  uint32(): number;
}

/** Returns a random hexadecimal string of the given length. */
export function randomHex(random: Random, digits: number): string {
  let text = "";
  while (text.length < digits) text += random.uint32().toString(16).padStart(8, "0");
  return text.slice(0, digits);
}

/** pino or the `quorate` command adds these keys to each line. An error goes under `err`, which pino serializes. */
export type ReservedLogKey = "error" | "hostname" | "level" | "msg" | "name" | "node" | "pid" | "time";

export type LogFields = Readonly<Record<string, unknown> & Partial<Record<ReservedLogKey, never>>>;

/** A pino-compatible logger. The library logs nothing unless it is given one. */
export interface Logger {
  debug(fields: LogFields, message: string): void;
  info(fields: LogFields, message: string): void;
  warn(fields: LogFields, message: string): void;
  error(fields: LogFields, message: string): void;
}

function ignore(): void {}

export const silentLogger: Logger = { debug: ignore, info: ignore, warn: ignore, error: ignore };
