/**
 * Frees what the sessions of removed users hold. Runs only on the leader. One entry for all sessions of a user could
 * stall the nodes for longer than an election timeout, so the leader proposes one batch at a time.
 */

import { type Cancel, type Clock, type Logger, QuorateError, scheduled } from "@quorate/base";
import { type CommandResult, encodeProposal } from "@quorate/protocol";
import type { RaftNode } from "@quorate/raft";
import { releasableSessions, removedOwners, type StoreState } from "../../machine/index.ts";

export interface SessionReleaserPorts {
  readonly node: Pick<RaftNode<CommandResult>, "propose" | "scheduler">;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly store: StoreState;
}

const sessionsPerStep = 512;
const retryMs = 200;

export class SessionReleaser {
  readonly #ports: SessionReleaserPorts;
  /** The scan in progress, or the last one. Undefined unless this node is the leader. */
  #scan: { readonly users: StoreState["access"]["users"]; cancelRetry?: Cancel } | undefined;

  constructor(ports: SessionReleaserPorts) {
    this.#ports = ports;
  }

  /** Starts a new scan of all sessions. */
  begin(): void {
    this.end();
    this.#scan = { users: this.#ports.store.access.users };
    if (removedOwners(this.#ports.store).size > 0) void this.#release();
  }

  end(): void {
    this.#scan?.cancelRetry?.();
    this.#scan = undefined;
  }

  applied(): void {
    if (this.#scan !== undefined && this.#scan.users !== this.#ports.store.access.users) this.begin();
  }

  async #release(): Promise<void> {
    const { node, clock, logger, store } = this.#ports;
    const scan = this.#scan;
    const queue = node.scheduler.queue("node");
    try {
      for (let from = 0; scan === this.#scan; ) {
        const ids = await scheduled(queue, () =>
          store.sessions.getRange(from, Number.MAX_SAFE_INTEGER, true, sessionsPerStep).map(([id]) => id),
        );
        const last = ids.at(-1);
        if (last === undefined) return;
        from = last + 1;
        const command = { kind: "releaseSessions", sessions: releasableSessions(store, ids) } as const;
        if (command.sessions.length > 0)
          await node.propose(encodeProposal({ origin: { kind: "anonymous" }, command }));
      }
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      logger.debug({ code: error.code }, "Could not release the sessions of a removed user.");
      if (scan !== undefined && scan === this.#scan)
        scan.cancelRetry = clock.after(retryMs, () => this.begin());
    }
  }
}
