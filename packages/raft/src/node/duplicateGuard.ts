/**
 * Prevents two clusters of one lineage from serving side by side, as they would if one backup were restored on each
 * node. A restore or rebuild creates a cluster with one member, which would never contact another node by itself.
 *
 * The only member of a cluster therefore exchanges hellos with the other nodes that it is configured with: before it
 * serves, and then periodically. It stops for good if any hello comes from another cluster of its lineage, and has a
 * higher precedence than its own. A cluster with several members never stops, and an unrelated cluster stops no node.
 *
 * Two nodes cannot both stop, because a precedence only rises, and each node compares its current value with an earlier
 * value of the other.
 */

import { type Cancel, type Clock, isSameLineage, QuorateError } from "@quorate/base";
import { type MemberId, membersOf, newestConfiguration, type RaftState } from "../core/index.ts";
import { duplicateClusterMessage, type LogStore, type PeerHello, type Transport } from "../ports/index.ts";

const intervalMs = 1_000;

interface GuardPorts {
  readonly self: MemberId;
  /** The other nodes in the `peers` or `seeds` option. */
  readonly addresses: readonly string[];
  readonly log: Pick<LogStore, "lifecycle" | "sequence" | "markDuplicate">;
  readonly transport: Pick<Transport, "challenge">;
  readonly clock: Clock;
  /** Undefined until the core runs. */
  state(): RaftState | undefined;
  failed(error: unknown): void;
}

export class DuplicateGuard {
  readonly #ports: GuardPorts;
  #isStopped = false;
  #cancelTimer: Cancel | undefined;

  constructor(ports: GuardPorts) {
    this.#ports = ports;
  }

  /**
   * For an only member, the number of writes to its directory, because a restore that was never used has made almost
   * none. A survivor of a cluster that has lost its majority has no precedence, so it cannot stop the rebuilt cluster.
   */
  get precedence(): number | undefined {
    if (this.#isStopped) return undefined;
    if (this.#isOnlyMember) return this.#ports.log.sequence;
    return this.#ports.state()?.leader === undefined ? undefined : Number.MAX_SAFE_INTEGER;
  }

  /** Calls `next` unless the node stops. The call comes at once if there is nobody to challenge. */
  challengeAll(next: () => void): void {
    const { addresses, transport, failed } = this.#ports;
    if (this.#mustChallenge) {
      Promise.all(addresses.map((address) => transport.challenge(address)))
        .then(() => this.#isStopped || next())
        .catch(failed);
    } else if (!this.#isStopped) next();
  }

  /** The node may have become the only member. */
  membershipChanged(): void {
    if (this.#cancelTimer !== undefined || !this.#mustChallenge) return;
    this.#cancelTimer = this.#ports.clock.after(intervalMs, () =>
      this.challengeAll(() => {
        this.#cancelTimer = undefined;
        this.membershipChanged();
      }),
    );
  }

  /** Stops this node if the sender takes precedence. Between equals, the lower member id does. */
  met({ member, clusterId, address, precedence }: PeerHello): void {
    const { self, log, failed } = this.#ports;
    if (log.lifecycle.kind !== "initialized" || clusterId === undefined || precedence === undefined) return;
    const own = log.lifecycle.bootstrap.clusterId;
    if (own === clusterId || !isSameLineage(own, clusterId) || this.#isStopped || !this.#isOnlyMember) return;
    if (precedence === log.sequence ? self < member : precedence < log.sequence) return;
    this.stop();
    const error = new QuorateError("WRONG_DIRECTORY", duplicateClusterMessage(address));
    // The record prevents a later start from serving while the other cluster happens to be down.
    log.markDuplicate(address).then(() => failed(error), failed);
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelTimer?.();
  }

  /** A recovering node does not count, because its log may end before other members joined. */
  get #isOnlyMember(): boolean {
    const { self, log } = this.#ports;
    if (log.lifecycle.kind !== "initialized") return false;
    const [state, { restored }] = [this.#ports.state(), log.lifecycle];
    const { configuration } = state ? newestConfiguration(state.log) : restored.configurations.at(-1)!;
    return (
      (state ?? restored).recoveryTarget === undefined &&
      membersOf(configuration).every(({ id }) => id === self)
    );
  }

  get #mustChallenge(): boolean {
    return !this.#isStopped && this.#ports.addresses.length > 0 && this.#isOnlyMember;
  }
}
