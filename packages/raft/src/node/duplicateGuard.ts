/**
 * Prevents two clusters of one lineage from serving side by side, as they would if one backup were restored on each
 * node. A restore or rebuild creates a cluster with one member, which would never contact another node by itself.
 *
 * The only member of a cluster therefore challenges the other nodes that it is configured with: before it serves, and
 * then periodically. If one of them belongs to another cluster of its lineage, one of the two stops for good.
 * A cluster with several members never stops, and an unrelated cluster stops no node.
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

  /** Calls `next` unless the node stops. The call comes at once if there is nobody to challenge. */
  challengeAll(next: () => void): void {
    const { addresses, failed } = this.#ports;
    if (this.#isStopped) return;
    if (!this.#mustChallenge) {
      next();
      return;
    }
    Promise.all(addresses.map((address) => this.#challenge(address)))
      .then(() => this.#isStopped || next())
      .catch(failed);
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

  /**
   * Returns true if the challenger must stop. Of two only members, the one that has made more writes to its directory
   * continues, because a restore that was never used has made almost none. Between equals, the lower member id does.
   */
  challenged({ member, clusterId, address, sequence }: PeerHello): boolean {
    const { self, log } = this.#ports;
    const own = log.lifecycle.kind === "initialized" ? log.lifecycle.bootstrap.clusterId : undefined;
    if (own === undefined || clusterId === undefined || this.#isStopped) return false;
    if (own === clusterId || !isSameLineage(own, clusterId)) return false;
    // A survivor of a cluster that has lost its majority must not stop the rebuilt cluster.
    if (!this.#isOnlyMember) return this.#ports.state()?.leader !== undefined;
    const precedes = log.sequence === sequence ? self < member : log.sequence > sequence;
    if (!precedes) this.#yieldTo(address);
    return precedes;
  }

  /** A node of another cluster has dialled this one, which may not be configured with it. */
  metOtherCluster({ address }: PeerHello): void {
    if (this.#isOnlyMember) this.#challenge(address).catch(this.#ports.failed);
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

  async #challenge(address: string): Promise<void> {
    if (await this.#ports.transport.challenge(address)) this.#yieldTo(address);
  }

  /** The record prevents a later start from serving while the other cluster happens to be down. */
  #yieldTo(address: string): void {
    if (this.#isStopped || !this.#isOnlyMember) return;
    const { log, failed } = this.#ports;
    this.stop();
    const error = new QuorateError("WRONG_DIRECTORY", duplicateClusterMessage(address));
    log.markDuplicate(address).then(() => failed(error), failed);
  }
}
