/**
 * The table of requests, and their encoding. A frame is an array of requests, and a request is one flat array:
 * `[id, timeoutMs, kind, ...fields]`.
 *
 * Input is untrusted. The decoder checks the type and range of every field. A request with an unknown field fails,
 * because ignoring the field could change what the request means.
 */

import {
  boolean,
  byteArray,
  byteString,
  byteView,
  type Field,
  fromFrame,
  integer,
  listOf,
  nonNegative,
  oneOf,
  optional,
  positive,
  struct,
  toValues,
  type Undecoded,
  type UnionOf,
  union,
  where,
} from "@quorate/base/pure";
import { FrameCopies, maxSharedBytes, prefixRange } from "../bytes.ts";
import { messageSelectors, messageStateField, queueNameField, queueRange } from "../commands/queue.ts";
import {
  maxLeaseNameBytes,
  maxListLimit,
  maxMembershipChanges,
  maxQueueNameBytes,
  maxReceiveMessages,
  maxRenewalsPerRequest,
  maxRequestBytes,
  maxRequestTimeoutMs,
  maxValueBytes,
} from "../limits.ts";
import { limitProblem, type RangeQuery, rangeQueryFields } from "../rangeQuery.ts";
import { keyPrefixesOf, recipeKey } from "../recipeKeys.ts";
import { mayRead, mayWrite, type Requirement } from "../requirements.ts";
import { type ByteString, type KeyRange, keyField, keyRange, leaseNameField, rangeBound } from "../types.ts";
import { endpointField, idField, membershipChange, snapshotHandle } from "./admin.ts";
import type { ResponseBody } from "./responses.ts";
import { request } from "./row.ts";
import { watchFields } from "./watch.ts";

const consistency = oneOf(["linearizable", "local"]);
export type Consistency = "linearizable" | "local";

const limit = integer(1, maxListLimit);
const session = positive;

const homeRead = { class: "read", target: "home", effect: "none" } as const;
const leaderRead = { ...homeRead, target: "leader" } as const;
const renewal = { ...leaderRead, class: "renewal" } as const;
const homePoll = { class: "longPoll", target: "current", effect: "none" } as const;
const leaderPoll = { ...homePoll, target: "leader" } as const;
const stream = { ...homePoll, class: "stream" } as const;
const homeAdmin = { ...homeRead, class: "admin" } as const;
const leaderAdmin = { ...leaderRead, class: "admin" } as const;

type Rule<Value> = (value: Value) => readonly Requirement[];
const readsKey: Rule<{ key: ByteString }> = ({ key }) => [mayRead(key)];
const readsName: Rule<{ name: ByteString }> = ({ name }) => [mayRead(name)];
const readsRange: Rule<{ range: KeyRange }> = ({ range }) => [mayRead(range)];
const readsQueue: Rule<{ name: ByteString }> = ({ name }) => [mayRead(queueRange(name))];
const owns: Rule<{ session: number }> = ({ session }) => [{ kind: "own", session }];
const renews: Rule<{ session: number }> = ({ session }) => [{ kind: "renew", session }];

const knownSession = { session, version: nonNegative };
const leaseRead = { name: leaseNameField, consistency };

