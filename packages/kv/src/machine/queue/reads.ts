/** Read-only queries on queues. Their cost depends only on the size of the result. */
import {
  type ByteString,
  type MessageReport,
  type MessageState,
  maxPageBytes,
  type QueueReport,
} from "@quorate/protocol";
import { bytesOfMessage, type Message, type QueueState } from "../queueState.ts";
import type { StoreState } from "../state.ts";

type Store = Pick<StoreState, "queues">;

/** The replicated state does not include who waits. */
export type QueueCounts = Omit<QueueReport, "waiting">;

/** An unknown name is reported as an empty queue. */
export function getQueue({ queues }: Store, name: ByteString): QueueCounts {
  const queue = queues.byName.get(name);
  const count = (state: MessageState): number => queue?.messages[state].size ?? 0;
  return {
    name,
    ready: count("ready"),
    delayed: count("delayed"),
    inFlight: count("inFlight"),
    dead: count("dead"),
    isPaused: queue?.isPaused ?? false,
  };
}

/** Returns a page of the queues whose names start with `prefix` and are not below `from`, in byte order. */
export function listQueues(
  store: Store,
  { prefix, from, limit }: { readonly prefix: ByteString; readonly from: ByteString; readonly limit: number },
): { readonly queues: readonly QueueCounts[]; readonly more: boolean } {
  const queues: QueueCounts[] = [];
  for (const name of store.queues.byName.keys(from > prefix ? from : prefix)) {
    if (!name.startsWith(prefix)) break;
    if (queues.length >= limit) return { queues, more: true };
    queues.push(getQueue(store, name));
  }
  return { queues, more: false };
}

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
    const { id, value, format, attempts, reason, delivery } = message;
    messages.push({ id, value, format, attempts, reason, holder: delivery?.holder ?? "" });
  }
  return { messages, more: false };
}

/** Returns the session's message that is in flight alone. */
export function aloneMessage({ holdings, messages }: QueueState, session: number): Message | undefined {
  const id = holdings.get(session)?.aloneId ?? 0;
  return id === 0 ? undefined : messages.inFlight.get(id);
}

/**
 * Returns the message that the session may receive next. A session that has a suspect gets nothing else. A suspect at
 * the front holds back the messages behind it, because busy sessions would otherwise never become idle.
 */
export function nextMessage({ queues }: Store, name: ByteString, session: number): Message | undefined {
  const queue = queues.byName.get(name);
  const first = queue?.available.minKey();
  if (queue === undefined || first === undefined || queue.isPaused) return undefined;
  if (!queue.holdings.has(session)) return first;
  const hasSuspect = (aloneMessage(queue, session)?.suspicion ?? "none") !== "none";
  return hasSuspect || first.suspicion === "suspect" ? undefined : first;
}

/** Returns an upper bound for the number of messages that can be received now. */
export function receivableCount({ queues }: Store, name: ByteString): number {
  const queue = queues.byName.get(name);
  const first = queue?.available.minKey();
  if (queue === undefined || first === undefined || queue.isPaused) return 0;
  return first.suspicion === "none" ? queue.available.size : 1;
}
