/**
 * Decides whether a running node is ready, which means that an operator may stop the next node. A ready node does
 * its full share for the quorum: it is up to date, stores entries, and has the vote that it is meant to have.
 */

import type { Clock, NotReady } from "@quorate/base";
import {
  isBehind,
  isJoint,
  isMember,
  type Member,
  newestConfiguration,
  nodeIdOf,
  possibleConfigurations,
  type RaftState,
} from "../../core/index.ts";
import type { BrokenLink } from "../../ports/index.ts";
import type { CoreDriver } from "../driver/coreDriver.ts";
import type { ReadProbe } from "./readProbe.ts";

type Driver = Pick<CoreDriver<unknown>, "state" | "isDiskStalled">;
type Probe = Pick<ReadProbe, "isCurrent" | "isFar" | "firstIndex">;

export class Readiness {
  readonly #driver: Driver;
  readonly #probe: Probe;
  readonly #clock: Clock;

  constructor(driver: Driver, probe: Probe, clock: Clock) {
    this.#driver = driver;
    this.#probe = probe;
    this.#clock = clock;
  }

  get isDiskStalled(): boolean {
    return this.#driver.isDiskStalled(this.#clock.nowMs());
  }

  /** Returns undefined if the node is ready. */
  notReadyReason(brokenLinks: readonly BrokenLink[]): NotReady | undefined {
    const { state } = this.#driver;
    if (this.isDiskStalled) return "diskStalled";
    if (!isMember(newestConfiguration(state.log).configuration, state.options.self)) return "notMember";
    const { leader } = state;
    if (leader === undefined) return "noLeader";
    // The leader's entries may still arrive, but this node cannot acknowledge them.
    if (brokenLinks.some(({ nodeId }) => nodeId === nodeIdOf(leader))) return "leaderUnreachable";
    if (isBehind(state)) return "receivingSnapshot";
    if (state.recoveryTarget !== undefined) return "recovering";
    if (this.#probe.isFar) return "far";
    // A follower can apply an entry before it has stored it, but only stored entries count towards a quorum.
    const { firstIndex, isCurrent } = this.#probe;
    if (firstIndex === undefined || state.disk.durableIndex < firstIndex) return "catchingUp";
    if (!isCurrent) return "notCurrent";
    return awaitsVote(state) ? "awaitingVote" : undefined;
  }
}

/**
 * Returns true from the decision to promote this node until the promotion has fully committed. Until then, the quorum
 * can still depend on the old voters, and the voter that this node replaces may be dead.
 */
function awaitsVote({ log, commitIndex, options }: RaftState): boolean {
  const isSelf = ({ id }: Member): boolean => id === options.self;
  const newest = newestConfiguration(log).configuration;
  if (!newest.voters.some(isSelf)) return newest.learners.some((one) => one.promotes && isSelf(one));
  return possibleConfigurations(log, commitIndex).some(
    ({ configuration }) =>
      !(isJoint(configuration) ? configuration.outgoing : configuration.voters).some(isSelf),
  );
}
