/**
 * Encodes responses as positional arrays: `[id, kind, ...fields]`.
 *
 * The decoder validates every field. The encoder truncates long messages and status lists, because the decoder rejects
 * the whole frame if one field is too long.
 */

import { unreachable } from "@quorate/base/pure";
import {
  maxCodeChars,
  maxEndpointChars,
  maxIdChars,
  maxLeaseCapacity,
  maxListLimit,
  maxMessageChars,
  maxPastGrantsPerName,
  maxRenewalsPerRequest,
  maxReportedMembers,
  maxWarnings,
} from "../limits.ts";
import {
  membershipFromWire,
  membershipToWire,
  snapshotResponseFields,
  snapshotResponseFromWire,
} from "./admin.ts";
import {
  copyOf,
  decodeArray,
  enumAt,
  integersFrom,
  isBoolean,
  isInteger,
  isText,
  isTuple,
  optionalPairFromWire,
  optionalPairToWire,
  pairFromWire,
  pairToWire,
} from "./fields.ts";
import {
  candidateFromWire,
  candidateToWire,
  leaseSetFromWire,
  leaseSetToWire,
  pastGrantFromWire,
  pastGrantToWire,
  reportFromWire,
  reportToWire,
  sessionReportFromWire,
  sessionReportToWire,
} from "./lease.ts";
import type { Failure, ReportedMember, ReportedStatus, Response, ResponseBody } from "./messages.ts";
import { resultFromWire, resultToWire } from "./results.ts";
import { watchResponseFields, watchResponseFromWire } from "./watch.ts";

/** Each item is sent as its index in this list, so add new items only at the end. */
const bodyKinds = [
  "executed",
  "got",
  "listed",
  "keptAlive",
  "status",
  "failed",
  "transferred",
  "members",
  "sessionState",
  "lease",
  "leases",
  "compacted",
  "watching",
  "changed",
  "watchProgress",
  "overflowed",
  "snapshotTaken",
  "snapshotPart",
  "leaseHistory",
  "renewedAll",
  "sessions",
  "candidates",
  "access",
  "leaseChanges",
  "sessionTime",
] as const;
const outcomes: readonly Failure["outcome"][] = ["none", "unknown"];
const lifecycles: readonly ReportedStatus["lifecycle"][] = [
  "uninitialized",
  "metadataLost",
  "initialized",
  "closed",
  "client",
];
const roles: readonly ReportedStatus["role"][] = ["follower", "preCandidate", "candidate", "leader"];

/** Encodes one frame. */
export function responsesToWire(responses: readonly Response[]): unknown[] {
  return responses.map(responseToWire);
}

/** Returns undefined if any response is malformed. */
export function responsesFromWire(value: unknown): Response[] | undefined {
  return decodeArray(value, Number.MAX_SAFE_INTEGER, responseFromWire);
}

export function responseToWire(response: Response): unknown[] {
  const { id, body } = response;
  const kind = bodyKinds.indexOf(body.kind);
  switch (body.kind) {
    case "executed":
      return [id, kind, resultToWire(body.result)];
    case "got":
      return [id, kind, optionalPairToWire(body.pair), body.revision];
    case "listed":
      return listedToWire(id, kind, body);
    case "access":
      return [id, kind, body.listing];
    case "sessionTime":
      return [id, kind, body.remainingMs];
    case "keptAlive":
      return [id, kind, body.alive];
    case "status":
      return [id, kind, statusToWire(body.status)];
    case "failed":
      return [id, kind, failureToWire(body.failure)];
    case "transferred":
      return [id, kind, body.leader, body.term];
    case "members":
      return [id, kind, membershipToWire(body.membership)];
    case "snapshotTaken":
    case "snapshotPart":
      return [id, kind, ...snapshotResponseFields(body)];
    case "sessionState":
      return [id, kind, body.alive, leaseSetToWire(body.set)];
    case "renewedAll":
      return [id, kind, body.excluded];
    case "lease":
      return [id, kind, reportToWire(body.lease), body.revision];
    case "leaseHistory":
      return [
        id,
        kind,
        reportToWire(body.lease),
        body.past.map(pastGrantToWire),
        body.revision,
        body.current.map(candidateToWire),
      ];
    case "leaseChanges":
      return [id, kind, body.leases.map(reportToWire), body.complete, body.changed];
    case "leases":
      return [id, kind, body.leases.map(reportToWire), body.more, body.revision];
    case "candidates":
      return [id, kind, body.candidates.map(candidateToWire), body.more, body.revision];
    case "sessions":
      return [id, kind, body.sessions.map(sessionReportToWire), body.more, body.revision];
    default:
      return [id, kind, ...watchResponseFields(body)];
  }
}

/** Copies values, so that a retained value does not keep the frame's buffer alive. */
export function responseFromWire(value: unknown): Response | undefined {
  if (!Array.isArray(value)) return undefined;
  const fields: readonly unknown[] = value;
  const [id, kind] = fields;
  if (!isInteger(id, 0)) return undefined;
  const body = bodyFromWire(enumAt(bodyKinds, kind), fields);
  return body === undefined ? undefined : { id, body };
}