/** Session and lease requests. `version` and `changed` are the latest values that the client has seen. */
const leaseRequests = {
  /** Like `keepAlive`, but also returns the session's leases if they have changed since `version`. */
  renew: request({ ...renewal, fields: knownSession, response: "sessionState", access: renews }),
  /** Renews 1 to 1,024 sessions with one quorum check. `versions[i]` belongs to `sessions[i]`. */
  renewAll: request({
    ...renewal,
    codec: where(
      struct({
        sessions: listOf(positive, maxRenewalsPerRequest),
        versions: listOf(nonNegative, maxRenewalsPerRequest),
      }),
      ({ sessions, versions }) =>
        sessions.length === versions.length ? undefined : "each session needs a version",
    ),
    response: "renewedAll",
    access: ({ sessions }) => sessions.map((session) => ({ kind: "renew", session })),
  }),
  /**
   * Waits until the session's leases have changed since `version`. It also returns if the session ends or the request
   * times out. There is no quorum check, so the result may be stale.
   */
  awaitSession: request({ ...leaderPoll, fields: knownSession, response: "sessionState", access: owns }),
  getLease: request({ ...homeRead, fields: leaseRead, response: "lease", access: readsName }),
  /** Returns the lease and its recorded past grants. */
  leaseHistory: request({ ...homeRead, fields: leaseRead, response: "leaseHistory", access: readsName }),
  /** Like `awaitSession`, but waits for the lease to change after the log index `changed`. */
  awaitLease: request({
    ...homePoll,
    fields: { name: leaseNameField, changed: nonNegative },
    response: "lease",
    access: readsName,
  }),
  /** Linearizable. Waits until a lease whose name starts with `prefix` changes after the log index `changed`. */
  awaitLeases: request({
    ...homePoll,
    fields: { prefix: byteString(0, maxLeaseNameBytes), changed: nonNegative },
    response: "leaseChanges",
    access: ({ prefix }) => [mayRead(prefixRange(prefix))],
  }),
  listLeases: request({
    ...homeRead,
    fields: { range: keyRange, limit, consistency },
    response: "leases",
    access: readsRange,
  }),
  /** Returns the holder, followed by the waiters in grant order. */
  listCandidates: request({
    ...homeRead,
    fields: { name: leaseNameField, limit, consistency },
    response: "candidates",
    access: readsName,
  }),
  /** Returns sessions, oldest first, starting at the id `from`. */
  listSessions: request({
    ...homeRead,
    fields: { from: nonNegative, limit, consistency },
    response: "sessions",
    access: "monitor",
  }),
};

/** `watch` is the id of an earlier request of the same connection, so it needs no permission. */
const watchRequests = {
  watch: request({ ...stream, fields: watchFields, response: "watching", access: readsRange }),
  /** Reports the total bytes that the client has consumed from this stream. */
  watchCredit: request({
    ...stream,
    fields: { watch: nonNegative, consumedBytes: nonNegative },
    response: undefined,
    access: "user",
  }),
  /** Closes a stream or cancels a long poll. Responses in flight may still arrive. */
  unwatch: request({ ...stream, fields: { watch: nonNegative }, response: undefined, access: "user" }),
};

/** Only the leader knows who waits. The reads are linearizable. */
const queueRequests = {
  getQueue: request({
    ...leaderRead,
    fields: { name: queueNameField },
    response: "queues",
    access: readsQueue,
  }),
  /** Lists the queues whose names start with `prefix` and are not below `from`. */
  listQueues: request({
    ...leaderRead,
    fields: { prefix: byteString(0, maxQueueNameBytes), from: rangeBound, limit },
    response: "queues",
    access: ({ prefix }) => [mayRead(prefixRange(recipeKey("queue", prefix)))],
  }),
  /** Returns one message, or lists those of a state in the order of their ids, starting at the id `from`. */
  peekMessages: request({
    ...leaderRead,
    fields: {
      name: queueNameField,
      select: union({ ...messageSelectors, state: { state: messageStateField, from: nonNegative, limit } }),
    },
    response: "messages",
    access: readsQueue,
  }),
  /**
   * Waits until it is the session's turn to receive up to `max` messages. It replaces the session's earlier poll for
   * the queue, and if `max` is 0, does nothing else. `ticket` is 0, or the ticket of an earlier response whose place in
   * the line the session keeps.
   */
  awaitMessages: request({
    ...leaderPoll,
    fields: { name: queueNameField, session, max: integer(0, maxReceiveMessages), ticket: nonNegative },
    response: "queueTurn",
    // A waiter delays the waiters behind it, so reading is not enough.
    access: ({ name, session }) => [mayWrite(queueRange(name)), { kind: "own", session }],
  }),
};

const machineQuery = {
  name: idField,
  /** The lowest version of the machine that may answer. */
  version: positive,
  query: idField,
  /** The argument as JSON, or empty for `undefined`. */
  data: byteArray(maxValueBytes),
};

