/**
 * Frees what the sessions of removed users hold. Runs only on the leader. One entry for all sessions of a user could
 * stall the nodes for longer than an election timeout, so the leader proposes one batch at a time.
 */

import { type Clock, type Logger, scheduled, Timer } from "@quorate/base";
import type { CommandResult } from "@quorate/protocol";
import type { RaftNode } from "@quorate/raft";
import { releasableSessions, removedOwners, type StoreState } from "../../machine/index.ts";
import { proposeOwn, type TermScope } from "./termScope.ts";

export interface SessionReleaserPorts {
  readonly clock: Clock;
  readonly node: Pick<RaftNode<CommandResult>, "propose" | "scheduler">;
  readonly logger: Logger;
  readonly store: StoreState;
}

const sessionsPerStep = 512;
const retryMs = 200;

export class SessionReleaser {
  readonly #ports: SessionReleaserPorts;
  readonly #scope: TermScope;
  /** The users at the start of the latest scan. A change of the users replaces that scan. */
  #users: StoreState["access"]["users"] | undefined;
  readonly #retryTimer: Timer;

  constructor(ports: SessionReleaserPorts, scope: TermScope) {
    this.#ports = ports;
    this.#retryTimer = new Timer(ports.clock, scope);
    this.#scope = scope;
    void this.#scan();
  }

  applied(): void {
    if (this.#users !== this.#ports.store.access.users) void this.#scan();
  }

  async #scan(): Promise<void> {
    const { node, store } = this.#ports;
    const { users } = store.access;
    this.#users = users;
    this.#retryTimer.clear();
    if (removedOwners(store).size === 0) return;
    const queue = node.scheduler.queue("node");
    for (let from = 0; users === this.#users && !this.#scope.ended; ) {
      const ids = await scheduled(queue, () =>
        store.sessions.getRange(from, Number.MAX_SAFE_INTEGER, true, sessionsPerStep).map(([id]) => id),
      );
      const last = ids.at(-1);
      if (last === undefined) return;
      from = last + 1;
      const command = { kind: "releaseSessions", sessions: releasableSessions(store, ids) } as const;
      if (command.sessions.length > 0 && (await proposeOwn(this.#ports, command)) !== "applied") {
        if (users === this.#users) this.#retryTimer.set(retryMs, () => void this.#scan());
        return;
      }
    }
  }
}
