/**
 * Implements `failureDetector: "connection"`. If a client's last connection breaks and the client does not return in
 * time, the leader ends its sessions. Every node keeps the time, because the old leader may have died with the client.
 *
 * Only a break that this node has seen counts. A restart or a leader change therefore ends no session.
 * Any caller can name any client id, so a connection counts only for the sessions of its own user.
 */
import { QuorateError, sleep } from "@quorate/base";
import { type DetectorPorts, SessionGroups } from "./sessionGroups.ts";

/** The 500 ms pass in steps, so that a pause of this process uses up only one step. */
const wait = { steps: 10, stepMs: 50 };

function groupOf(owner: number, clientId: string): string {
  return `${owner} ${clientId}`;
}

export class Disconnections {
  readonly sessions: SessionGroups;
  readonly #ports: DetectorPorts;
  /** The number of connections of each group. */
  readonly #connections: Map<string, number> = new Map();
  /** By client id. */
  readonly #absent: Map<string, AbortController> = new Map();

  constructor(ports: DetectorPorts) {
    this.#ports = ports;
    this.sessions = new SessionGroups(ports, {
      end: "disconnected",
      groupOf: ({ owner, clientId }) => clientId && groupOf(owner, clientId),
      // Only the leader accepts the proposal.
      submit: (proposal) => ports.node.propose(proposal),
    });
  }

  /**
   * Called for each handshake, because a client that this node refuses is alive too. That needs no proof of the user,
   * because it only leaves the sessions to their TTL.
   */
  returned(clientId: string): void {
    this.#absent.get(clientId)?.abort();
    this.#absent.delete(clientId);
  }

  opened(owner: number, clientId: string): void {
    const group = groupOf(owner, clientId);
    this.returned(clientId);
    this.#connections.set(group, (this.#connections.get(group) ?? 0) + 1);
  }

  /** `isBroken` means that neither side closed the connection, as when the process of the client dies. */
  closed(owner: number, clientId: string, isBroken: boolean): void {
    const group = groupOf(owner, clientId);
    const left = (this.#connections.get(group) ?? 0) - 1;
    if (left > 0) this.#connections.set(group, left);
    else this.#connections.delete(group);
    if (left === 0 && isBroken && this.sessions.has(group) && !this.#absent.has(clientId)) {
      void this.#awaitReturn(group, clientId);
    }
  }

  stop(): void {
    for (const absence of this.#absent.values()) absence.abort();
  }

  async #awaitReturn(group: string, clientId: string): Promise<void> {
    const { clock, logger } = this.#ports;
    const absence = new AbortController();
    const { signal } = absence;
    this.#absent.set(clientId, absence);
    try {
      for (let step = 0; step < wait.steps; step += 1) await sleep(clock, wait.stepMs, signal);
      if (!signal.aborted && this.sessions.has(group)) {
        await this.sessions.end(group, clientId, signal);
        if (!this.sessions.has(group)) {
          logger.info({}, "Ended the sessions of a client whose connection broke.");
        }
      }
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      logger.debug({ err: error }, "Did not end the sessions of a client whose connection broke.");
    }
    if (!signal.aborted) this.#absent.delete(clientId);
  }
}
