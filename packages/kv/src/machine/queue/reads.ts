/** Read-only queries on queues. Their cost depends only on the size of the result. */
import { type ByteString, type MessageReport, type MessageState, maxPageBytes } from "@quorate/protocol";
import { bytesOfMessage, type Message } from "../queueState.ts";
import type { StoreState } from "../state.ts";

type Store = Pick<StoreState, "queues">;

/** Returns a page of the messages in `state`, oldest first, starting at the id `from`. */
export function peekMessages(
  { queues }: Store,
  query: {
    readonly name: ByteString;
    readonly state: MessageState;
    readonly from: number;
    readonly limit: number;
  },
): { readonly messages: readonly MessageReport[]; readonly more: boolean } {
  const messages: MessageReport[] = [];
  let bytes = 0;
  for (const message of queues.byName.get(query.name)?.messages[query.state].values(query.from) ?? []) {
    bytes += bytesOfMessage(message);
    if (messages.length >= query.limit || bytes > maxPageBytes) return { messages, more: true };
    const { id, value, format, attempts, reason, atMs, delivery } = message;
    messages.push({ id, value, format, attempts, reason, atMs, holder: delivery?.holder ?? "" });
  }
  return { messages, more: false };
}

/** Messages get their last chance one at a time, so that a message that crashes its receiver ends no other. */
export function nextMessage({ queues }: Store, name: ByteString): Message | undefined {
  const queue = queues.byName.get(name);
  if (queue === undefined || queue.isPaused) return undefined;
  const first = queue.available.minKey();
  const last = queue.lastChanceInFlight === 0 ? queue.lastChance.minKey() : undefined;
  return last !== undefined && last.position < (first?.position ?? Infinity) ? last : first;
}

/** Estimates the number of messages that can be received now. It is 0 only if there is none. */
export function receivableCount(store: Store, name: ByteString): number {
  return nextMessage(store, name) ? store.queues.byName.get(name)?.available.size || 1 : 0;
}
