import type { SnapshotProgress } from "../core/contract.ts";
import type { Index, MemberId } from "../core/types.ts";

export type SnapshotEvent =
  /** A local snapshot of the state after entry `index` is durable. */
  | {
      readonly kind: "snapshotTaken";
      readonly index: Index;
      readonly bytes: number;
      readonly durationMs: number;
    }
  /** The entries up to `index` were deleted. */
  | { readonly kind: "compacted"; readonly index: Index }
  /** Progress of a snapshot that this leader is sending. */
  | {
      readonly kind: "snapshotTransfer";
      readonly peer: MemberId;
      readonly index: Index;
      readonly progress: SnapshotProgress["kind"];
    }
  /** This node installed a snapshot from the leader. */
  | { readonly kind: "snapshotInstalled"; readonly index: Index; readonly bytes: number }
  /** The operation is retried later. `reason` is the error message. */
  | {
      readonly kind: "snapshotFailed";
      readonly operation: "take" | "receive" | "send";
      readonly reason: string;
    };
