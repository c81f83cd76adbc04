/** Handles requests that renew sessions, read leases, or wait for a lease or session to change. */

import {
  type Cancel,
  type Clock,
  microtask,
  QuorateError,
  type Steps,
  unreachable,
  type WorkQueue,
} from "@quorate/base";
import {
  type ByteString,
  type LeaseRequest,
  maxLeasePageBytes,
  prefixRange,
  type ResponseBody,
} from "@quorate/protocol";
import { type NodeStatus, notCurrent } from "@quorate/raft";
import {
  type Applied,
  getLease,
  grantHistoryOf,
  leaseSetOf,
  listCandidates,
  listLeases,
  listSessions,
  revision,
} from "../../machine/index.ts";
import { notLeader } from "../errors.ts";
import type { MachineHost } from "../stateMachine.ts";
import type { Leadership } from "../tasks/leadership.ts";
import type { KeepAliveResult } from "../tasks/sessionTracker.ts";
import { RecentLeaseChanges } from "../watches/leaseChanges.ts";
import { IntervalTree } from "../watches/watchIndex.ts";
import type { RequestContext, Respond } from "./context.ts";
import type { ReadBatch } from "./reads.ts";

export interface LeaseRequestPorts {
  readonly host: MachineHost;
  readonly clock: Clock;
  readonly leadership: Leadership;
  readonly reads: ReadBatch;
  readonly waits: LeaseWaits;
  readonly failed: (error: QuorateError) => ResponseBody;
}

type Renew = Extract<LeaseRequest, { kind: "renew" }>;
type RenewAll = Extract<LeaseRequest, { kind: "renewAll" }>;
type AwaitSession = Extract<LeaseRequest, { kind: "awaitSession" }>;
type Read = Extract<LeaseRequest, { consistency: unknown }>;
type AwaitLeases = Extract<LeaseRequest, { kind: "awaitLeases" }>;
type AwaitLease = Extract<LeaseRequest, { kind: "awaitLease" }>;

export class LeaseRequests {
  readonly #ports: LeaseRequestPorts;

  constructor(ports: LeaseRequestPorts) {
    this.#ports = ports;
  }

  /** Returns a cancel function if the request waits for a change. Such a request is answered within `timeoutMs`. */
  handle(body: LeaseRequest, context: RequestContext): Cancel | undefined {
    switch (body.kind) {
      case "renew":
        this.renew(body, context.urgent, context.respond);
        return undefined;
      case "renewAll":
        this.#renewAll(body, context);
        return undefined;
      case "awaitSession":
        return this.#awaitSession(body, context);
      case "awaitLease":
        return this.#awaitLease(body, context);
      case "awaitLeases":
        return this.#awaitLeases(body, context);
      case "getLease":
      case "leaseHistory":
      case "listLeases":
      case "listSessions":
      case "listCandidates":
        this.#read(body, context);
        return undefined;
      default:
        return unreachable(body);
    }
  }

  renew({ session, version }: Pick<Renew, "session" | "version">, urgent: WorkQueue, respond: Respond): void {
    const { leadership, reads, failed } = this.#ports;
    if (leadership.current === undefined) {
      respond(failed(notLeader()));
      return;
    }
    let reason: QuorateError | undefined;
    const decide = leadership.current.sessionExpirer.keepAlive(session, (result) => {
      respond(reason === undefined ? this.#keepAliveResponse(result, session, version) : failed(reason));
    });
    reads.add(
      (point) => urgent.add(() => decide(point)),
      (error) => {
        reason = error;
        urgent.add(() => decide(undefined));
      },
    );
  }

  #renewAll({ sessions, versions }: RenewAll, { urgent, respond }: RequestContext): void {
    const { leadership, reads, failed } = this.#ports;
    if (leadership.current === undefined) {
      respond(failed(notLeader()));
      return;
    }
    const decide = leadership.current.sessionExpirer.keepAlives(sessions, versions);
    reads.add(
      (point) =>
        urgent.add(() => {
          const excluded = decide(point);
          respond(excluded === undefined ? failed(notLeader()) : { kind: "renewedAll", excluded });
        }),
      (error) =>
        urgent.add(() => {
          decide(undefined);
          respond(failed(error));
        }),
    );
  }

