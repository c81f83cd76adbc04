/** Only a leader checks the voters, so this warning is what reports a lost quorum in the log. */

import type { Cancel, Clock, Logger, Standing } from "@quorate/base";
import type { NodeStatus } from "./raftNode.ts";

/** An election or a restart takes less time. */
const warnAfterMs = 30_000;
const needsNoLeader: ReadonlySet<Standing> = new Set(["client", "stopping", "closed"]);

/** Logs one warning for each period without a leader, and one line at its end. */
export class LeaderlessWarning {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #status: () => NodeStatus;
  #period: { readonly sinceMs: number; readonly cancel: Cancel; hasWarned: boolean } | undefined;

  constructor(clock: Clock, logger: Logger, status: () => NodeStatus) {
    this.#clock = clock;
    this.#logger = logger;
    this.#status = status;
  }

  /** Call it at the start, and whenever the leader or the standing has changed. */
  update(): void {
    const { leader, standing } = this.#status();
    if (leader === undefined && !needsNoLeader.has(standing)) {
      this.#period ??= {
        sinceMs: this.#clock.nowMs(),
        cancel: this.#clock.after(warnAfterMs, () => this.#warn()),
        hasWarned: false,
      };
      return;
    }
    if (this.#period === undefined) return;
    const { sinceMs, cancel, hasWarned } = this.#period;
    this.#period = undefined;
    cancel();
    const durationMs = Math.round(this.#clock.nowMs() - sinceMs);
    if (hasWarned)
      this.#logger.info({ leader, standing, durationMs }, "This node no longer waits for a leader.");
  }

  #warn(): void {
    if (this.#period !== undefined) this.#period.hasWarned = true;
    const { notReadyReason, warnings } = this.#status();
    this.#logger.warn(
      { notReadyReason, warnings: warnings.map(String) },
      `This node has had no leader for ${warnAfterMs / 1_000} s. The cluster serves no writes unless a majority of ` +
        'the voters can reach each other. Run "quorate status", and restart or reconnect the missing nodes.',
    );
  }
}
