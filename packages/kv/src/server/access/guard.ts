import { type Cancel, type InFlightList, QuorateError } from "@quorate/base";
import {
  type AccessLevel,
  type AccessRule,
  type Principal,
  type Proposal,
  type RequestBody,
  type Requirement,
  requestSpecs,
  type User,
} from "@quorate/protocol";
import type { RaftNode } from "@quorate/raft";
import {
  type AccessState,
  aliasedSession,
  denial,
  heldDenial,
  isNarrowed,
  proposalDenial,
  type StoreState,
  userOf,
} from "../../machine/index.ts";
import type { Account } from "./accounts.ts";
import type { Actor, AuditLog } from "./audit.ts";

export interface GuardPorts {
  readonly node: Pick<RaftNode<unknown>, "status" | "hasCaughtUp">;
  readonly store: StoreState;
  readonly audit: AuditLog;
  /** Called synchronously after users or roles change, with their previous state. */
  readonly listeners: InFlightList<(before: AccessState) => void>;
}

/** Authorizes the requests of one authenticated caller, against the users and roles that this node has applied. */
export class Guard {
  readonly actor: Actor;
  /** The caller's identity, or undefined if the caller has full access. */
  readonly principal: Principal | undefined;
  /** The `owner` of the sessions that the caller opens. */
  readonly owner: number;
  readonly account: Account;
  readonly #ports: GuardPorts;

  constructor(ports: GuardPorts, actor: Actor, principal: Principal | undefined, account: Account) {
    this.account = account;
    this.#ports = ports;
    this.actor = actor;
    this.principal = principal;
    this.owner = (principal && userOf(ports.store.access, principal)?.id) ?? 0;
  }

  /** Returns what the caller lacks, or undefined if the caller meets the requirements. */
  lacks(required: AccessLevel | readonly Requirement[]): string | undefined {
    return this.#check((user) => denial(this.#ports.store, user, required));
  }

  /** Like `lacks`, but looks up the request's requirements in `requestSpecs`. */
  lacksFor(body: RequestBody): string | undefined {
    const { store } = this.#ports;
    return this.#check((user) => {
      const rule = requestSpecs[body.kind].access as AccessRule<RequestBody>;
      if (typeof rule === "string") return denial(store, user, rule);
      const required = rule(body);
      return denial(store, user, required) ?? this.#sessionDenial(user, required);
    });
  }

  /** Like `lacks`, but looks up the command's requirements in `commandSpecs`. */
  lacksToPropose(proposal: Proposal): string | undefined {
    return this.#check((user) => proposalDenial(this.#ports.store, user, proposal));
  }

  /** Records a denial in the audit log, and returns the error to send to the caller. */
  deny(action: string, lacking: string): QuorateError {
    const message = `The user "${this.actor.user}" does not have ${lacking}.`;
    this.#ports.audit.denied(this.actor, action, message);
    return new QuorateError("PERMISSION_DENIED", message);
  }

  /** See `AuditLog.recorderFor`. */
  recorderFor(body: RequestBody): ReturnType<AuditLog["recorderFor"]> {
    return this.#ports.audit.recorderFor(this.actor, body, this.#isAdmin, this.#isForeignAlias);
  }

  /**
   * Calls `listener` each time the caller loses its credential or a permission. The listener runs before the next entry
   * is applied.
   */
  onRevoked(listener: () => void): Cancel {
    const { principal } = this;
    const { listeners, store } = this.#ports;
    if (principal === undefined) return () => {};
    return listeners.add((before) => {
      if (isNarrowed(before, store.access, principal)) listener();
    });
  }

  readonly #isAdmin = (): boolean => this.lacks("admin") === undefined;

  readonly #isForeignAlias = (alias: bigint): boolean =>
    (aliasedSession(this.#ports.store, alias)?.owner ?? this.owner) !== this.owner;

  #check(denialOf: (user: User) => string | undefined): string | undefined {
    if (this.principal === undefined) return undefined;
    const user = userOf(this.#ports.store.access, this.principal);
    return user === undefined ? "a valid credential" : denialOf(user);
  }

  #sessionDenial(user: User, required: readonly Requirement[]): string | undefined {
    const { store, node } = this.#ports;
    let newestMissing = 0;
    for (const requirement of required) {
      if (!("session" in requirement)) continue;
      const session = store.sessions.get(requirement.session);
      if (session === undefined) newestMissing = Math.max(newestMissing, requirement.session);
      else if (requirement.kind === "renew") {
        const lacking = heldDenial(user, session, "renew");
        if (lacking !== undefined) return lacking;
      }
    }
    // Deny access to a future session id, because another user may open that session before the request is answered.
    const isFuture = newestMissing > 0 && newestMissing > node.status().appliedIndex;
    return isFuture ? `access to session ${newestMissing}` : undefined;
  }
}

/** Returns an error that makes the client retry. The retry is checked against the new permissions. */
export function permissionsChanged(): QuorateError {
  return new QuorateError("UNAVAILABLE", "The permissions of this client have changed. Try again.", {
    retryable: true,
  });
}
