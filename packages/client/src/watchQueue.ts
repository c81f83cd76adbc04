import { watchWindowBytes } from "./protocol/index.ts";
import type { WatchEvent } from "./watching.ts";

export interface QueuedEvent {
  readonly event: WatchEvent;
  /** The size charged to the flow control window of `stream`. */
  readonly bytes: number;
  readonly stream: number;
}

interface Waiter {
  readonly resolve: (result: IteratorResult<WatchEvent, undefined>) => void;
  readonly reject: (error: unknown) => void;
}

export class WatchQueue {
  readonly #onConsumed: (item: QueuedEvent) => void;
  #items: QueuedEvent[] = [];
  #at = 0;
  readonly #waiters: Waiter[] = [];
  #end: { readonly error: unknown } | undefined;
  #waitingBytes = 0;
  #signalRoom: () => void = () => {};

  constructor(onConsumed: (item: QueuedEvent) => void) {
    this.#onConsumed = onConsumed;
  }

  get isAwaited(): boolean {
    return this.#waiters.length > 0;
  }

  /** Resolves when less than one window is buffered or the queue has ended. Supports only one waiter. */
  room(): Promise<void> {
    if (this.#end !== undefined || this.#waitingBytes < watchWindowBytes) return Promise.resolve();
    return new Promise((resolve) => {
      this.#signalRoom = resolve;
    });
  }

  push(item: QueuedEvent): void {
    if (this.#end !== undefined) return;
    const waiter = this.#waiters.shift();
    if (waiter !== undefined) {
      this.#onConsumed(item);
      waiter.resolve({ done: false, value: item.event });
      return;
    }
    const isNewerProgress = item.event.kind === "progress" && this.#items.at(-1)?.event.kind === "progress";
    if (isNewerProgress && this.#at < this.#items.length) this.#items.pop();
    this.#items.push(item);
    this.#waitingBytes += item.bytes;
  }

  /** Ends the queue with an optional error. Buffered events are delivered first. */
  end(error: unknown): void {
    if (this.#end !== undefined) return;
    this.#end = { error };
    this.#signalRoom();
    for (const waiter of this.#waiters.splice(0)) this.#deliver(waiter);
  }

  /** Ends the queue and discards buffered events. */
  drop(): void {
    this.#items = [];
    this.#at = 0;
    this.#end = { error: undefined };
    this.#signalRoom();
    for (const waiter of this.#waiters.splice(0)) this.#deliver(waiter);
  }

  next(): Promise<IteratorResult<WatchEvent, undefined>> {
    return new Promise((resolve, reject) => this.#deliver({ resolve, reject }));
  }

  #deliver(waiter: Waiter): void {
    const item = this.#items[this.#at];
    if (item !== undefined) {
      this.#advance();
      this.#waitingBytes -= item.bytes;
      if (this.#waitingBytes < watchWindowBytes) this.#signalRoom();
      this.#onConsumed(item);
      waiter.resolve({ done: false, value: item.event });
    } else if (this.#end === undefined) {
      this.#waiters.push(waiter);
    } else if (this.#end.error === undefined) {
      waiter.resolve({ done: true, value: undefined });
    } else {
      const { error } = this.#end;
      this.#end = { error: undefined };
      waiter.reject(error);
    }
  }

  #advance(): void {
    this.#at += 1;
    if (this.#at < 1_024 && this.#at < this.#items.length) return;
    this.#items = this.#items.slice(this.#at);
    this.#at = 0;
  }
}
