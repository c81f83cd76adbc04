/** What the parts of a queue object share. The state machine implements the queue itself. */

import { invalidArgument, showValue } from "@quorate/base";
import {
  type ByteString,
  type Command,
  type CommandResult,
  maxKeyTtlMs,
  type QueueRequest,
  type RequestBody,
  type ResponseBody,
} from "@quorate/protocol";
import type { QueueOptions } from "../../api/queue.ts";
import type { FencedOptions, RequestOptions } from "../../api/types.ts";
import { refusingNames } from "../../encoding/habits.ts";
import type { RecipeMeter } from "../../supervision/meters.ts";
import type { RecipePorts } from "../recipe.ts";
import type { DroppedSends } from "./droppedSends.ts";

export interface QueueRequests {
  /** Rejects unless the result has the kind `expected`. With `clusterId`, no other cluster gets the command. */
  execute<Kind extends CommandResult["kind"]>(
    command: Command,
    expected: Kind,
    options: FencedOptions & { readonly clusterId?: string | undefined },
  ): Promise<Extract<CommandResult, { kind: Kind }> & { readonly clusterId: string }>;
  /** Sends a read or a long poll to the leader. `awaitMessages` is sent for the client's session. */
  request<Kind extends ResponseBody["kind"]>(
    body: QueueRequest | Extract<RequestBody, { kind: "usage" }>,
    expected: Kind,
    options: RequestOptions,
  ): Promise<Extract<ResponseBody, { kind: Kind }>>;
  /** Throws `INVALID_ARGUMENT` if the client was created with `session: false`. */
  requireSession(): void;
}

/** `maxAttempts` has no default here, because the sender's limit comes before the default. */
export type ResolvedQueueOptions = Required<Omit<QueueOptions, "maxAttempts">> & {
  readonly maxAttempts: number | undefined;
};

export interface QueueContext extends RecipePorts, ResolvedQueueOptions {
  readonly name: string;
  readonly nameBytes: ByteString;
  readonly holderBytes: ByteString;
  readonly meter: RecipeMeter;
  readonly requests: QueueRequests;
  readonly droppedSends: DroppedSends;
}

export const refusingJobNames: <T extends object>(prototype: T) => T = refusingNames("A message", {
  data: "body",
  attemptsMade: "attempt",
});

export const minVisibilityTimeoutMs = 100;

export function requireDuration(name: string, ms: number, minMs: number): void {
  if (Number.isInteger(ms) && ms >= minMs && ms <= maxKeyTtlMs) return;
  throw invalidArgument(
    `${name} is ${showValue(ms)}; it must be an integer from ${minMs} to ${maxKeyTtlMs} ms.`,
  );
}
