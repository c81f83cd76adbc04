/**
 * Decides whether a running node is ready, which means that an operator may stop the next node. A ready node does
 * its full share for the quorum: it is up to date, stores entries, and has the vote that it is meant to have.
 */

import type { Clock, Logger } from "@quorate/base";
import {
  type Index,
  isBehind,
  isJoint,
  isMember,
  type Member,
  newestConfiguration,
  nodeIdOf,
  possibleConfigurations,
  type RaftState,
  stalledMs,
  type Term,
} from "../core/index.ts";
import type { BrokenLink } from "../ports/index.ts";
import type { CoreDriver } from "./coreDriver.ts";

/** A node is not ready if it has more than this many committed entries still to store or apply. */
export const maxLag = 10_000;

const diskWarning =
  "The disk of this node does not respond within diskStallMs, so the node stores no entries. " +
  "Check the disk, or replace the node.";

type Driver = Pick<CoreDriver<unknown>, "state" | "appliedIndex" | "readIndex" | "machineCaughtUp">;

/**
 * A node cannot tell from its own log how far behind it is. It therefore performs one linearizable read after it has
 * started, and again whenever it has been without a leader.
 */
export class Readiness {
  /** See `RaftNode.hasCaughtUp`. */
  hasCaughtUp = false;
  readonly #driver: Driver;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #onRead: () => void;
  #read:
    | { readonly kind: "due" | "pending" }
    | { readonly kind: "applied"; readonly index: Index; readonly term: Term } = { kind: "due" };
  #wasStalled = false;

  /** `onRead` is called when the read has completed, which can make the node ready between two turns. */
  constructor(driver: Driver, clock: Clock, logger: Logger, onRead: () => void) {
    this.#onRead = onRead;
    this.#driver = driver;
    this.#clock = clock;
    this.#logger = logger;
  }

  turnEnded(nowMs: number): void {
    const { state } = this.#driver;
    const isStalled = this.#isStalled(nowMs);
    if (isStalled && !this.#wasStalled) this.#logger.warn({}, diskWarning);
    this.#wasStalled = isStalled;
    const isOutdated = state.leader === undefined || isBehind(state);
    if (this.#read.kind === "applied" && (isOutdated || this.#read.term !== state.currentTerm))
      this.#read = { kind: "due" };
    if (this.#read.kind !== "due" || isOutdated) return;
    this.#read = { kind: "pending" };
    this.#driver.readIndex(undefined).then(
      async ({ index, term }) => {
        this.hasCaughtUp = true;
        await this.#driver.machineCaughtUp();
        this.#read = { kind: "applied", index, term };
        this.#onRead();
      },
      // The next turn repeats the read. Until then, the node reports that it is catching up.
      () => {
        this.#read = { kind: "due" };
      },
    );
  }

  /** Set while a read or write has been pending for longer than `diskStallMs`. */
  get diskWarning(): string | undefined {
    return this.#isStalled(this.#clock.nowMs()) ? diskWarning : undefined;
  }

  /** Returns undefined if the node is ready. The reasons are public, so they contain no names or addresses. */
  notReadyReason(brokenLinks: readonly BrokenLink[]): string | undefined {
    const { state, appliedIndex } = this.#driver;
    if (this.diskWarning !== undefined) return diskWarning;
    if (!isMember(newestConfiguration(state.log).configuration, state.options.self))
      return "This node is not a member of its cluster.";
    const { leader } = state;
    if (leader === undefined) return "This node has no leader.";
    // The leader's entries may still arrive, but this node cannot acknowledge them.
    if (brokenLinks.some(({ nodeId }) => nodeId === nodeIdOf(leader)))
      return "This node cannot reach its leader.";
    if (isBehind(state)) return "This node is receiving a snapshot.";
    if (state.recoveryTarget !== undefined) return "This node lost log entries and cannot vote yet.";
    // A follower can apply an entry before it has stored it, but only stored entries count towards a quorum.
    const reached = Math.min(appliedIndex, state.disk.durableIndex);
    if (this.#read.kind !== "applied" || reached < this.#read.index || state.commitIndex - reached > maxLag)
      return "This node is catching up with the leader.";
    return awaitsVote(state) ? "This node is waiting to become a voter." : undefined;
  }

  #isStalled(nowMs: number): boolean {
    const { disk, options } = this.#driver.state;
    return stalledMs(disk, nowMs) >= options.diskStallMs;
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
