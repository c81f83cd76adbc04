/** Maps credentials to users, and notifies each caller's `Guard` when users or roles change. */
import { timingSafeEqual } from "node:crypto";
import { type Caller, InFlightList, type Refusal, showTime } from "@quorate/base";
import { bytesOf, type Principal, parseToken } from "@quorate/protocol";
import { hashSecret } from "@quorate/transport/links";
import { type AccessState, userOf } from "../../machine/index.ts";
import type { Accounts } from "./accounts.ts";
import type { AuditLog } from "./audit.ts";
import { Guard, type GuardPorts } from "./guard.ts";

export class AccessControl {
  readonly audit: AuditLog;
  readonly accounts: Accounts;
  readonly #ports: GuardPorts;

  constructor(ports: Pick<GuardPorts, "node" | "store" | "audit">, accounts: Accounts) {
    this.accounts = accounts;
    this.audit = ports.audit;
    this.#ports = { ...ports, listeners: new InFlightList() };
  }

  /**
   * Returns a guard if the caller's credential is valid. Otherwise returns a refusal. The refusal's code is `STARTING`
   * if this node might not yet have applied the entry that created the credential, and `UNAUTHENTICATED` in all other
   * cases.
   */
  authenticate(caller: Caller): Guard | Refusal {
    if (caller.kind === "token") return this.#byToken(caller, caller.token);
    if (caller.kind === "certificate") return this.#byCertificate(caller, caller.name, caller.issuedMs);
    if (caller.kind === "anonymous") {
      return this.#refuse(caller, caller.reason ?? "This node requires a credential.");
    }
    const { kind, ...node } = caller;
    return new Guard(this.#ports, { via: kind, ...node }, undefined, this.accounts.node);
  }

  /** See `MachineObserver.accessChanged`. */
  changed(before: AccessState): void {
    this.accounts.usersChanged();
    for (const listener of [...this.#ports.listeners]) listener(before);
  }

  #byToken(caller: Caller, token: string): Guard | Refusal {
    const parsed = parseToken(token);
    if (parsed === undefined) return this.#refuse(caller, "The token is malformed.");
    const { principal, secret } = parsed;
    const given = bytesOf(hashSecret(secret));
    const stored = this.#ports.store.access.users
      .get(principal.user)
      ?.tokens.find(({ id }) => id === principal.id);
    return this.#byPrincipal(
      caller,
      principal,
      stored !== undefined && timingSafeEqual(bytesOf(stored.hash), given),
    );
  }

  #byCertificate(caller: Caller, name: string, issuedMs: number): Guard | Refusal {
    const user = this.#ports.store.access.users.get(name);
    if (user?.revokedUntilMs !== undefined && issuedMs <= user.revokedUntilMs) {
      const reason =
        `The certificate for the user "${name}" dates from ${showTime(issuedMs)}, so it may belong to a user who ` +
        `was removed at ${showTime(user.revokedUntilMs)}. Issue a new one, for example with "quorate cert client".`;
      return this.#refuse(caller, reason);
    }
    if (user !== undefined) {
      return this.#byPrincipal(caller, { user: name, via: "certificate", id: user.id }, true);
    }
    if (this.#isBehind) return this.#postpone(caller);
    const reason = `The certificate names the user ${JSON.stringify(name.slice(0, 64))}, who does not exist.`;
    return this.#refuse(caller, reason);
  }

  #byPrincipal(caller: Caller, principal: Principal, isProven: boolean): Guard | Refusal {
    const { store, node } = this.#ports;
    const found = isProven ? userOf(store.access, principal) : undefined;
    if (found !== undefined) {
      return new Guard(
        this.#ports,
        { address: caller.address, ...principal },
        principal,
        this.accounts.of(found),
      );
    }
    const { role, appliedIndex, lastIndex } = node.status();
    const { via, user, id } = principal;
    // A credential's id is the index of the log entry that created it. A leader's log contains every issued credential,
    // so the leader treats an id above its last index as invalid.
    const mayBeNew = id > appliedIndex && (role !== "leader" || id <= lastIndex);
    if (!mayBeNew) {
      return this.#refuse(caller, `The ${via} for the user "${user}" is invalid or was revoked.`);
    }
    if (id <= lastIndex || this.#isBehind) return this.#postpone(caller);
    return this.#refuse(caller, unknownReason(caller), "STARTING");
  }

  /** A plain client is ready, but never catches up. */
  get #isBehind(): boolean {
    const { node } = this.#ports;
    return !node.hasCaughtUp || node.status().notReadyReason !== undefined;
  }

  /** A node that is behind records no denial, because it refuses valid credentials after every restart. */
  #postpone(caller: Caller): Refusal {
    const reason = unknownReason(caller);
    this.audit.postponed(caller, reason);
    return { kind: "refuse", code: "STARTING", reason };
  }

  #refuse(caller: Caller, reason: string, code: Refusal["code"] = "UNAUTHENTICATED"): Refusal {
    this.audit.refused(caller, reason);
    return { kind: "refuse", code, reason };
  }
}

function unknownReason({ kind }: Caller): string {
  return `This node does not know the ${kind}. Either the ${kind} is invalid, or this node is behind.`;
}