function bodyFromWire(
  kind: ResponseBody["kind"] | undefined,
  fields: readonly unknown[],
): ResponseBody | undefined {
  switch (kind) {
    case undefined:
      return undefined;
    case "executed": {
      const result = isTuple(fields, 3) ? resultFromWire(fields[2]) : undefined;
      return result === undefined ? undefined : { kind, result };
    }
    case "got":
      return isTuple(fields, 4) ? gotFromWire(fields[2], fields[3]) : undefined;
    case "listed":
      return listedFromWire(fields);
    case "access":
      return isTuple(fields, 3) && fields[2] instanceof Uint8Array
        ? { kind, listing: copyOf(fields[2]) }
        : undefined;
    case "sessionTime":
      return sessionTimeFromWire(fields);
    case "keptAlive": {
      const alive = fields[2];
      return isTuple(fields, 3) && isBoolean(alive) ? { kind, alive } : undefined;
    }
    case "status": {
      const status = isTuple(fields, 3) ? statusFromWire(fields[2]) : undefined;
      return status === undefined ? undefined : { kind, status };
    }
    case "failed": {
      const failure = isTuple(fields, 3) ? failureFromWire(fields[2]) : undefined;
      return failure === undefined ? undefined : { kind, failure };
    }
    case "transferred": {
      const [, , leader, term] = fields;
      if (!isTuple(fields, 4) || !isText(leader, maxIdChars) || !isInteger(term, 0)) return undefined;
      return { kind, leader, term };
    }
    case "members": {
      const membership = isTuple(fields, 3) ? membershipFromWire(fields[2]) : undefined;
      return membership === undefined ? undefined : { kind, membership };
    }
    case "sessionState":
    case "renewedAll":
    case "lease":
    case "leaseHistory":
    case "leaseChanges":
    case "leases":
    case "sessions":
    case "candidates":
      return leaseResponseFromWire(kind, fields);
    case "snapshotTaken":
    case "snapshotPart":
      return snapshotResponseFromWire(kind, fields);
    default:
      return watchResponseFromWire(kind, fields);
  }
}

function leaseResponseFromWire(
  kind:
    | "sessionState"
    | "renewedAll"
    | "lease"
    | "leaseHistory"
    | "leaseChanges"
    | "leases"
    | "sessions"
    | "candidates",
  fields: readonly unknown[],
): ResponseBody | undefined {
  const [, , first, second, third] = fields;
  switch (kind) {
    case "sessionState": {
      const set = second === null ? undefined : leaseSetFromWire(second);
      if (!isTuple(fields, 4) || !isBoolean(first) || (set === undefined && second !== null))
        return undefined;
      return { kind, alive: first, set };
    }
    case "renewedAll": {
      const excluded = integersFrom(first, 1, maxRenewalsPerRequest);
      return isTuple(fields, 3) && excluded !== undefined ? { kind, excluded } : undefined;
    }
    case "lease": {
      const lease = reportFromWire(first);
      if (!isTuple(fields, 4) || lease === undefined || !isInteger(second, 0)) return undefined;
      return { kind, lease, revision: second };
    }
    case "leaseHistory": {
      const lease = reportFromWire(first);
      const past = decodeArray(second, maxPastGrantsPerName, pastGrantFromWire);
      const current = decodeArray(fields[5], maxLeaseCapacity, candidateFromWire);
      if (!isTuple(fields, 6) || lease === undefined || past === undefined || !isInteger(third, 0))
        return undefined;
      return current && { kind, lease, past, current, revision: third };
    }
    case "leaseChanges":
    case "leases": {
      const leases = decodeArray(first, maxListLimit, reportFromWire);
      if (!isTuple(fields, 5) || leases === undefined || !isBoolean(second) || !isInteger(third, 0))
        return undefined;
      return kind === "leases"
        ? { kind, leases, more: second, revision: third }
        : { kind, leases, complete: second, changed: third };
    }
    case "candidates": {
      const candidates = decodeArray(first, maxListLimit, candidateFromWire);
      if (!isTuple(fields, 5) || candidates === undefined || !isBoolean(second) || !isInteger(third, 0))
        return undefined;
      return { kind, candidates, more: second, revision: third };
    }
    case "sessions": {
      const sessions = decodeArray(first, maxListLimit, sessionReportFromWire);
      if (!isTuple(fields, 5) || sessions === undefined || !isBoolean(second) || !isInteger(third, 0))
        return undefined;
      return { kind, sessions, more: second, revision: third };
    }
    default:
      return unreachable(kind);
  }
}

function sessionTimeFromWire(fields: readonly unknown[]): ResponseBody | undefined {
  const remainingMs = fields[2];
  return isTuple(fields, 3) && isInteger(remainingMs, -1) ? { kind: "sessionTime", remainingMs } : undefined;
}

