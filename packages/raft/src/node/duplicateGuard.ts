/**
 * Prevents two clusters of one lineage from serving side by side, as they would if one backup were restored on each
 * node. A restore or rebuild creates a cluster with one member, which would never contact another node by itself.
 *
 * The only member of a cluster therefore challenges the other nodes that it is configured with: before it serves, and
 * then periodically. It stops for good if one of them belongs to another cluster of its lineage, and takes precedence.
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
  readonly log: Pick<LogStore, "lifecycle" | "markDuplicate">;
  readonly transport: Pick<Transport, "challenge">;
  readonly clock: Clock;
  /** Undefined until the core runs. */
  state(): RaftState | undefined;
  failed(error: unknown): void;
}

export class DuplicateGuard {
  readonly #ports: GuardPorts;
  #isServing = false;
  #isStopped = false;
  #cancelTimer: Cancel | undefined;

  constructor(ports: GuardPorts) {
    this.#ports = ports;
  }

  /** Calls `start` once the node may serve. That is at once, unless the node has to challenge others first. */
  beforeServing(start: () => void): void {
    this.#challengeAll(() => {
      this.#isServing = true;
      start();
    });
  }

  /** The node may have become the only member. */
  membershipChanged(): void {
    if (this.#cancelTimer !== undefined || !this.#mustChallenge) return;
    this.#cancelTimer = this.#ports.clock.after(intervalMs, () =>
      this.#challengeAll(() => {
        this.#cancelTimer = undefined;
        this.membershipChanged();
      }),
    );
  }

  /**
   * Returns true if the challenger must stop. A cluster that serves precedes one that does not, because it may have
   * acknowledged writes. Between equals, the lower member id decides.
   */
  challenged({ member, clusterId, address }: PeerHello, isServing: boolean): boolean {
    const { self, log, addresses } = this.#ports;
    const own = log.lifecycle.kind === "initialized" ? log.lifecycle.bootstrap.clusterId : undefined;
    if (own === undefined || clusterId === undefined || this.#isStopped) return false;
    if (own === clusterId || !isSameLineage(own, clusterId)) return false;
    // A survivor of a cluster that has lost its majority must not stop the rebuilt cluster.
    if (!this.#isOnlyMember) return this.#ports.state()?.leader !== undefined;
    const precedes = this.#isServing === isServing ? self < member : this.#isServing;
    // The challenger is about to serve, and this node's own challenge may have come too early to reach it.
    if (!precedes && addresses.includes(address)) this.#yieldTo(address);
    return precedes;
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

  /** Calls `next` unless the node stops. */
  #challengeAll(next: () => void): void {
    const { addresses, transport, failed } = this.#ports;
    if (!this.#mustChallenge) {
      next();
      return;
    }
    const challenges = addresses.map(async (address) => {
      if (await transport.challenge(address, this.#isServing)) this.#yieldTo(address);
    });
    Promise.all(challenges)
      .then(() => this.#isStopped || next())
      .catch(failed);
  }

  /** The record prevents a later start from serving while the other cluster happens to be down. */
  #yieldTo(address: string): void {
    if (!this.#mustChallenge) return;
    const { log, failed } = this.#ports;
    this.stop();
    const error = new QuorateError("WRONG_DIRECTORY", duplicateClusterMessage(address));
    log.markDuplicate(address).then(() => failed(error), failed);
  }
}
