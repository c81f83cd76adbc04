/**
 * The responses of the client protocol. A frame is an array of responses, and a response is one flat array:
 * `[id, kind, ...fields]`.
 *
 * The decoder validates every field, and copies values, so that a retained value does not keep the frame's buffer
 * alive. It skips the fields that a later release has added.
 */

import {
  boolean,
  byteArray,
  type Field,
  flag,
  fromFrame,
  integer,
  listOf,
  nonNegative,
  oneOf,
  optional,
  orUndefined,
  positive,
  since,
  struct,
  toValues,
  type UnionOf,
  union,
  type ValueOf,
} from "@quorate/base/pure";
import { listingField } from "../commands/access.ts";
import { maxBatchCommands } from "../commands/batch.ts";
import { pairsField, resultField } from "../commands/results.ts";
import {
  maxCodeChars,
  maxEndpointChars,
  maxLeaseCapacity,
  maxListLimit,
  maxMessageChars,
  maxPastGrantsPerName,
  maxRenewalsPerRequest,
  maxReportedMembers,
  maxSnapshotPartBytes,
} from "../limits.ts";
import { pairField, truncatedText } from "../types.ts";
import { idField, membershipReport, reportedStatus, snapshotHandle } from "./admin.ts";
import { candidateReport, leaseReport, leaseSet, pastGrantField, sessionReport } from "./lease.ts";
import { queueResponses } from "./queue.ts";
import { watchResponses } from "./watch.ts";

const failureField = struct({
  code: truncatedText(maxCodeChars),
  message: truncatedText(maxMessageChars),
  retryable: boolean,
  outcome: oneOf(["none", "unknown"]),
  /** Empty if the leader is unknown. */
  leaderEndpoint: truncatedText(maxEndpointChars),
});

/** The wire form of a `QuorateError`, with a leader hint. */
export type Failure = ValueOf<typeof failureField>;

const pinnedIds = listOf(idField, maxReportedMembers, 0);

const snapshotResponses = {
  snapshotTaken: {
    /** The handle for `snapshotPart` requests. Valid only on this node. */
    snapshot: snapshotHandle,
    /** The index of the last included entry. */
    index: nonNegative,
    /** A Raft term that is at least the term of the last included entry. */
    term: nonNegative,
    revision: nonNegative,
    membership: membershipReport,
    /** The ids of the nodes that an operator has promoted or demoted. */
    pinned: since(2, optional(struct({ voters: pinnedIds, learners: pinnedIds }))),
  },
  /** One part of the snapshot. `bytes` is empty if all parts have already been sent. */
  snapshotPart: { bytes: byteArray(maxSnapshotPartBytes) },
};

/** `revision` is the store revision of the read. `more` is true if more entries follow this page. */
const page = { more: boolean, revision: nonNegative };
const leases = listOf(leaseReport, maxListLimit, 0);
const foundPair = orUndefined(pairField);

const writeResponses = { executed: { result: resultField }, failed: { failure: failureField } };