  #keepAliveResponse(result: KeepAliveResult, session: number, version: number): ResponseBody {
    switch (result) {
      case "alive":
      case "ended":
        return this.#sessionState(session, version);
      case "notLeader":
        return this.#ports.failed(notLeader());
      case "notNow": {
        const message = "The renewal of this idle session is not confirmed yet. Try again.";
        return this.#ports.failed(new QuorateError("OVERLOADED", message, { retryable: true }));
      }
      default:
        return unreachable(result);
    }
  }

  #sessionState(session: number, version: number): ResponseBody {
    const { store } = this.#ports.host;
    const current = store.sessions.get(session)?.version;
    const set = current === version ? undefined : leaseSetOf(store, session);
    return { kind: "sessionState", alive: current !== undefined, set };
  }

  #awaitSession(
    { session, version }: AwaitSession,
    { timeoutMs, respond, read }: RequestContext,
  ): Cancel | undefined {
    const { host, leadership, waits, failed } = this.#ports;
    if (leadership.current === undefined) {
      respond(failed(notLeader()));
      return undefined;
    }
    const onEnd = (reason: WaitEnd): void => {
      read(() => (reason === "leadershipLost" ? failed(notLeader()) : this.#sessionState(session, version)));
    };
    const known = host.store.sessions.get(session)?.version;
    // Respond in a microtask, so that one response covers all entries that are applied together. An immediate response
    // would cover only the first entry, and the client would have to poll again.
    if (known === version) {
      return waits.forSession(session, timeoutMs, (reason) => microtask(() => onEnd(reason)));
    }
    onEnd("changed");
    return undefined;
  }

  #awaitLease({ name, changed }: AwaitLease, { timeoutMs, read }: RequestContext): Cancel | undefined {
    const { host, waits, failed } = this.#ports;
    const onEnd = (reason: WaitEnd): void => {
      if (reason === "notCurrent") read(() => failed(notCurrent()));
      else read(() => ({ kind: "lease", lease: getLease(host.store, name), revision: revision(host.store) }));
    };
    // If this node lags, the client may already know a later state of the lease than this node does. Respond
    // immediately only if this node has a change that the client has not seen.
    if (getLease(host.store, name).changed <= changed) return waits.forLease(name, timeoutMs, onEnd);
    onEnd("changed");
    return undefined;
  }

  #awaitLeases({ prefix, changed }: AwaitLeases, { timeoutMs, read }: RequestContext): Cancel | undefined {
    const { host, waits, reads, failed } = this.#ports;
    const fail = (error: QuorateError): void => read(() => failed(error));
    const onEnd = (reason: WaitEnd): void => {
      if (reason === "notCurrent") fail(notCurrent());
      else reads.add(() => read(() => waits.recent.changesAfter(host.store, changed, prefix)), fail);
    };
    // Respond before the client times out, even if nothing changed. The response gives the client a recent log index
    // for its next poll. An older index might no longer be remembered.
    if (waits.recent.namesAfter(changed, prefix)?.size === 0) {
      return waits.forPrefix(prefix, timeoutMs / 2, onEnd);
    }
    onEnd("changed");
    return undefined;
  }

  #read(body: Read, { read }: RequestContext): void {
    const { reads, failed } = this.#ports;
    const now = (): void => read(() => this.#readNow(body));
    if (body.consistency === "local") now();
    else reads.add(now, (error) => read(() => failed(error)));
  }

  #readNow(body: Read): ResponseBody {
    const { store } = this.#ports.host;
    if (body.kind === "getLease") {
      return { kind: "lease", lease: getLease(store, body.name), revision: revision(store) };
    }
    if (body.kind === "leaseHistory") {
      const lease = getLease(store, body.name);
      const past = grantHistoryOf(store, body.name);
      const current = listCandidates(store, body.name, lease.holders).candidates;
      return { kind: "leaseHistory", lease, past, current, revision: revision(store) };
    }
    if (body.kind === "listCandidates") {
      return {
        kind: "candidates",
        ...listCandidates(store, body.name, body.limit),
        revision: revision(store),
      };
    }
    if (body.kind === "listSessions") {
      return { kind: "sessions", ...listSessions(store, body.from, body.limit), revision: revision(store) };
    }
    return {
      kind: "leases",
      ...listLeases(store, body.range, body.limit, maxLeasePageBytes),
      revision: revision(store),
    };
  }
}

/** Why a wait ended. */
export type WaitEnd = "changed" | "timedOut" | "leadershipLost" | "notCurrent";

/**
 * Holds the requests that wait for a change to a lease, to the leases of a session or to an application's machine. A
 * change wakes only the requests that it affects. Even if a lease has a thousand waiters, granting it to one waiter
 * does not wake the others.
 *
 * A response reflects local state and may be stale. This is safe, because a client acts on a response by sending a
 * command, which the state machine validates against the current state.
 *
 * A wait must not be answered between two commands of one entry, because they share the log index that the client waits
 * from next. The scheduler ensures this: it applies an entry in one step, and ends the waits in later steps.
 */
export class LeaseWaits {
  readonly recent: RecentLeaseChanges;
  readonly #queue: WorkQueue;
  readonly #bySession: WaitList<number>;
  readonly #byLease: WaitList<ByteString>;
  readonly #byPrefix: WaitList<ByteString>;
  readonly #byMachine: WaitList<string>;
  /** The prefixes in `#byPrefix`. */
  readonly #prefixes: IntervalTree<ByteString> = new IntervalTree();

