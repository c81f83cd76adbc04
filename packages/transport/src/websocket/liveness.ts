import { maxSilentIntervals } from "./options.ts";

export interface Monitored {
  readonly bytesRead: number;
  ping(): void;
  /** Called if nothing has arrived for `maxSilentIntervals` intervals. */
  timeOut(): void;
}

interface Activity {
  bytesRead: number;
  silentRounds: number;
}

/** Each ping is a system call, and thousands in one turn would delay heartbeats. */
const checksPerTurn = 64;

/**
 * Detects connections that died without closing, for example after a power failure or a firewall timeout.
 *
 * A network has one timer, which runs only while there are connections. There is no cost per frame: the check
 * reads the byte count of each socket and pings only idle connections. It counts rounds instead of time, so a
 * paused process does not drop its peers when it resumes.
 */
export class KeepAlive {
  readonly #intervalMs: number;
  readonly #activity = new Map<Monitored, Activity>();
  #timer: NodeJS.Timeout | undefined;

  constructor(intervalMs: number) {
    this.#intervalMs = intervalMs;
  }

  watch(connection: Monitored): void {
    this.#activity.set(connection, { bytesRead: connection.bytesRead, silentRounds: 0 });
    this.#timer ??= setInterval(() => this.#round([...this.#activity]), this.#intervalMs).unref();
  }

  forget(connection: Monitored): void {
    this.#activity.delete(connection);
    if (this.#activity.size > 0) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  #round(remaining: [Monitored, Activity][]): void {
    if (remaining.length > checksPerTurn) setImmediate(() => this.#round(remaining));
    for (const [connection, activity] of remaining.splice(0, checksPerTurn)) {
      if (!this.#activity.has(connection)) continue;
      const { bytesRead } = connection;
      if (bytesRead !== activity.bytesRead) {
        activity.bytesRead = bytesRead;
        activity.silentRounds = 0;
        continue;
      }
      activity.silentRounds += 1;
      if (activity.silentRounds >= maxSilentIntervals) connection.timeOut();
      else connection.ping();
    }
  }
}
