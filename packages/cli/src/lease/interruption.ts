/**
 * Handles the signals that arrive between the first acquire and the last release. If a signal killed the process, the
 * process's session would keep its lease, or its place among the waiters, until the TTL expired.
 */

/** Signals that are forwarded to the command. */
export const forwardedSignals = [
  "SIGINT",
  "SIGTERM",
  "SIGHUP",
  "SIGQUIT",
  // Without a handler for SIGUSR1, Node.js would open its debugger port.
  "SIGUSR1",
  "SIGUSR2",
  "SIGWINCH",
] as const;

type ForwardedSignal = (typeof forwardedSignals)[number];

export class Interruption implements Disposable {
  readonly #controller = new AbortController();
  /**
   * While a command is running, SIGHUP does not abort `signal`, because many programs use SIGHUP to reload their
   * settings.
   */
  isCommandRunning = false;

  constructor() {
    for (const signal of forwardedSignals) process.on(signal, this.#onSignal);
  }

  /** Aborts when this process receives a termination signal. */
  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  [Symbol.dispose](): void {
    for (const signal of forwardedSignals) process.off(signal, this.#onSignal);
  }

  readonly #onSignal = (signal: ForwardedSignal): void => {
    const isEnd =
      signal === "SIGINT" ||
      signal === "SIGTERM" ||
      signal === "SIGQUIT" ||
      (signal === "SIGHUP" && !this.isCommandRunning);
    if (isEnd) this.#controller.abort(signal);
  };
}
