/** Handles session renewals, lease reads, and requests that wait for a lease or session to change. */
import {
  type LeaseRequest,
  maxLeasePageBytes,
  type ResponseBody,
  unreachable,
} from "@quorate/client/protocol";
import { type Cancel, type Clock, QuorateError, type WorkQueue } from "@quorate/raft";
import {
  getLease,
  grantHistoryOf,
  leaseSetOf,
  listCandidates,
  listLeases,
  listSessions,
  revision,
} from "../machine/index.ts";
import { leaderlessError } from "./leaderless.ts";
import type { LeaseWaits, WaitEnd } from "./leaseWaits.ts";
import type { MachineHost } from "./machineHost.ts";
import type { KeepAliveResult } from "./office.ts";
import type { ReadBatch } from "./readBatch.ts";
import type { RequestContext, Respond } from "./requestHandler.ts";
import type { SessionExpirer } from "./sessionClock.ts";

export interface LeaseRequestPorts {
  readonly host: MachineHost;
  readonly clock: Clock;
  readonly sessionExpirer: SessionExpirer;
  readonly reads: ReadBatch;
  readonly waits: LeaseWaits;
  readonly failed: (error: QuorateError) => ResponseBody;
}

type Renew = Extract<LeaseRequest, { kind: "renew" }>;
type RenewAll = Extract<LeaseRequest, { kind: "renewAll" }>;
type AwaitSession = Extract<LeaseRequest, { kind: "awaitSession" }>;
type Read = Exclude<LeaseRequest, { kind: "renew" | "renewAll" | "awaitSession" | "awaitLease" }>;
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
    const { sessionExpirer, reads, failed } = this.#ports;
    if (!sessionExpirer.isLeader) {
      respond(failed(notLeader()));
      return;
    }
    let reason: QuorateError | undefined;
    const decide = sessionExpirer.keepAlive(session, (result) => {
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
    const { sessionExpirer, reads, failed } = this.#ports;
    if (!sessionExpirer.isLeader) {
      respond(failed(notLeader()));
      return;
    }
    const decide = sessionExpirer.keepAlives(sessions, versions);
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
    const { host, sessionExpirer, waits, failed } = this.#ports;
    if (!sessionExpirer.isLeader) {
      respond(failed(notLeader()));
      return undefined;
    }
    const onEnd = (reason: WaitEnd): void => {
      read(() => (reason === "leadershipLost" ? failed(notLeader()) : this.#sessionState(session, version)));
    };
    const known = host.store.sessions.get(session)?.version;
    if (known === version) return waits.forSession(session, timeoutMs, onEnd);
    onEnd("changed");
    return undefined;
  }

  #awaitLease({ name, changed }: AwaitLease, { timeoutMs, read }: RequestContext): Cancel | undefined {
    const { host, waits, failed } = this.#ports;
    const onEnd = (reason: WaitEnd): void => {
      if (reason === "leaderless") read(() => failed(leaderlessError()));
      else read(() => ({ kind: "lease", lease: getLease(host.store, name), revision: revision(host.store) }));
    };
    // A lagging node may have an older change than the client has seen. Wait for a newer one.
    if (getLease(host.store, name).changed <= changed) return waits.forLease(name, timeoutMs, onEnd);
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
      const [lease, past] = [getLease(store, body.name), grantHistoryOf(store, body.name)];
      return { kind: "leaseHistory", lease, past, revision: revision(store) };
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

export function notLeader(): QuorateError {
  return new QuorateError("NOT_LEADER", "This node is not the leader.", {
    retryable: true,
  });
}