  constructor(clock: Clock, queue: WorkQueue, status: () => NodeStatus) {
    this.recent = new RecentLeaseChanges(() => status().appliedIndex);
    this.#queue = queue;
    this.#bySession = new WaitList(clock, queue);
    this.#byLease = new WaitList(clock, queue);
    this.#byMachine = new WaitList(clock, queue);
    this.#byPrefix = new WaitList(clock, queue, (prefix) =>
      this.#prefixes.remove(prefixRange(prefix), prefix),
    );
  }

  get size(): number {
    return this.#bySession.size + this.#byLease.size + this.#byPrefix.size + this.#byMachine.size;
  }

  /** Calls `end` once, unless the wait is cancelled first. */
  forSession(session: number, timeoutMs: number, end: (reason: WaitEnd) => void): Cancel {
    return this.#bySession.add(session, timeoutMs, end);
  }

  forLease(name: ByteString, timeoutMs: number, end: (reason: WaitEnd) => void): Cancel {
    return this.#byLease.add(name, timeoutMs, end);
  }

  forPrefix(prefix: ByteString, timeoutMs: number, end: (reason: WaitEnd) => void): Cancel {
    this.#prefixes.add(prefixRange(prefix), prefix);
    return this.#byPrefix.add(prefix, timeoutMs, end);
  }

  forMachine(name: string, timeoutMs: number, end: (reason: WaitEnd) => void): Cancel {
    return this.#byMachine.add(name, timeoutMs, end);
  }

  applied({ leases, sessions, machine }: Applied, index: number): void {
    if (machine !== undefined) this.#byMachine.end(machine, "changed");
    if (sessions.size + leases.size === 0) return;
    for (const session of sessions) this.#bySession.end(session, "changed");
    for (const name of leases) this.#byLease.end(name, "changed");
    this.recent.record(index, leases);
    if (!this.#byPrefix.isEmpty) this.#queue.run(this.#wakePrefixes(leases));
  }

  *#wakePrefixes(names: Iterable<ByteString>): Steps {
    for (const name of names) {
      const found: ByteString[] = [];
      this.#prefixes.visit(name, (prefix) => found.push(prefix));
      for (const prefix of found) this.#byPrefix.end(prefix, "changed");
      yield;
    }
  }

  /** Wakes all waiting requests, because a snapshot may have changed anything. */
  restored(): void {
    this.recent.clear();
    this.#bySession.endAll("changed");
    this.#byLease.endAll("changed");
    this.#byPrefix.endAll("changed");
    this.#byMachine.endAll("changed");
  }

  /** Ends the requests that wait for a session to change, so that their clients move to the new leader. */
  leadershipLost(): void {
    this.#bySession.endAll("leadershipLost");
  }

  /** Ends the requests that any node can serve, so that their clients move to one that is current. */
  fellBehind(): void {
    for (const list of [this.#byLease, this.#byPrefix, this.#byMachine]) list.endAll("notCurrent");
  }

  stop(): void {
    this.#bySession.clear();
    this.#byLease.clear();
    this.#byPrefix.clear();
    this.#byMachine.clear();
  }
}

interface Wait {
  readonly end: (reason: WaitEnd) => void;
  readonly cancelTimer: Cancel;
}

class WaitList<Subject> {
  readonly #clock: Clock;
  readonly #waits: Map<Subject, Set<Wait>> = new Map();
  readonly #queue: WorkQueue;
  readonly #emptied: ((subject: Subject) => void) | undefined;

  /** `emptied` is called when no request waits for a subject any longer. */
  constructor(clock: Clock, queue: WorkQueue, emptied?: (subject: Subject) => void) {
    this.#queue = queue;
    this.#clock = clock;
    this.#emptied = emptied;
  }

  get isEmpty(): boolean {
    return this.#waits.size === 0;
  }

  get size(): number {
    let size = 0;
    for (const waits of this.#waits.values()) size += waits.size;
    return size;
  }

  add(subject: Subject, timeoutMs: number, end: Wait["end"]): Cancel {
    let isOver = false;
    const remove = (): void => {
      isOver = true;
      wait.cancelTimer();
      const waits = this.#waits.get(subject);
      waits?.delete(wait);
      if (waits?.size === 0) this.#waits.delete(subject);
      if (!this.#waits.has(subject)) this.#emptied?.(subject);
    };
    const cancelTimer = this.#clock.after(timeoutMs, () => this.#queue.add(() => wait.end("timedOut")));
    const wait: Wait = {
      cancelTimer,
      end(reason) {
        if (isOver) return;
        remove();
        end(reason);
      },
    };
    const waits = this.#waits.get(subject) ?? new Set();
    this.#waits.set(subject, waits.add(wait));
    return remove;
  }

  end(subject: Subject, reason: WaitEnd): void {
    const waits = this.#waits.get(subject);
    if (waits === undefined) return;
    this.#waits.delete(subject);
    this.#queue.run(endEach([waits], reason));
  }

  endAll(reason: WaitEnd): void {
    const all = [...this.#waits.values()];
    this.#waits.clear();
    this.#queue.run(endEach(all, reason));
  }

  clear(): void {
    for (const waits of this.#waits.values()) for (const wait of waits) wait.cancelTimer();
    this.#waits.clear();
  }
}

function* endEach(groups: readonly ReadonlySet<Wait>[], reason: WaitEnd): Steps {
  for (const waits of groups) for (const wait of waits) yield wait.end(reason);
}
