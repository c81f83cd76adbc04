/**
 * Prevents two clusters of one lineage from serving side by side, as they would if one backup were restored on each
 * node. A restore or rebuild creates a cluster with one member, which would never contact another node by itself.
 *
 * The only member of a cluster therefore exchanges hellos with the other nodes that it is configured with: before it
 * serves, and then periodically. It stops for good only while it is unused, because no client depends on it yet.
 * Every other node keeps serving, and raises an alarm. An unrelated cluster stops no node. A peer without a common wire
 * protocol cannot name its cluster, so it stops an unused node too.
 *
 * Two nodes cannot both stop, because a precedence only rises, and each node compares its current value with an earlier
 * value of the other.
 */

import { type Clock, isSameLineage, QuorateError, Timer } from "@quorate/base";
import {
  type ConfigurationAt,
  type MemberId,
  membersOf,
  newestConfiguration,
  type RaftState,
  type RestoredState,
} from "../../core/index.ts";
import type { LogStore, PeerHello, Transport } from "../../ports/index.ts";

const intervalMs = 1_000;
/** A node is `starting` while it is unused, and its core does not run yet. */
const precedences = { starting: 0, unused: 1, used: 2 };

interface GuardPorts {
  readonly self: MemberId;
  /** The other nodes in the `peers` or `seeds` option. */
  readonly addresses: readonly string[];
  readonly log: Pick<LogStore, "lifecycle" | "markDuplicate" | "duplicateMessage">;
  readonly transport: Pick<Transport, "challenge">;
  readonly clock: Clock;
  /** Undefined until the core runs. */
  state(): RaftState | undefined;
  /** Both clusters continue. */
  alarm(peer: PeerHello): void;
  failed(error: unknown): void;
}

export class DuplicateGuard {
  readonly #ports: GuardPorts;
  #isStopped = false;
  #hasClient = false;
  #stopReason: string | undefined;
  readonly #timer: Timer;

  constructor(ports: GuardPorts) {
    this.#ports = ports;
    this.#timer = new Timer(ports.clock);
  }

  /** A survivor of a cluster that has lost its majority has no precedence, so it cannot stop the rebuilt cluster. */
  get precedence(): number | undefined {
    if (this.#isStopped) return undefined;
    if (this.#isUnused) return precedences[this.#ports.state() ? "unused" : "starting"];
    return this.#isOnlyMember || this.#ports.state()?.leader !== undefined ? precedences.used : undefined;
  }

  /** Set while the node stops for another cluster. It must then refuse all requests. */
  get stopReason(): string | undefined {
    return this.#stopReason;
  }

  markUsed(): void {
    this.#hasClient = true;
  }

  /** Calls `next` unless the node stops. The call comes at once if there is nobody to challenge. */
  challengeAll(next: () => void): void {
    const { addresses, failed } = this.#ports;
    if (this.#mustChallenge) {
      Promise.all(addresses.map((address) => this.#challenge(address)))
        .then(() => this.#isStopped || next())
        .catch(failed);
    } else if (!this.#isStopped) next();
  }

  /** A node without a common protocol cannot name its cluster, and would not notice this one either. */
  async #challenge(address: string): Promise<void> {
    const refusal = await this.#ports.transport.challenge(address);
    if (refusal?.code !== "VERSION" || !this.#isUnused || this.#isStopped) return;
    this.stop();
    this.#stopReason =
      `The node at ${address} shares no wire protocol with this one, and may still run the cluster that this data ` +
      "came from. Both clusters would grant the same locks. Stop all old nodes, and then start this node again.";
    throw new QuorateError("PROTOCOL_MISMATCH", this.#stopReason);
  }

  /** The node may have become the only member. */
  membershipChanged(): void {
    if (this.#timer.isSet || !this.#mustChallenge) return;
    this.#timer.setOnce(intervalMs, () =>
      this.challengeAll(() => {
        this.#timer.clear();
        this.membershipChanged();
      }),
    );
  }

  /** Stops this node if it is unused, and the sender takes precedence. Between equals, the lower member id does. */
  met(peer: PeerHello): void {
    const { self, log, alarm, failed } = this.#ports;
    const { member, clusterId, address, precedence } = peer;
    if (log.lifecycle.kind !== "initialized" || clusterId === undefined || precedence === undefined) return;
    const own = log.lifecycle.bootstrap.clusterId;
    if (own === clusterId || !isSameLineage(own, clusterId) || this.#isStopped) return;
    const ownPrecedence = this.precedence ?? precedences.used;
    if (Math.min(ownPrecedence, precedence) >= precedences.used) alarm(peer);
    if (ownPrecedence === precedences.used) return;
    if (precedence === ownPrecedence ? self < member : precedence < ownPrecedence) return;
    this.stop();
    this.#stopReason = log.duplicateMessage(address);
    const error = new QuorateError("WRONG_DIRECTORY", this.#stopReason);
    // The record prevents a later start from serving while the other cluster happens to be down.
    log.markDuplicate(address).then(() => failed(error), failed);
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer.stop();
  }

  /**
   * True if this node has been the only member since its cluster was created, and has served no client. It counts as
   * used if it has voted in an earlier run, because it may have served one then.
   */
  get #isUnused(): boolean {
    const { lifecycle } = this.#ports.log;
    // A node answers no request before its core runs.
    const hasServed = this.#hasClient && this.#ports.state() !== undefined;
    if (hasServed || lifecycle.kind !== "initialized" || lifecycle.restored.vote !== undefined) return false;
    return this.#isOnlyMember && this.#configuration(lifecycle.restored).index === 0;
  }

  #configuration(restored: RestoredState): ConfigurationAt {
    const state = this.#ports.state();
    return state ? newestConfiguration(state.log) : restored.configurations.at(-1)!;
  }

  /** A recovering node does not count, because its log may end before other members joined. */
  get #isOnlyMember(): boolean {
    const { self, log } = this.#ports;
    if (log.lifecycle.kind !== "initialized") return false;
    const { restored } = log.lifecycle;
    return (
      (this.#ports.state() ?? restored).recoveryTarget === undefined &&
      membersOf(this.#configuration(restored).configuration).every(({ id }) => id === self)
    );
  }

  get #mustChallenge(): boolean {
    return !this.#isStopped && this.#ports.addresses.length > 0 && this.#isOnlyMember;
  }
}
