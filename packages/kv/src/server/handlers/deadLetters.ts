/**
 * Keeps dead letters from filling the store, which all queues and keys share. The leader refuses a send before it
 * enters the log, so the rule also holds at cluster version 1.
 */
import { QuorateError, shellArguments } from "@quorate/base";
import { type Command, textOfByteString } from "@quorate/protocol";
import { type StoreState, selectMessage, stuckBytesOf } from "../../machine/index.ts";

const maxShareOfQuota = 1 / 4;
/** A near tie counts too, because two failing queues would otherwise overtake each other without end. */
const tieShare = 0.9;

/** Returns the error for a send to the queue with the most dead letters, if all of them exceed their share. */
export function deadLetterRefusal(store: StoreState, command: Command): QuorateError | undefined {
  const { queues, limits } = store;
  if (command.kind !== "sendMessage" || queues.stuckBytes <= limits.quotaBytes * maxShareOfQuota) {
    return undefined;
  }
  const { name, deduplication } = command;
  const queue = queues.byName.get(name);
  const ownBytes = queue === undefined ? 0 : stuckBytesOf(queue);
  if (ownBytes < tieShare * (queues.byStuckBytes.minKey()?.[0] ?? 0)) return undefined;
  // A repeat or a replacement adds no message, and a corrected copy is a remedy.
  if (deduplication && selectMessage(store, name, { kind: "deduplicationId", id: deduplication.id })) {
    return undefined;
  }
  const text = textOfByteString(name);
  return new QuorateError(
    "QUOTA_EXCEEDED",
    `The queue ${JSON.stringify(text)} refuses sends, because dead letters and the messages behind them use more ` +
      `than a quarter of the store's quota, and it has most of them (${ownBytes} bytes). Read the dead letters ` +
      `(quorate queue peek ${shellArguments(text)} dead), and fix their cause. Then redrive them, or purge them if ` +
      "their work is not needed.",
  );
}