/** Each kind is sent as its position in this table, so add new kinds only at the end. */
export const requestSpecs = {
  /**
   * `proposal` is one encoded proposal, or a batch of them (see `encodeBatch`), which gets `executedAll`. Each command
   * is checked against its own rule in the command table.
   */
  execute: request({
    class: "write",
    target: "leader",
    effect: "once",
    fields: { proposal: byteView(maxRequestBytes) },
    response: "executed",
    access: "user",
  }),
  /** Like `list`, it gets `compacted` if its revision is too old. */
  get: request({
    ...homeRead,
    codec: struct(
      {
        key: keyField,
        consistency,
        /** The revision to read (at least 1). Default: the current state. */
        revision: optional(positive),
      },
      (source) => ({
        key: keyField.read(source, "key"),
        consistency: consistency.read(source, "consistency"),
      }),
      (sink, get) => {
        sink.byteString(get.key);
        consistency.write(sink, get.consistency);
      },
    ),
    response: "got",
    access: readsKey,
  }),
  /** A page is limited to 10,000 entries and to `maxPageBytes`. */
  list: request({
    ...homeRead,
    codec: where(
      struct<RangeQuery & { readonly consistency: Consistency }>({ ...rangeQueryFields, consistency }),
      (query) => limitProblem(query, maxListLimit),
    ),
    response: "listed",
    access: readsRange,
  }),
  /** Checks whether the session is still alive, and if so, renews it. The check is linearizable. */
  keepAlive: request({ ...renewal, fields: { session }, response: "keptAlive", access: renews }),
  /** To route its requests, every client must know the members and the leader. */
  status: request({ ...homeAdmin, fields: {}, response: "status", access: "user" }),
  /** Completes when another node is leader. `target` is a node id, or "" to let the leader choose a voter. */
  transfer: request({
    ...leaderAdmin,
    // A second transfer could move leadership away from the new leader.
    effect: "once",
    fields: { target: idField },
    response: "transferred",
    access: "admin",
  }),
  /** Linearizable, like all membership requests. */
  listMembers: request({ ...leaderAdmin, fields: {}, response: "members", access: "user" }),
  changeMembers: request({
    ...leaderAdmin,
    effect: "once",
    fields: {
      changes: listOf(membershipChange, maxMembershipChanges, 0),
      /** The expected index of the current configuration, or -1 for any. */
      ifIndex: integer(-1),
    },
    response: "members",
    access: "admin",
  }),
  /** Adds a node, or replaces the member that has the same id. Succeeds if the node is already a member. */
  joinCluster: request({
    ...leaderAdmin,
    effect: "idempotent",
    fields: {
      /** The node's id and its directory's incarnation: `d.9f86d081884c7d65`. */
      member: idField,
      endpoint: endpointField,
      /** If true, the node is promoted when it has caught up. If false, the node stays a learner. */
      votes: boolean,
    },
    response: "members",
    access: "peer",
  }),
  ...leaseRequests,
  ...watchRequests,
  /** Starts a backup of the whole store. Linearizable. */
  takeSnapshot: request({ ...homeAdmin, fields: {}, response: "snapshotTaken", access: "backup" }),
  /** Parts must be requested in order, from 0. The latest part may be requested again. */
  snapshotPart: request({
    ...homeAdmin,
    fields: { snapshot: snapshotHandle, part: nonNegative },
    response: "snapshotPart",
    access: "backup",
  }),
  /** A linearizable read of all users and roles. */
  listAccess: request({ ...homeAdmin, fields: {}, response: "access", access: "admin" }),
  /** Runs a query of an application-defined machine. The result is a `machineResult`. */
  queryMachine: request({
    ...homeRead,
    fields: { ...machineQuery, consistency },
    response: "executed",
    access: readsName,
  }),
  /** Returns the time until the session may expire. Does not renew the session. */
  sessionTime: request({ ...leaderRead, fields: { session }, response: "sessionTime", access: owns }),
  ...queueRequests,
  /**
   * Linearizable. Waits until the machine has applied a command after `offset`, and then runs the query. `offset` is
   * that of the previous response, or -1.
   */
  awaitMachine: request({
    ...homePoll,
    fields: { ...machineQuery, offset: integer(-1) },
    response: "machineState",
    access: readsName,
  }),
  /** A local read of the alarms of the jobs that the caller may see. */
  listAlarms: request({ ...leaderAdmin, fields: {}, response: "alarms", access: "user" }),
  /** Raises the cluster version to the newest one that a member supports. */
  upgrade: request({
    ...leaderAdmin,
    effect: "idempotent",
    fields: {},
    response: "upgraded",
    access: "admin",
  }),
  /** Returns the time at which each session may expire. Renews none of them. */
  sessionExpiries: request({
    ...leaderRead,
    fields: { sessions: listOf(positive, maxListLimit) },
    response: "sessionExpiries",
    access: "monitor",
  }),
  /** Returns the time until the key expires. */
  keyTime: request({ ...leaderRead, fields: { key: keyField }, response: "keyTime", access: readsKey }),
  /** A linearizable read of what the keys and queues of a namespace count towards the quota. */
  usage: request({
    ...leaderRead,
    fields: { prefix: keyField },
    response: "usage",
    access: ({ prefix }) => keyPrefixesOf(prefix).map((each) => mayRead(prefixRange(each))),
  }),
};

