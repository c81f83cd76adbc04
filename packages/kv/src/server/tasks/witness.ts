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
  cancellable,
  type Notice,
  QuorateError,
  sleep,
  type WorkQueue,
} from "@quorate/base";
import { warningOf } from "@quorate/protocol";
import { isLimited, userById, userShare } from "../../machine/index.ts";
import { type DetectorPorts, SessionGroups } from "./sessionGroups.ts";

/** The lifelines on a node's host. */
export interface Lifelines {
  /** How many connections may be open at a time. */
  readonly capacity: number;
  /** Holds a connection until it closes or fails. `isAbsent` is true only if no such lifeline exists on this host. */
  connect(lifeline: string, closed: (isAbsent: boolean) => void): Cancel;
  /** Returns true if this node has reached the lifeline on this host, even before a restart, or knows of its end. */
  wasReached(lifeline: string): boolean;
}

export interface WitnessPorts {
  readonly lifelines: Lifelines;
  /** Sends a proposal to the leader. */
  submit(proposal: Uint8Array): Promise<unknown>;
}

type Ports = WitnessPorts & DetectorPorts;

/** The processes of one user. */
interface Processes {
  readonly waiting: Set<string>;
  readonly watched: Map<string, AbortController>;
}

const reconnectBackoff: Backoff = { firstMs: 1, capMs: 200 };
const reportBackoff: Backoff = { firstMs: 100, capMs: 2_000 };

export class Witness {
  readonly sessions: SessionGroups;
  /** The number of dead processes whose sessions have not ended yet. */
  pendingReports = 0;
  readonly #ports: Ports;
  readonly #queue: WorkQueue;
  /** By the id of the user. The user whose turn came longest ago is first. */
  readonly #byOwner: Map<number, Processes> = new Map();
  #watched = 0;
  #isStopped = false;

  constructor(ports: Ports) {
    this.#ports = ports;
    this.#queue = ports.node.scheduler.queue("node");
    this.sessions = new SessionGroups(ports, {
      end: "crashed",
      groupOf: ({ lifeline }) => lifeline,
      submit: ports.submit,
      opened: (lifeline, owner) => this.#add(lifeline, owner),
      closed: (lifeline, owner) => this.#forget(lifeline, owner),
    });
  }

  warnings(): Notice[] {
    const { lifelines, store } = this.#ports;
    const all = [...this.#byOwner];
    const blocked = all.filter(([, { waiting }]) => waiting.size > 0);
    if (blocked.length === 0) return [];
    const countLocal = ({ watched }: Processes): number =>
      [...watched.keys()].filter((lifeline) => lifelines.wasReached(lifeline)).length;
    if (all.reduce((sum, [, each]) => sum + countLocal(each), 0) >= lifelines.capacity) {
      return [warningOf({ code: "WITNESS_FULL", limit: lifelines.capacity })];
    }
    return blocked
      .filter(([owner, each]) => countLocal(each) >= this.#shareOf(owner))
      .map(([owner]) => {
        const user = userById(store.access, owner)?.name ?? `#${owner}`;
        return warningOf({ code: "WITNESS_FULL", limit: this.#shareOf(owner), user });
      });
  }

  stop(): void {
    this.#isStopped = true;
    for (const { watched } of this.#byOwner.values()) for (const watch of watched.values()) watch.abort();
  }

  #shareOf(owner: number): number {
    const { lifelines, store } = this.#ports;
    const user = userById(store.access, owner);
    const hasShare = user === undefined ? owner !== 0 : isLimited(user);
    return Math.ceil(lifelines.capacity * (hasShare ? userShare : 1));
  }

  #add(lifeline: string, owner: number): void {
    const processes = this.#byOwner.get(owner) ?? { waiting: new Set(), watched: new Map() };
    this.#byOwner.set(owner, processes);
    processes.waiting.add(lifeline);
    this.#queue.add(() => this.#watchNext());
  }

  #forget(lifeline: string, owner: number): void {
    const processes = this.#byOwner.get(owner);
    if (processes === undefined) return;
    const { waiting, watched } = processes;
    waiting.delete(lifeline);
    watched.get(lifeline)?.abort();
    if (watched.delete(lifeline)) {
      this.#watched -= 1;
      this.#queue.add(() => this.#watchNext());
    }
    if (waiting.size + watched.size === 0) this.#byOwner.delete(owner);
  }

  #watchNext(): void {
    if (this.#isStopped || this.#watched >= this.#ports.lifelines.capacity) return;
    for (const [owner, processes] of this.#byOwner) {
      const [lifeline] = processes.waiting;
      if (lifeline === undefined || processes.watched.size >= this.#shareOf(owner)) continue;
      const watch = new AbortController();
      processes.waiting.delete(lifeline);
      processes.watched.set(lifeline, watch);
      this.#watched += 1;
      this.#byOwner.delete(owner);
      this.#byOwner.set(owner, processes);
      void this.#watch(lifeline, owner, watch.signal);
      return;
    }
  }

  async #watch(lifeline: string, owner: number, signal: AbortSignal): Promise<void> {
    const { lifelines, clock } = this.#ports;
    for (let tries = 0; !signal.aborted; tries += 1) {
      const isAbsent = await cancellable<boolean>(signal, (closed) => lifelines.connect(lifeline, closed));
      if (isAbsent) break;
      await sleep(clock, backoffMs(undefined, reconnectBackoff, tries), signal);
    }
    if (signal.aborted) return;
    if (lifelines.wasReached(lifeline)) await this.#report(lifeline, signal);
    else this.#forget(lifeline, owner);
  }

  /** Repeats the report until this node has applied it, because the log may hold further sessions of the process. */
  async #report(lifeline: string, signal: AbortSignal): Promise<void> {
    const { clock, logger } = this.#ports;
    logger.info({ lifeline }, "A process on this host has ended. Ending its sessions.");
    this.pendingReports += 1;
    for (let tries = 0; !signal.aborted; tries += 1) {
      try {
        await this.sessions.end(lifeline, lifeline, signal);
      } catch (error) {
        if (!(error instanceof QuorateError)) throw error;
        logger.debug({ lifeline, err: error }, "Could not end the sessions of a dead process.");
      }
      await sleep(clock, backoffMs(undefined, reportBackoff, tries), signal);
    }
    this.pendingReports -= 1;
  }
}
