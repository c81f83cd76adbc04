import { maxSilentIntervals } from "./options.ts";

export interface Living {
  readonly bytesRead: number;
  ping(): void;
  /** Called if nothing has arrived for `maxSilentIntervals` intervals. */
  giveUp(): void;
}

interface Pulse {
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
export class Liveness {
  readonly #intervalMs: number;
  readonly #pulses = new Map<Living, Pulse>();
  #timer: NodeJS.Timeout | undefined;

  constructor(intervalMs: number) {
    this.#intervalMs = intervalMs;
  }

  watch(connection: Living): void {
    this.#pulses.set(connection, { bytesRead: connection.bytesRead, silentRounds: 0 });
    this.#timer ??= setInterval(() => this.#round([...this.#pulses]), this.#intervalMs).unref();
  }

  forget(connection: Living): void {
    this.#pulses.delete(connection);
    if (this.#pulses.size > 0) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  #round(remaining: [Living, Pulse][]): void {
    if (remaining.length > checksPerTurn) setImmediate(() => this.#round(remaining));
    for (const [connection, pulse] of remaining.splice(0, checksPerTurn)) {
      if (!this.#pulses.has(connection)) continue;
      const { bytesRead } = connection;
      if (bytesRead !== pulse.bytesRead) {
        pulse.bytesRead = bytesRead;
        pulse.silentRounds = 0;
        continue;
      }
      pulse.silentRounds += 1;
      if (pulse.silentRounds >= maxSilentIntervals) connection.giveUp();
      else connection.ping();
    }
  }
}