/** Each kind is sent as its position in this table, so add new kinds only at the end. */
export const responseBody = union({
  executed: writeResponses.executed,
  /** `revision` is the store revision of the read. */
  got: struct(
    { pair: foundPair, revision: nonNegative },
    (source) => ({
      pair: foundPair.read(source, "pair"),
      revision: nonNegative.read(source, "revision"),
    }),
    (sink, { pair, revision }) => {
      foundPair.write(sink, pair);
      sink.varint(revision);
    },
  ),
  /** `count` is present only if requested. */
  listed: { pairs: pairsField, ...page, count: optional(nonNegative) },
  keptAlive: { alive: boolean },
  status: { status: reportedStatus },
  failed: writeResponses.failed,
  transferred: { leader: idField, term: nonNegative },
  /** The response to every membership request. */
  members: { membership: membershipReport },
  /** `set` is undefined if the client's version is current. */
  sessionState: { set: orUndefined(leaseSet), alive: boolean },
  /**
   * The client must renew each session in `excluded` with a separate request. All other sessions were renewed, and
   * their leases are unchanged.
   */
  renewedAll: { excluded: listOf(positive, maxRenewalsPerRequest, 0) },
  lease: { lease: leaseReport, revision: nonNegative },
  /**
   * The leases that changed, up to the log index `changed`. If `complete` is false, some changes are missing, and the
   * client must use `listLeases` instead.
   */
  leaseChanges: { leases, complete: boolean, changed: nonNegative },
  /** `past` is in the order in which the grants ended. */
  leaseHistory: {
    lease: leaseReport,
    past: listOf(pastGrantField, maxPastGrantsPerName, 0),
    current: listOf(candidateReport, maxLeaseCapacity, 0),
    revision: nonNegative,
  },
  leases: { leases, ...page },
  candidates: { candidates: listOf(candidateReport, maxListLimit, 0), ...page },
  sessions: { sessions: listOf(sessionReport, maxListLimit, 0), ...page },
  ...watchResponses,
  ...snapshotResponses,
  access: { listing: listingField },
  /** `remainingMs` is -1 if the session has ended, and 2^53 - 1 if it does not expire. */
  sessionTime: { remainingMs: integer(-1) },
  /**
   * The response to a batch, with one item for each proposal. The failures in it are final. If a proposal can be sent
   * again, the whole request fails instead.
   */
  executedAll: { responses: listOf(union(writeResponses), maxBatchCommands) },
  ...queueResponses,
  /** `offset` grows with each command of the machine. `result` is undefined if the client's offset is current. */
  machineState: { offset: nonNegative, result: orUndefined(resultField) },
  /** If `isComplete` is false, another request checks more jobs. */
  alarms: { alarms: listOf(truncatedText(maxMessageChars), maxListLimit, 0), isComplete: boolean },
  /** `version` is the cluster version afterwards. */
  upgraded: { version: positive },
  /**
   * Sent with id 0: when the node learns of a new leader or configuration, when it stops leading, when `notCurrent`
   * or the cluster `version` changes, and at intervals while a request takes long. `leader` is a node id, or empty if
   * the node knows no leader in the Raft term `term`.
   * `configuration` is the index of the newest configuration, so that a client learns of new members.
   */
  announcement: {
    term: nonNegative,
    leader: idField,
    configuration: nonNegative,
    notCurrent: flag,
    version: since(2, optional(positive)),
  },
  /** The times are on the leader's clock, so only their order has a meaning. -1 means that the session has ended. */
  sessionExpiries: { expiriesMs: listOf(integer(-1), maxListLimit) },
  /** `remainingMs` is -1 if the key does not exist, and 2^53 - 1 if it has no TTL. */
  keyTime: { remainingMs: integer(-1) },
  usage: { bytes: nonNegative },
});

export type ResponseBody = ValueOf<typeof responseBody>;
export type Announcement = Extract<ResponseBody, { readonly kind: "announcement" }>;
export type WriteResponse = UnionOf<typeof writeResponses>;
export type SnapshotResponse = UnionOf<typeof snapshotResponses>;

export interface Response {
  readonly id: number;
  readonly body: ResponseBody;
}

/** Not a `struct`, because the id must come first. */
export const responseField: Field<Response> = {
  read: (source) => ({ id: source.varint("id"), body: responseBody.read(source, "kind") }),
  write(sink, { id, body }) {
    sink.varint(id);
    responseBody.write(sink, body);
  },
  validate: ({ body }) => responseBody.validate(body, "body"),
};

/** Encodes one frame. */
export function responsesToWire(responses: readonly Response[]): unknown[][] {
  return responses.map((response) => toValues(responseField, response, "tolerant"));
}

/** Returns undefined if the frame is malformed. A response that cannot be decoded becomes a failure of its request. */
export function responsesFromWire(frame: unknown): Response[] | undefined {
  return fromFrame(responseField, frame, "tolerant")?.map((response) => {
    if ("body" in response) return response;
    const message = `This client cannot read the node's response: ${response.problem}. Upgrade the client.`;
    const info = { code: "PROTOCOL_MISMATCH", message, retryable: false, outcome: "unknown" } as const;
    return { id: response.id, body: { kind: "failed", failure: failure(info) } };
  });
}

/** Converts an error to its wire form. `leaderEndpoint` is the redirect target, or "" if unknown. */
export function failure(info: Omit<Failure, "leaderEndpoint">, leaderEndpoint: string = ""): Failure {
  return {
    code: info.code.slice(0, maxCodeChars),
    message: info.message.slice(0, maxMessageChars),
    retryable: info.retryable,
    outcome: info.outcome,
    leaderEndpoint: leaderEndpoint.length > maxEndpointChars ? "" : leaderEndpoint,
  };
}
