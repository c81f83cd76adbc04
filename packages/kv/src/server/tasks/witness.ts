/**
 * Ends the sessions of processes that have died on this node's host (Leners et al., "Detecting failures in distributed
 * systems with the Falcon spy network", SOSP 2011). Runs on every node.
 *
 * A session names the lifeline of its process: a local socket that only the end of the process removes. The witness
 * holds a connection to each lifeline that it can reach. A closed connection proves nothing, because a process without
 * free descriptors also closes it. An absent lifeline proves nothing either, because it may be on another host. The
 * proof is that a lifeline is absent where it was once reached.
 */
import {
  type Backoff,
  backoffMs,
  type Cancel,
  type Clock,
  cancellable,
  type Logger,
  QuorateError,
  sleep,
} from "@quorate/base";
import type { WorkQueue } from "@quorate/raft";
import type { StoreState } from "../../machine/index.ts";
import { SessionGroups } from "./sessionGroups.ts";

/** The lifelines on a node's host. */
export interface Lifelines {
  /** How many connections may be open at a time. */
  readonly capacity: number;
  /** Holds a connection until it closes or fails. `isAbsent` is true only if no such lifeline exists on this host. */
  connect(lifeline: string, closed: (isAbsent: boolean) => void): Cancel;
  /** Returns true if this node has connected to the lifeline, even before a restart on the same host. */
  wasReached(lifeline: string): boolean;
}

export interface WitnessPorts {
  readonly lifelines: Lifelines;
  /** Sends a proposal to the leader. */
  submit(proposal: Uint8Array): Promise<unknown>;
}

type Ports = WitnessPorts & {
  readonly store: StoreState;
  readonly queue: WorkQueue;
  readonly clock: Clock;
  readonly logger: Logger;
};

const reconnectBackoff: Backoff = { firstMs: 1, capMs: 200 };
const reportBackoff: Backoff = { firstMs: 100, capMs: 2_000 };

export class Witness {
  readonly sessions: SessionGroups;
  /** The number of dead processes whose sessions have not ended yet. */
  pendingReports = 0;
  readonly #ports: Ports;
  readonly #waiting: Set<string> = new Set();
  readonly #watched: Map<string, AbortController> = new Map();
  #isStopped = false;

  constructor(ports: Ports) {
    this.#ports = ports;
    this.sessions = new SessionGroups(ports.store, "crashed", (lifeline) => {
      if (!this.sessions.has(lifeline)) return this.#forget(lifeline);
      this.#waiting.add(lifeline);
      ports.queue.add(() => this.#watchNext());
    });
  }

  warnings(): string[] {
    const { lifelines } = this.#ports;
    const local = [...this.#watched.keys()].filter((lifeline) => lifelines.wasReached(lifeline)).length;
    if (local < lifelines.capacity || this.#waiting.size === 0) return [];
    return [
      `This node watches its limit of ${local} processes on its host. If another one dies, its sessions last until they expire.`,
    ];
  }

  stop(): void {
    this.#isStopped = true;
    for (const watch of this.#watched.values()) watch.abort();
  }

  #forget(lifeline: string): void {
    this.#waiting.delete(lifeline);
    this.#watched.get(lifeline)?.abort();
    if (this.#watched.delete(lifeline) && this.#waiting.size > 0)
      this.#ports.queue.add(() => this.#watchNext());
  }

  #watchNext(): void {
    const [lifeline] = this.#waiting;
    if (lifeline === undefined || this.#isStopped || this.#watched.size >= this.#ports.lifelines.capacity)
      return;
    const watch = new AbortController();
    this.#waiting.delete(lifeline);
    this.#watched.set(lifeline, watch);
    void this.#watch(lifeline, watch.signal);
  }

  async #watch(lifeline: string, signal: AbortSignal): Promise<void> {
    const { lifelines, clock } = this.#ports;
    for (let tries = 0; !signal.aborted; tries += 1) {
      const isAbsent = await cancellable<boolean>(signal, (closed) => lifelines.connect(lifeline, closed));
      if (isAbsent) break;
      await sleep(clock, backoffMs(undefined, reconnectBackoff, tries), signal);
    }
    if (signal.aborted) return;
    if (lifelines.wasReached(lifeline)) await this.#report(lifeline, signal);
    else this.#forget(lifeline);
  }

  /** Repeats the report until this node has applied it, because the log may hold further sessions of the process. */
  async #report(lifeline: string, signal: AbortSignal): Promise<void> {
    const { submit, clock, logger } = this.#ports;
    logger.info({ lifeline }, "A process on this host has ended. Ending its sessions.");
    this.pendingReports += 1;
    for (let tries = 0; !signal.aborted; tries += 1) {
      try {
        for (const proposal of this.sessions.proposals(lifeline, clock.wallMs())) await submit(proposal);
      } catch (error) {
        if (!(error instanceof QuorateError)) throw error;
        logger.debug({ lifeline, code: error.code }, "Could not end the sessions of a dead process.");
      }
      await sleep(clock, backoffMs(undefined, reportBackoff, tries), signal);
    }
    this.pendingReports -= 1;
  }
}
