/** Follows the node's role, and keeps one `LeaderTerm` for as long as the node leads. */

import { type Cancel, limitLogger } from "@quorate/base";
import type { LocalStatus } from "@quorate/raft";
import { LeaderTerm, type TermOptions, type TermPorts } from "./leaderTerm.ts";

export class Leadership {
  readonly #ports: TermPorts;
  readonly #options: TermOptions;
  readonly #stopObserving: Cancel;
  #current: LeaderTerm | undefined;
  /** The current leader's Raft term, and the time at which this node learned of that leader. */
  #observedTerm: { readonly term: number; readonly sinceMs: number } | undefined;
  /**
   * How long the previous leader led, as seen by this node. The value starts at 0, so a restarted node assumes that the
   * previous term was short. Leadership therefore counts as unstable if nodes keep restarting.
   */
  #previousTermMs = 0;

  constructor(ports: Omit<TermPorts, "limitedLogger">, options: TermOptions) {
    this.#ports = { ...ports, limitedLogger: limitLogger(ports.logger, ports.clock) };
    this.#options = options;
    ports.host.observe({ applied: (applied, { term }) => this.#current?.applied(applied, term) });
    this.#stopObserving = ports.node.observe((event) => {
      if (event.kind === "roleChanged") this.#roleChanged(event);
    });
    this.#roleChanged(ports.node.status());
  }

  /** Undefined unless this node is the leader. */
  get current(): LeaderTerm | undefined {
    return this.#current;
  }

  stop(): void {
    this.#stopObserving();
    this.#endTerm();
  }

  #roleChanged({ role, term, leader }: Pick<LocalStatus, "role" | "term" | "leader">): void {
    this.#measureTerm(leader === undefined ? undefined : term);
    if (role === "leader" && this.#current?.term === term) return;
    this.#endTerm();
    if (role === "leader") {
      this.#current = new LeaderTerm(this.#ports, this.#options, term, this.#previousTermMs);
    }
  }

  #endTerm(): void {
    // Ending the term runs scheduled work, which must not find it.
    const ending = this.#current;
    this.#current = undefined;
    ending?.end();
  }

  /** `term` is undefined if no leader is known. Time without a leader belongs to no term. */
  #measureTerm(term: number | undefined): void {
    if (term === this.#observedTerm?.term) return;
    const nowMs = this.#ports.clock.nowMs();
    if (this.#observedTerm !== undefined) this.#previousTermMs = nowMs - this.#observedTerm.sinceMs;
    this.#observedTerm = term === undefined ? undefined : { term, sinceMs: nowMs };
  }
}