type Specs = typeof requestSpecs;

export type RequestBody = UnionOf<{ [Kind in keyof Specs]: Specs[Kind]["codec"] }>;
export type RequestOf<Kind extends keyof Specs> = RequestBody & { readonly kind: Kind };
export type ResponseTo<Kind extends keyof Specs> = Extract<ResponseBody, { kind: Specs[Kind]["response"] }>;
export type LeaseRequest = RequestOf<keyof typeof leaseRequests>;
export type QueueRequest = RequestOf<keyof typeof queueRequests>;
export type WatchMessage = RequestOf<keyof typeof watchRequests>;
export type WatchRequest = RequestOf<"watch">;
export type MachineQuery = RequestOf<"queryMachine">;

export const requestBody = union(
  Object.fromEntries(Object.entries(requestSpecs).map(([kind, { codec }]) => [kind, codec])),
) as Field<RequestBody>;

export interface Request {
  /** Chosen by the client, unique on its connection. */
  readonly id: number;
  /** The server drops the request after this long, because the client is no longer waiting. */
  readonly timeoutMs: number;
  readonly body: RequestBody;
}

const timeout = integer(1, maxRequestTimeoutMs);

/** Not a `struct`, because the id must come first. */
export const requestField: Field<Request> = {
  read: (source) => ({
    id: source.varint("id"),
    timeoutMs: timeout.read(source, "timeoutMs"),
    body: requestBody.read(source, "kind"),
  }),
  write(sink, { id, timeoutMs, body }) {
    sink.varint(id);
    sink.varint(timeoutMs);
    requestBody.write(sink, body);
  },
  validate: ({ timeoutMs, body }) =>
    timeout.validate(timeoutMs, "timeoutMs") ?? requestBody.validate(body, "body"),
};

/** Encodes one frame. */
export function requestsToWire(requests: readonly Request[]): unknown[][] {
  return requests.map((each) => toValues(requestField, each));
}

/**
 * Returns undefined if the frame is malformed. Copies the proposals, so that the log does not keep the frame's buffer
 * alive.
 */
export function requestsFromWire(frame: unknown): (Request | Undecoded)[] | undefined {
  const requests = fromFrame(requestField, frame, "strict");
  const writes: { proposal: Uint8Array }[] = [];
  let smallBytes = 0;
  for (const request of requests ?? []) {
    const body = "body" in request ? request.body : undefined;
    if (body?.kind !== "execute") continue;
    writes.push(body);
    if (body.proposal.length <= maxSharedBytes) smallBytes += body.proposal.length;
  }
  const copies = new FrameCopies(smallBytes);
  for (const body of writes) body.proposal = copies.copyOf(body.proposal);
  return requests;
}
