/**
 * Keeps a node with an empty data directory from bootstrapping next to an existing cluster.
 *
 * If a host vanishes, its connections look open until they time out, and that takes longer than the bootstrap delay of
 * the host's replacement. A member therefore does not rely on its links. Once per election timeout, it greets each
 * silent peer over a new connection. A follower leaves this to its leader, because followers exchange no messages.
 *
 * A node that would bootstrap alone greets its own address instead, to learn when other nodes can reach it.
 */

import { type Clock, Timer } from "@quorate/base";
import type { MemberId } from "../../core/types.ts";
import type { PeerTarget, Transport } from "../../ports/index.ts";

export interface GreeterPorts {
  readonly clock: Clock;
  readonly transport: Pick<Transport, "greet">;
  readonly intervalMs: number;
  /** Returns the nodes to greet if they are silent. */
  targets(): readonly PeerTarget[];
}

export class Greeter {
  readonly #ports: GreeterPorts;
  /** The peers that have sent a message since the last round. */
  readonly #heard = new Set<MemberId>();
  readonly #timer: Timer;

  constructor(ports: GreeterPorts) {
    this.#ports = ports;
    this.#timer = new Timer(ports.clock);
  }

  start(): void {
    const { intervalMs, targets, transport } = this.#ports;
    this.#timer.set(intervalMs, () => this.start());
    for (const target of targets()) {
      if (!target.members?.some((member) => this.#heard.has(member))) void transport.greet(target);
    }
    this.#heard.clear();
  }

  heardFrom(peer: MemberId): void {
    if (this.#timer.isSet) this.#heard.add(peer);
  }

  stop(): void {
    this.#timer.stop();
  }
}