function gotFromWire(item: unknown, revision: unknown): ResponseBody | undefined {
  const pair = optionalPairFromWire(item);
  if (pair === "wrong" || !isInteger(revision, 0)) return undefined;
  return { kind: "got", pair, revision };
}

type Listed = Extract<ResponseBody, { readonly kind: "listed" }>;

/** Includes the count only if it was requested. */
function listedToWire(id: number, kind: number, body: Listed): unknown[] {
  const fields = [id, kind, body.pairs.map(pairToWire), body.more, body.revision];
  return body.count === undefined ? fields : [...fields, body.count];
}

function listedFromWire(fields: readonly unknown[]): Listed | undefined {
  const [, , items, more, revision, count] = fields;
  if (!isTuple(fields, 5) && !(isTuple(fields, 6) && isInteger(count, 0))) return undefined;
  const pairs = decodeArray(items, maxListLimit, pairFromWire);
  if (pairs === undefined || !isBoolean(more) || !isInteger(revision, 0)) return undefined;
  return { kind: "listed", pairs, more, revision, ...(isInteger(count, 0) ? { count } : {}) };
}

function failureToWire(failure: Failure): unknown[] {
  return [
    failure.code.slice(0, maxCodeChars),
    failure.message.slice(0, maxMessageChars),
    failure.retryable,
    outcomes.indexOf(failure.outcome),
    failure.leaderEndpoint.slice(0, maxEndpointChars),
  ];
}

function failureFromWire(value: unknown): Failure | undefined {
  if (!isTuple(value, 5)) return undefined;
  const [code, message, retryable, , leaderEndpoint] = value;
  const outcome = enumAt(outcomes, value[3]);
  if (!isText(code, maxCodeChars) || !isText(message, maxMessageChars)) return undefined;
  if (!isBoolean(retryable) || outcome === undefined || !isText(leaderEndpoint, maxEndpointChars))
    return undefined;
  return { code, message, retryable, outcome, leaderEndpoint };
}

function statusToWire(status: ReportedStatus): unknown[] {
  return [
    status.id,
    status.pid,
    lifecycles.indexOf(status.lifecycle),
    status.clusterId,
    roles.indexOf(status.role),
    status.term,
    status.leader,
    status.commitIndex,
    status.appliedIndex,
    status.lastIndex,
    status.revision,
    status.recovering,
    status.members.slice(0, maxReportedMembers).map((member) => [member.id, member.endpoint]),
    status.warnings.slice(0, maxWarnings).map((warning) => warning.slice(0, maxMessageChars)),
    status.notReadyReason.slice(0, maxMessageChars),
  ];
}

function statusFromWire(value: unknown): ReportedStatus | undefined {
  if (!isTuple(value, 15)) return undefined;
  const [id, pid, , clusterId, , term, leader, commitIndex, appliedIndex, lastIndex, revision, recovering] =
    value;
  const lifecycle = enumAt(lifecycles, value[2]);
  const role = enumAt(roles, value[4]);
  const members = decodeArray(value[12], maxReportedMembers, memberFromWire);
  const warnings = decodeArray(value[13], maxWarnings, warningFromWire);
  if (!isText(id, maxIdChars) || !isText(clusterId, maxIdChars) || !isText(leader, maxIdChars))
    return undefined;
  if (!isInteger(pid, 0) || !isInteger(term, 0) || !isInteger(revision, 0)) return undefined;
  if (!isInteger(commitIndex, 0) || !isInteger(appliedIndex, 0) || !isInteger(lastIndex, 0)) return undefined;
  if (lifecycle === undefined || role === undefined || !isBoolean(recovering)) return undefined;
  const notReadyReason = warningFromWire(value[14]);
  if (members === undefined || warnings === undefined || notReadyReason === undefined) return undefined;
  const counters = { term, commitIndex, appliedIndex, lastIndex, revision };
  const problems = { recovering, notReadyReason, warnings };
  return { id, pid, lifecycle, clusterId, role, leader, ...counters, members, ...problems };
}

function memberFromWire(value: unknown): ReportedMember | undefined {
  if (!isTuple(value, 2)) return undefined;
  const [id, endpoint] = value;
  return isText(id, maxIdChars) && isText(endpoint, maxEndpointChars) ? { id, endpoint } : undefined;
}

function warningFromWire(value: unknown): string | undefined {
  return isText(value, maxMessageChars) ? value : undefined;
}

/** The fields of a `QuorateError`. They are declared here because this package cannot import that class. */
export interface FailureInfo {
  readonly code: string;
  readonly message: string;
  readonly retryable: boolean;
  readonly outcome: "none" | "unknown";
}

/** Converts an error to its wire form. `leaderEndpoint` is the redirect target, or "" if unknown. */
export function failure(info: FailureInfo, leaderEndpoint: string = ""): Failure {
  return {
    code: info.code.slice(0, maxCodeChars),
    message: info.message.slice(0, maxMessageChars),
    retryable: info.retryable,
    outcome: info.outcome,
    leaderEndpoint: leaderEndpoint.length > maxEndpointChars ? "" : leaderEndpoint,
  };
}
