/** Handles requests that renew sessions, read leases, or wait for a lease or session to change. */

import { type Cancel, microtask, QuorateError, unreachable, type WorkQueue } from "@quorate/base";
import { type LeaseRequest, maxLeasePageBytes, type RequestOf, type ResponseBody } from "@quorate/protocol";
import { notCurrent } from "@quorate/raft";
import {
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
import type { RequestContext, Respond } from "./context.ts";
import type { ReadBatch } from "./reads.ts";
import type { LeaseWaits, WaitEnd } from "./waits.ts";

export interface LeaseRequestPorts {
  readonly host: MachineHost;
  readonly leadership: Leadership;
  readonly reads: ReadBatch;
  readonly waits: LeaseWaits;
  readonly failed: (error: QuorateError) => ResponseBody;
}

type Read = Extract<LeaseRequest, { consistency: unknown }>;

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

  renew(
    { session, version }: Pick<RequestOf<"renew">, "session" | "version">,
    urgent: WorkQueue,
    respond: Respond,
  ): void {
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

  #renewAll({ sessions, versions }: RequestOf<"renewAll">, { urgent, respond }: RequestContext): void {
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
    { session, version }: RequestOf<"awaitSession">,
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

  #awaitLease(
    { name, changed }: RequestOf<"awaitLease">,
    { timeoutMs, read }: RequestContext,
  ): Cancel | undefined {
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

  #awaitLeases(
    { prefix, changed }: RequestOf<"awaitLeases">,
    { timeoutMs, read }: RequestContext,
  ): Cancel | undefined {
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
