/**
 * The keys and settings of a queue. A message is always stored under exactly one key, `STATE/ID[/ATTEMPTS]`, whose
 * value is the body. When the TTL of a delayed or in-flight message ends, the store itself moves the message to its
 * next state, even if no client is running.
 *
 *     send ─► (delayed ─►) ready ─► inFlight ─► deleted by ack
 *                 ▲          ▲         │
 *                 └──────────┴─────────┴─► dead ─► deleted after its retention
 */

import { invalidArgument } from "@quorate/base";
import { maxKeyTtlMs, recipeKey } from "@quorate/protocol";
import type { MessageState, QueueOptions } from "../../api/queue.ts";
import type { RecipeMeter } from "../../supervision/meters.ts";
import type { RecipePorts } from "../recipe.ts";

export interface QueueContext extends RecipePorts, Required<QueueOptions> {
  readonly name: string;
  readonly meter: RecipeMeter;
}

export const minVisibilityTimeoutMs = 100;

/**
 * Returns the key prefix for `part`. A receiver watches the `ready` and `waiting` keys as one range, so no other value
 * of `part` may sort between those two.
 */
export function prefixOf({ name }: QueueContext, part: MessageState | "waiting" | "deduplication"): string {
  return recipeKey("queue", name, `${part}/`);
}

export function messageKey(queue: QueueContext, state: MessageState, id: string, attempts: number): string {
  return prefixOf(queue, state) + (attempts === 0 ? id : `${id}/${attempts}`);
}

export function parseMessageKey(key: string): { readonly id: string; readonly attempts: number } {
  const [, id = "", attempts = 0] = key.slice(key.lastIndexOf("#")).split("/");
  return { id, attempts: Number(attempts) };
}

export function requireDuration(name: string, ms: number, minMs: number): void {
  if (Number.isInteger(ms) && ms >= minMs && ms <= maxKeyTtlMs) return;
  throw invalidArgument(`${name} is ${ms}; it must be an integer from ${minMs} to ${maxKeyTtlMs} ms.`);
}
