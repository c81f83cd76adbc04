/**
 * The codes of warnings and problems (docs/reference/errors.md), and of refusals and close reasons
 * (docs/internals/wire.md). Decide on the code and never on the message, because any release may reword a message. A
 * node of a newer release may send a code that is not listed here. Such a code is passed on unchanged.
 */

export const warningCodes = [
  // Raft
  "JOINING",
  "BOOTSTRAP_REJECTED",
  "NOT_MEMBER",
  "REMOVED",
  "RECOVERING",
  "ROLLED_BACK",
  "QUORUM_LOST",
  "NO_LEADER",
  "OTHER_CLUSTER",
  "REFUSED_BY_PEER",
  "PEER_OUTDATED",
  "LINK_BROKEN",
  "ELECTION_TIMEOUT_SHORT",
  "ELECTIONS_REPEATING",
  "DISK_STALLED",
  "NOT_CURRENT",
  "WRITES_STALLED",
  "WRITES_REFUSED",
  // The store and its host
  "DISK_LOW",
  "QUOTA_LOW",
  "MEMORY_LOW",
  "LIMIT_NEAR",
  "HISTORY_SHORT",
  "WITNESS_FULL",
  "GRACE_PERIOD",
  "PEERS_INCOMPLETE",
  "MEMBER_EVICTED",
  "QUORUM_AT_RISK",
  "STATE_DIVERGED",
  "REVISION_LOW",
  "LEASE_FLAPPING",
  "EVENT_LOOP_DELAYED",
  "THREAD_POOL_DELAYED",
  "TOO_MANY_ARCHIVES",
  "CERTIFICATE_EXPIRING",
  "CREDENTIALS_INVALID",
  "CLOCK_JUMPED",
  // The application's state machines
  "MACHINE_MISSING",
  "MACHINE_HALTED",
  "MACHINE_DIVERGED",
  "MACHINE_UPGRADE_PENDING",
  "MACHINE_SAVE_FAILED",
  "MACHINE_SLOW",
  "MACHINE_QUERIES_LIMITED",
  "MACHINE_STATE_CHANGED",
  "MACHINE_ASYNC_FAILED",
  // The client
  "NODE_UNREACHABLE",
  "SESSION_LOST",
  "LEASE_IN_JEOPARDY",
  "WORK_OVERDUE",
  "ATTEMPT_FAILED",
  "JOB_BLOCKED",
] as const;

export const problemCodes = [
  "NO_QUORUM",
  "NODE_NOT_READY",
  "MACHINE_DIVERGED",
  "SESSION_UNCONFIRMED",
  "WATCH_STALLED",
  "RECIPE_BLOCKED",
  "CLOSED",
] as const;

export const refusalCodes = [
  "STARTING",
  "CLOSING",
  "BUSY",
  "UNAUTHENTICATED",
  "SECRET",
  "CHALLENGE",
  "NOT_PEER",
  "HOST",
  "ORIGIN",
  "VERSION",
  "HELLO",
  "ROLE",
  "RELAY",
  "WRONG_NODE",
  "GREETED",
  "SELF",
  "SAME_ID",
  "OUTDATED",
  "OTHER_CLUSTER",
  "NOT_MEMBER",
  "OTHER_INCARNATION",
  "ROLLED_BACK",
] as const;

export const closeCodes = [
  "CLOSING",
  "UNUSED",
  "REPLACED",
  "REFUSED",
  "REVOKED",
  "PROTOCOL_ERROR",
  "OVERLOADED",
  "TIMED_OUT",
  "FAILED",
  "BROKEN",
  "BROKEN_BEFORE_RELAY",
  "UNSPECIFIED",
] as const;

export type WarningCode = (typeof warningCodes)[number];
export type ProblemCode = (typeof problemCodes)[number];
export type RefusalCode = (typeof refusalCodes)[number];
export type CloseCode = (typeof closeCodes)[number];

/** A warning or a problem. Like an error, it converts to a string: `CODE: message`. */
export interface Notice<Code extends string = WarningCode> {
  /** Has the same meaning in every release. A newer node may report a code that this release does not list. */
  readonly code: Code;
  /** The details and the remedy, for people. The wording may change in any release. */
  readonly message: string;
}

export function notice<Code extends WarningCode | ProblemCode>(code: Code, message: string): Notice<Code> {
  return Object.defineProperty({ code, message }, "toString", { value: () => `${code}: ${message}` });
}

/** Returns a warning for each message that is defined. */
export function notices(code: WarningCode, ...messages: readonly (string | undefined)[]): Notice[] {
  return messages.filter((message) => message !== undefined).map((message) => notice(code, message));
}
