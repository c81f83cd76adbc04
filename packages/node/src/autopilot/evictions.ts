/**
 * Remembers the members that this leader removed because it could not reach them.
 *
 * Such a node may still be able to ask to join again. If the leader admitted it while the link is broken, the node
 * would be removed and added without end.
 */

import { type Clock, type Notice, QuorateError } from "@quorate/base";
import { warningOf } from "@quorate/protocol";
import { type Member, type NodeId, nodeIdOf, type Transport } from "@quorate/raft";

export interface EvictionPorts {
  readonly transport: Pick<Transport, "greet">;
  readonly clock: Pick<Clock, "after" | "nowMs">;
}

interface Eviction {
  readonly warning: Notice;
  /** The time of the removal, or of the node's latest request to join. */
  atMs: number;
  greeting?: Promise<void> | undefined;
}

const maxEvictions = 8;
const warningMs = 300_000;

export class Evictions {
  readonly #ports: EvictionPorts;
  readonly #leader: NodeId;
  /** From oldest to newest. */
  readonly #evictions = new Map<NodeId, Eviction>();

  constructor(ports: EvictionPorts, leader: NodeId) {
    this.#ports = ports;
    this.#leader = leader;
  }

  get warnings(): readonly Notice[] {
    return [...this.#evictions.values()]
      .filter(({ atMs }) => this.#ports.clock.nowMs() - atMs < warningMs)
      .map(({ warning }) => warning);
  }

  record({ id, address }: Member, unreachableMs: number): void {
    const nodeId = nodeIdOf(id);
    const warning = warningOf({
      code: "MEMBER_EVICTED",
      nodeId,
      address,
      leader: this.#leader,
      unreachableMs,
    });
    this.#evictions.set(nodeId, { warning, atMs: this.#ports.clock.nowMs() });
    for (const oldest of [...this.#evictions.keys()].slice(0, -maxEvictions)) this.#evictions.delete(oldest);
  }

  /**
   * Greets an evicted node that asks to join, and forgets the eviction if the node responds. The request does not wait
   * for the greeting, which can outlast the request's timeout.
   */
  greet({ id, address }: Member): void {
    const { clock, transport } = this.#ports;
    const nodeId = nodeIdOf(id);
    const eviction = this.#evictions.get(nodeId);
    if (eviction === undefined) return;
    eviction.atMs = clock.nowMs();
    eviction.greeting ??= transport.greet({ nodeId, addresses: [address] }).then((hasResponded) => {
      eviction.greeting = undefined;
      if (hasResponded) this.#evictions.delete(nodeId);
    });
  }

  /** Throws a retryable error if the node was evicted and has not responded since. */
  requireReached({ id, address }: Member): void {
    const nodeId = nodeIdOf(id);
    if (!this.#evictions.has(nodeId)) return;
    const message =
      `The leader ${this.#leader} cannot reach ${nodeId} at ${address}. ` +
      "Check the address and the network between the two nodes.";
    throw new QuorateError("MEMBERSHIP_CHANGE_REJECTED", message, { retryable: true });
  }
}
