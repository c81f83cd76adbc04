/** Writes administrative actions and denials to the node's log, as records with an `audit` field. */

import { type Caller, type Clock, isBytes, type Logger, Timer } from "@quorate/base";
import {
  type Command,
  commandSpecs,
  decodeProposal,
  peekCommandKind,
  type RequestBody,
  type ResponseBody,
  requestSpecs,
  textOfByteString,
} from "@quorate/protocol";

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
 * The maximum number of rate-limited records that are logged for each source in a window of `windowMs`. The denials of
 * a user are one source, and all unauthenticated callers count as one user.
 */
const maxRecordsPerSource = 20;
/** After this many rate-limited records in a window, only the first record of each source is logged. */
const maxRecords = 500;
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
  readonly #logger: Logger;
  readonly #countBySource: Map<string, number> = new Map();
  #logged = 0;
  #omitted = 0;
  readonly #window: Timer;

  constructor(clock: Clock, logger: Logger) {
    this.#logger = logger;
    this.#window = new Timer(clock);
  }

  denied(actor: Actor, action: string, reason: string): void {
    this.denials += 1;
    if (this.#admits(actor.user ?? "")) this.#logger.warn({ audit: "denied", actor, action }, reason);
  }

  #admits(source: string): boolean {
    const count = this.#countBySource.get(source) ?? 0;
    this.#window.setOnce(windowMs, () => this.flush());
    if (count >= maxRecordsPerSource || (count > 0 && this.#logged >= maxRecords)) {
      this.#omitted += 1;
      return false;
    }
    this.#countBySource.set(source, count + 1);
    this.#logged += 1;
    return true;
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

  /** Notes a credential that this node cannot check yet. That is not a denial, so the record has no `audit` field. */
  postponed({ kind, address }: Caller, reason: string): void {
    this.#logger.debug({ via: kind, address }, reason);
  }

  /**
   * If the request is an administrative action, returns a function that records the response. Revoking an etcd lease is
   * such an action if `isForeignAlias` reports that the lease belongs to someone else. The record is rate-limited
   * unless the caller is an administrator and the action may have changed something.
   */
  recorderFor(
    actor: Actor,
    body: RequestBody,
    isAdmin: () => boolean,
    isForeignAlias: (alias: bigint) => boolean,
  ): ((response: ResponseBody) => void) | undefined {
    const action = adminActionOf(body, isForeignAlias);
    // A witness logs its own reports.
    if (action === undefined || (action.kind === "endDeadSessions" && actor.user === undefined)) {
      return undefined;
    }
    // Decide now, because the action may take the role from its own caller.
    const isPrivileged = isAdmin();
    return (response) => {
      const failure = response.kind === "failed" ? response.failure : undefined;
      // Log nothing, because the request had no effect. The client sends it again, usually to another node.
      if (failure?.retryable && failure.outcome === "none") return;
      // A stopping node repeats this request until the cluster can do without its vote.
      if (failure?.outcome === "none" && actor.user === undefined && isHandOver(action)) return;
      // `denied` has logged this request.
      if (failure?.code === "PERMISSION_DENIED") return;
      const result = failure?.code ?? (response.kind === "executed" ? response.result.kind : response.kind);
      // Each result is a separate source, so that a user cannot hide a backup behind a flood of other requests.
      const isLimited = !isPrivileged || changedNothing(action, response);
      if (isLimited && !this.#admits(`${actor.user ?? ""} ${action.kind} ${result}`)) return;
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
    if (this.#omitted > 0) {
      this.#logger.warn({ audit: "omitted", count: this.#omitted }, "Too many requests to log each one.");
    }
    this.#window.clear();
    this.#countBySource.clear();
    this.#logged = 0;
    this.#omitted = 0;
  }
}

function adminActionOf(
  body: RequestBody,
  isForeignAlias: (alias: bigint) => boolean,
): RequestBody | Command | undefined {
  if (body.kind !== "execute") {
    const rule = requestSpecs[body.kind].access;
    const isAudited = rule === "backup" || rule === "admin" || rule === "peer";
    return isAudited && !unaudited.has(body.kind) ? body : undefined;
  }
  const kind = peekCommandKind(body.proposal);
  if (kind === undefined || unaudited.has(kind)) return undefined;
  if (commandSpecs[kind].access !== "admin" && kind !== "closeSession" && kind !== "closeAliasedSession") {
    return undefined;
  }
  const decoded = decodeProposal(body.proposal);
  if (decoded.kind === "malformed") return undefined;
  const { origin, command } = decoded.proposal;
  if (command.kind === "closeAliasedSession") return isForeignAlias(command.alias) ? command : undefined;
  const closesItself =
    command.kind === "closeSession" && origin.kind === "session" && origin.session === command.session;
  return closesItself ? undefined : command;
}

function isHandOver(action: RequestBody | Command): boolean {
  return action.kind === "changeMembers" && action.changes.every(({ kind }) => kind === "handOver");
}

function changedNothing(action: RequestBody | Command, response: ResponseBody): boolean {
  if (response.kind === "failed") return response.failure.outcome === "none";
  if (response.kind !== "executed") return response.kind === "snapshotTaken";
  const { result } = response;
  if (result.kind === "sessionClosed") return !result.existed;
  if (result.kind === "gracePeriod") return result.forMs === 0;
  if (action.kind === "setLimits" && Object.keys(action.limits).length === 0) return true;
  return !["accessChanged", "done", "leaseDone", "limitsSet"].includes(result.kind);
}

function loggedValue(field: string, value: unknown): unknown {
  if (field === "hash" || field === "hashes" || isBytes(value)) return undefined;
  // etcd's tools print lease ids in hexadecimal.
  if (typeof value === "bigint") return value.toString(16);
  return typeof value === "string" && (field === "name" || field === "prefix")
    ? textOfByteString(value)
    : value;
}
