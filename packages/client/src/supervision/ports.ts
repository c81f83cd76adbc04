/** What a supervisor and its tasks need from their client. */

import type { Cancel, Clock, Logger, Random } from "@quorate/base";
import type { JobState } from "@quorate/protocol";
import type { RecipeMeters } from "./meters.ts";
import type { Warn } from "./warnings.ts";

/** The node that ends if the client's process ends. */
export interface EmbeddedNode {
  /** Lets the other members see the state of the client's jobs. */
  onJobState(state: JobState): void;
  /** Resolves with true if a voter is down, and the quorum would be lost with this node. Never rejects. */
  isQuorumAtRisk(): Promise<boolean>;
  /** Resolves when the `close()` that is in progress, if any, has stopped the node. Never rejects. */
  whenClosed(): Promise<unknown>;
}

export interface SupervisorPorts {
  readonly node?: EmbeddedNode | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly warn: Warn;
  readonly random: Random;
  readonly meters: RecipeMeters;
  /** Keeps the process alive until the returned function is called. */
  readonly hold: () => Cancel;
  /** Sends a linearizable read. */
  readonly probe: (options: { readonly timeoutMs: number; readonly signal: AbortSignal }) => Promise<unknown>;
}
