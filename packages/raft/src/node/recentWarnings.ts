/** The warnings that follow from recent events. All others are computed from the node's state. */

import type { Clock, Refusal, Standing, WarningCondition } from "@quorate/base";
import type { NodeId, RoleChange } from "../core/index.ts";
import type { LocalStatus } from "./raftNode.ts";

/** How long a warning outlasts the refusal that caused it. A refused link dials about every 5 s. */
const refusalWarningMs = 20_000;

/** A node raises `ELECTIONS_REPEATING` while it has lost this many leaders within `electionWindowMs`. */
const maxLostLeaders = 4;
const electionWindowMs = 300_000;

/** An election or a restart takes less time. */
const noLeaderAfterMs = 30_000;
const needsNoLeader: readonly Standing[] = ["client", "stopping", "closed"];

interface ExpiringWarning {
  readonly warning: WarningCondition;
  readonly untilMs: number;
}

export class RecentWarnings {
  /** The latest refusal by each peer. */
  readonly #refusals = new Map<string, ExpiringWarning>();
  #otherCluster: ExpiringWarning | undefined;
  /** The latest term in which this node knew a leader. */
  #ledTerm: number | undefined;
  #leaderlessSinceMs: number | undefined;
  #lostLeaders: readonly { readonly term: number; readonly atMs: number }[] = [];
  readonly #clock: Pick<Clock, "nowMs">;

  constructor(clock: Pick<Clock, "nowMs">) {
    this.#clock = clock;
  }

  get all(): readonly WarningCondition[] {
    const nowMs = this.#clock.nowMs();
    const all: WarningCondition[] = [];
    // Only a leader checks the voters, so this warning is what reports a lost quorum.
    if (nowMs - (this.#leaderlessSinceMs ?? Infinity) >= noLeaderAfterMs) {
      all.push({ code: "NO_LEADER", forMs: noLeaderAfterMs });
    }
    if (this.#repeatsElections) all.push({ code: "ELECTIONS_REPEATING", lostLeaders: maxLostLeaders });
    for (const [peer, { warning, untilMs }] of this.#refusals) {
      if (nowMs < untilMs) all.push(warning);
      else this.#refusals.delete(peer);
    }
    if (this.#otherCluster !== undefined && nowMs < this.#otherCluster.untilMs) {
      all.push(this.#otherCluster.warning);
    }
    return all;
  }

  get #repeatsElections(): boolean {
    const oldest = this.#lostLeaders.at(-maxLostLeaders);
    return oldest !== undefined && this.#clock.nowMs() - oldest.atMs < electionWindowMs;
  }

  /** Call it at the start, and whenever the leader or the standing has changed. */
  followLeader({ leader, standing }: LocalStatus): void {
    if (leader !== undefined || needsNoLeader.includes(standing)) this.#leaderlessSinceMs = undefined;
    else this.#leaderlessSinceMs ??= this.#clock.nowMs();
  }

  /** A transfer, as in a deploy, does not count, because the term changes together with the leader. */
  roleChanged({ term, leader }: RoleChange): void {
    if (leader !== undefined) this.#ledTerm = term;
    if (leader !== undefined || term !== this.#ledTerm || term === this.#lostLeaders.at(-1)?.term) return;
    this.#lostLeaders = [...this.#lostLeaders, { term, atMs: this.#clock.nowMs() }].slice(-maxLostLeaders);
  }

  /** Call it on the node that refused and on the node that was refused. The warning ends when the meetings end. */
  metOtherCluster({ reason }: Refusal): void {
    this.#otherCluster = this.#expiring({ code: "OTHER_CLUSTER", reason, lastsMs: refusalWarningMs });
  }

  /** The warning ends when the refusals end. */
  refusedBy(warning: WarningCondition<"BOOTSTRAP_REJECTED" | "REFUSED_BY_PEER">): void {
    this.#refusals.set(warning.peer, this.#expiring(warning));
  }

  forgetRefusal(peer: NodeId): void {
    this.#refusals.delete(peer);
  }

  #expiring(warning: WarningCondition): ExpiringWarning {
    return { warning, untilMs: this.#clock.nowMs() + refusalWarningMs };
  }
}
