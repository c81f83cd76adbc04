/** Collects the events of a run on one time axis, and provides bounded waits. */
import { setTimeout as sleep } from "node:timers/promises";
import type { History, HistoryEvent } from "../history.ts";

type Untimed<Event> = Event extends HistoryEvent ? Omit<Event, "time"> & { readonly time?: number } : never;

/** Returns the milliseconds since `origin`, a reading of the system-wide monotonic clock in nanoseconds. */
export function timeSince(origin: bigint): number {
  return Number((process.hrtime.bigint() - origin) / 1_000n) / 1_000;
}

export class Recorder {
  readonly origin: bigint = process.hrtime.bigint();
  readonly #events: HistoryEvent[] = [];
  readonly #listener: (event: HistoryEvent) => void;

  constructor(listener: (event: HistoryEvent) => void) {
    this.#listener = listener;
  }

  now(): number {
    return timeSince(this.origin);
  }

  /** The time of the event defaults to now. */
  record(event: Untimed<HistoryEvent>): void {
    const timed = { time: this.now(), ...event };
    this.#events.push(timed);
    this.#listener(timed);
  }

  history(): History {
    return this.#events.toSorted((a, b) => a.time - b.time);
  }
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

/** Returns the first truthy result of `probe`, or undefined after the timeout. */
export async function poll<T>(timeoutMs: number, probe: () => T | Promise<T>): Promise<T | undefined> {
  const deadline = performance.now() + timeoutMs;
  for (;;) {
    const result = await probe();
    if (result) return result;
    if (performance.now() >= deadline) return undefined;
    await sleep(50);
  }
}

/** Repeats `attempt` until it does not throw. The timeout error includes the last failure. */
export async function retry<T>(what: string, timeoutMs: number, attempt: () => T | Promise<T>): Promise<T> {
  const deadline = performance.now() + timeoutMs;
  for (;;) {
    try {
      return await attempt();
    } catch (cause) {
      if (performance.now() >= deadline) {
        throw new Error(`Timed out after ${timeoutMs} ms waiting for ${what}: ${messageOf(cause)}`, {
          cause,
        });
      }
    }
    await sleep(100);
  }
}

export function withTimeout<T>(what: string, timeoutMs: number, promise: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(
      () => reject(new Error(`Timed out after ${timeoutMs} ms waiting for ${what}.`)),
      timeoutMs,
    );
    promise.finally(() => clearTimeout(timer)).then(resolve, reject);
  });
}
