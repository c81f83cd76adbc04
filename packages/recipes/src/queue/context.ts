import { refusingNames } from "@quorate/client-base/internal";
import type { ByteString } from "@quorate/protocol";
import type { QueueOptions } from "../api/queue.ts";
import type { QueueRequests } from "../host.ts";
import type { RecipePorts } from "../recipe.ts";
import type { RecipeMeter } from "../supervision/meters.ts";
import type { DroppedSends } from "./droppedSends.ts";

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
