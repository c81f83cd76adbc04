/**
 * Implements `failureDetector: "connection"`. If a client's last connection breaks and the client does not return in
 * time, the leader ends its sessions. Every node keeps the time, because the old leader may have died with the client.
 *
 * Only a break that this node has seen counts. A restart or a leader change therefore ends no session.
 */
import { type Clock, type Logger, QuorateError, sleep } from "@quorate/base";
import type { CommandResult } from "@quorate/protocol";
import type { RaftNode } from "@quorate/raft";
import type { StoreState } from "../../machine/index.ts";
import { SessionGroups } from "./sessionGroups.ts";

interface DisconnectionPorts {
  readonly node: RaftNode<CommandResult>;
  readonly store: StoreState;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** The 500 ms pass in steps, so that a pause of this process uses up only one step. */
const wait = { steps: 10, stepMs: 50 };

export class Disconnections {
  readonly sessions: SessionGroups;
  readonly #ports: DisconnectionPorts;
  readonly #connections: Map<string, number> = new Map();
  readonly #absent: Map<string, AbortController> = new Map();

  constructor(ports: DisconnectionPorts) {
    this.#ports = ports;
    this.sessions = new SessionGroups(ports.store, "disconnected");
  }

  /** Called for each handshake, because a client that this node refuses is alive too. */
  returned(clientId: string): void {
    this.#absent.get(clientId)?.abort();
    this.#absent.delete(clientId);
  }

  opened(clientId: string): void {
    this.returned(clientId);
    this.#connections.set(clientId, (this.#connections.get(clientId) ?? 0) + 1);
  }

  /** See `Channel.isBroken`. */
  closed(clientId: string, isBroken: boolean): void {
    const left = (this.#connections.get(clientId) ?? 0) - 1;
    if (left > 0) this.#connections.set(clientId, left);
    else this.#connections.delete(clientId);
    if (left === 0 && isBroken && this.sessions.has(clientId)) void this.#awaitReturn(clientId);
  }

  stop(): void {
    for (const absence of this.#absent.values()) absence.abort();
  }

  async #awaitReturn(clientId: string): Promise<void> {
    const { node, clock, logger } = this.#ports;
    const absence = new AbortController();
    const { signal } = absence;
    this.#absent.set(clientId, absence);
    try {
      for (let step = 0; step < wait.steps; step += 1) await sleep(clock, wait.stepMs, signal);
      for (const proposal of this.sessions.proposals(clientId, clock.wallMs())) {
        if (signal.aborted) return;
        // Only the leader accepts the proposal.
        await node.propose(proposal);
        logger.info({}, "Ended the sessions of a client whose connection broke.");
      }
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      logger.debug({ code: error.code }, "Did not end the sessions of a client whose connection broke.");
    }
    if (!signal.aborted) this.#absent.delete(clientId);
  }
}
