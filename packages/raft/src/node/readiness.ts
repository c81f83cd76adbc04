/**
 * Decides whether a running node is ready, which means that an operator may stop the next node. A ready node does
 * its full share for the quorum: it is up to date, stores entries, and has the vote that it is meant to have.
 */

import type { Clock } from "@quorate/base";
import {
  isBehind,
  isJoint,
  isMember,
  type Member,
  newestConfiguration,
  nodeIdOf,
  possibleConfigurations,
  type RaftState,
} from "../core/index.ts";
import type { BrokenLink } from "../ports/index.ts";
import type { CoreDriver } from "./coreDriver.ts";
import type { ReadProbe } from "./readProbe.ts";

const diskWarning =
  "The disk of this node does not respond within diskStallMs, so the node stores no entries. " +
  "Check the disk, or replace the node.";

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

  get diskWarning(): string | undefined {
    return this.#driver.isDiskStalled(this.#clock.nowMs()) ? diskWarning : undefined;
  }

  /** Returns undefined if the node is ready. The reasons are public, so they contain no names or addresses. */
  notReadyReason(brokenLinks: readonly BrokenLink[]): string | undefined {
    const { state } = this.#driver;
    if (this.diskWarning !== undefined) return diskWarning;
    if (!isMember(newestConfiguration(state.log).configuration, state.options.self)) {
      return "This node is not a member of its cluster.";
    }
    const { leader } = state;
    if (leader === undefined) return "This node has no leader.";
    // The leader's entries may still arrive, but this node cannot acknowledge them.
    if (brokenLinks.some(({ nodeId }) => nodeId === nodeIdOf(leader))) {
      return "This node cannot reach its leader.";
    }
    if (isBehind(state)) return "This node is receiving a snapshot.";
    if (state.recoveryTarget !== undefined) return "This node lost log entries and cannot vote yet.";
    if (this.#probe.isFar) {
      return "This node is not current: a round trip to its leader takes longer than electionTimeoutMs.max.";
    }
    // A follower can apply an entry before it has stored it, but only stored entries count towards a quorum.
    const { firstIndex, isCurrent } = this.#probe;
    if (firstIndex === undefined || state.disk.durableIndex < firstIndex) {
      return "This node is catching up with the leader.";
    }
    if (!isCurrent) return "This node is not current: its reads do not finish in time.";
    return awaitsVote(state) ? "This node is waiting to become a voter." : undefined;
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
