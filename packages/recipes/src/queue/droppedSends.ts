/**
 * Warns about a send that was dropped as a duplicate, but that seems to lack `replace`. A repeat of a send has the same
 * body and asks for the same time, so only a send that differs from the original is reported.
 */

import type { Cancel, Clock } from "@quorate/base";
import type { Warn } from "@quorate/client-base/internal";
import {
  type ByteString,
  type CommandOf,
  type CommandResult,
  type ReceivedMessage,
  recipeKey,
  textOfByteString,
} from "@quorate/protocol";

type Send = CommandOf<"sendMessage">;
type Sent = Extract<CommandResult, { kind: "messageSent" }>;

/** Times that are this close count as one, because a repeat may compute its time again. */
const toleranceMs = 1_000;

/** All queue objects of a client share one instance, because a handler may send through any of them. */
export class DroppedSends {
  readonly #clock: Clock;
  readonly #emit: Warn;
  /** The deliveries in this client that have a deduplication id. */
  readonly #held: Map<string, ReceivedMessage> = new Map();
  /** A receiver may send the successor just after its ack. */
  #lastEnded: { readonly key: string; readonly message: ReceivedMessage; readonly atMs: number } | undefined;

  constructor(clock: Clock, warn: Warn) {
    this.#emit = warn;
    this.#clock = clock;
  }

  /** Remembers a delivery until the returned function is called. */
  track(name: ByteString, message: ReceivedMessage): Cancel | undefined {
    if (message.deduplicationId === undefined) return undefined;
    const key = recipeKey("queue", name, message.deduplicationId);
    this.#held.set(key, message);
    return () => {
      if (this.#held.get(key) === message) this.#held.delete(key);
      this.#lastEnded = { key, message, atMs: this.#clock.nowMs() };
    };
  }

  /** Call this before the send, because the delivery may end meanwhile. Pass the result to the callback. */
  watch(send: Send): ((sent: Sent) => void) | undefined {
    if (send.deduplication === undefined) return undefined;
    const { id } = send.deduplication;
    const own = this.#deliveryOf(recipeKey("queue", send.name, id));
    const sentMs = this.#clock.wallMs();
    return (sent) => {
      if (!sent.duplicate) return;
      if (
        own?.id === sent.id &&
        (send.delayMs !== undefined || Buffer.compare(send.value, own.value) !== 0)
      ) {
        this.#warn(send.name, id, "the message that this client has just received", "send a successor");
      } else if (asksForOtherTime(send, sent, sentMs)) {
        this.#warn(send.name, id, "a message for another time", "use the new time");
      }
    };
  }

  #deliveryOf(key: string): ReceivedMessage | undefined {
    const last = this.#lastEnded;
    const isRecent = last?.key === key && this.#clock.nowMs() - last.atMs < toleranceMs;
    return this.#held.get(key) ?? (isRecent ? last.message : undefined);
  }

  #warn(name: ByteString, id: ByteString, original: string, purpose: string): void {
    const [queue, quotedId] = [name, id].map((bytes) => JSON.stringify(textOfByteString(bytes)));
    this.#emit(
      "QUORATE_SEND_DROPPED",
      `A send to the queue ${queue} was dropped, because its deduplicationId ${quotedId} belongs to ${original}. ` +
        `Pass replace: true to ${purpose}, or replace: false if the send is meant to be dropped.`,
    );
  }
}

function asksForOtherTime({ atMs, delayMs }: Send, { scheduledMs }: Sent, sentMs: number): boolean {
  const wantedMs = delayMs === undefined ? atMs : sentMs + delayMs;
  if (wantedMs === undefined) return false;
  // Without `scheduledMs`, the time of the original has passed.
  return (scheduledMs === undefined ? wantedMs - sentMs : Math.abs(wantedMs - scheduledMs)) > toleranceMs;
}
