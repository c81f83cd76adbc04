/** Writes administrative actions and denials to the node's log, as records with an `audit` field. */
import {
  commandSpecs,
  decodeProposal,
  peekCommandKind,
  type RequestBody,
  type ResponseBody,
  requestRules,
  textOfByteString,
} from "@quorate/protocol";
import type { Caller, Cancel, Clock, Logger } from "@quorate/raft";

/** Who sent a request. Never contains a secret. */
export interface Actor {
  readonly via: string;
  readonly user?: string;
  readonly id?: number;
  readonly node?: string;
  readonly address?: string | undefined;
}

const windowMs = 10_000;
/**
 * The maximum number of denials that are logged for each user in a window of `windowMs`. All unauthenticated callers
 * count as one user, so they cannot use up the total limit.
 */
const maxDenialsPerUser = 20;
/** The maximum number of denials that are logged for all users together in a window of `windowMs`. */
const maxDenials = 500;
/** Reasons are truncated, because they can quote request headers. */
const maxReasonLength = 500;
/**
 * Administrative requests that are not logged. `listAccess` changes nothing, and `snapshotPart` only continues a
 * download whose start was logged.
 */
const unaudited: ReadonlySet<string> = new Set(["listAccess", "snapshotPart"]);

export class AuditLog {
  /** The number of denials since the node started, including those that were not logged. */
  denials = 0;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #deniedByUser: Map<string, number> = new Map();
  #logged = 0;
  #omitted = 0;
  #cancelWindow: Cancel | undefined;

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.#logger = logger;
  }

  denied(actor: Actor, action: string, reason: string): void {
    const { user = "" } = actor;
    const count = (this.#deniedByUser.get(user) ?? 0) + 1;
    this.denials += 1;
    this.#cancelWindow ??= this.#clock.after(windowMs, () => this.flush());
    if (count > maxDenialsPerUser || this.#logged >= maxDenials) {
      this.#omitted += 1;
      return;
    }
    this.#deniedByUser.set(user, count);
    this.#logged += 1;
    this.#logger.warn({ audit: "denied", actor, action }, reason);
  }

  /** Records a failed authentication. */
  refused(caller: Caller, reason: string): void {
    const user = caller.kind === "certificate" ? { user: caller.name.slice(0, 64) } : {};
    this.denied(
      { via: caller.kind, ...user, address: caller.address },
      "authenticate",
      reason.slice(0, maxReasonLength),
    );
  }

  /**
   * If the request is an administrative action, returns a function that records the response. Revoking an etcd lease is
   * such an action if `isForeignAlias` reports that the lease belongs to someone else.
   */
  recorderFor(
    actor: Actor,
    body: RequestBody,
    isForeignAlias: (alias: bigint) => boolean,
  ): ((response: ResponseBody) => void) | undefined {
    const action = adminActionOf(body, isForeignAlias);
    if (action === undefined) return undefined;
    return (response) => {
      const failure = response.kind === "failed" ? response.failure : undefined;
      // Log nothing, because the request had no effect. The client sends it again, usually to another node.
      if (failure?.retryable && failure.outcome === "none") return;
      const result = failure?.code ?? (response.kind === "executed" ? response.result.kind : response.kind);
      const details: unknown = JSON.parse(JSON.stringify(action, loggedValue));
      this.record(actor, action.kind, details, result);
    };
  }

  record(actor: Actor, action: string, details: unknown, result: string): void {
    this.#logger.info(
      { audit: "action", actor, action, details, result },
      "Handled an administrative request.",
    );
  }

  /** Ends the current window. */
  flush(): void {
    if (this.#omitted > 0)
      this.#logger.warn({ audit: "omitted", count: this.#omitted }, "Too many denials to log each one.");
    this.#cancelWindow?.();
    this.#cancelWindow = undefined;
    this.#deniedByUser.clear();
    this.#logged = 0;
    this.#omitted = 0;
  }
}

function adminActionOf(
  body: RequestBody,
  isForeignAlias: (alias: bigint) => boolean,
): { readonly kind: string } | undefined {
  if (body.kind !== "execute") {
    const rule = requestRules[body.kind];
    return (rule === "admin" || rule === "peer") && !unaudited.has(body.kind) ? body : undefined;
  }
  const kind = peekCommandKind(body.proposal);
  if (kind === undefined || unaudited.has(kind)) return undefined;
  if (commandSpecs[kind].access !== "admin" && kind !== "closeSession" && kind !== "closeAliasedSession")
    return undefined;
  const decoded = decodeProposal(body.proposal);
  if (decoded.kind === "malformed") return undefined;
  const { origin, command } = decoded.proposal;
  if (command.kind === "closeAliasedSession") return isForeignAlias(command.alias) ? command : undefined;
  const closesItself =
    command.kind === "closeSession" && origin.kind === "session" && origin.session === command.session;
  return closesItself ? undefined : command;
}

function loggedValue(field: string, value: unknown): unknown {
  if (field === "hash" || field === "hashes" || value instanceof Uint8Array) return undefined;
  // etcd's tools print lease ids in hexadecimal.
  if (typeof value === "bigint") return value.toString(16);
  return typeof value === "string" && (field === "name" || field === "prefix")
    ? textOfByteString(value)
    : value;
}
