/**
 * The requests of the client protocol. A frame is an array of requests, and a request is one flat array:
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
  type ValueOf,
  where,
} from "@quorate/base/pure";
import { FrameCopies, maxSharedBytes } from "../bytes.ts";
import {
  maxLeaseNameBytes,
  maxListLimit,
  maxMembershipChanges,
  maxRenewalsPerRequest,
  maxRequestBytes,
  maxRequestTimeoutMs,
  maxValueBytes,
} from "../limits.ts";
import { limitProblem, type RangeQuery, rangeQueryFields } from "../rangeQuery.ts";
import { keyField, keyRange, leaseNameField } from "../types.ts";
import { endpointField, idField, membershipChange, snapshotHandle } from "./admin.ts";
import { queueRequests } from "./queue.ts";
import { watchRequests } from "./watch.ts";

const consistency = oneOf(["linearizable", "local"]);
export type Consistency = "linearizable" | "local";

const limit = integer(1, maxListLimit);

/** Session and lease requests. `version` and `changed` are the latest values that the client has seen. */
const leaseRequests = {
  /** Leader only. Like `keepAlive`, but also returns the session's leases if they have changed since `version`. */
  renew: { session: positive, version: nonNegative },
  /** Renews 1 to 1,024 sessions with one quorum check. `versions[i]` belongs to `sessions[i]`. */
  renewAll: where(
    struct({
      sessions: listOf(positive, maxRenewalsPerRequest),
      versions: listOf(nonNegative, maxRenewalsPerRequest),
    }),
    ({ sessions, versions }) =>
      sessions.length === versions.length ? undefined : "each session needs a version",
  ),
  /**
   * Leader only. A long poll that waits until the session's leases have changed since `version`. It also returns if the
   * session ends or the request times out. There is no quorum check, so the result may be stale.
   */
  awaitSession: { session: positive, version: nonNegative },
  getLease: { name: leaseNameField, consistency },
  /** Returns the lease and its recorded past grants. */
  leaseHistory: { name: leaseNameField, consistency },
  /** A long poll, like `awaitSession`. It waits for the lease to change after the log index `changed`. */
  awaitLease: { name: leaseNameField, changed: nonNegative },
  /**
   * A linearizable long poll. It waits until a lease whose name starts with `prefix` changes after the log index
   * `changed`.
   */
  awaitLeases: { prefix: byteString(0, maxLeaseNameBytes), changed: nonNegative },
  listLeases: { range: keyRange, limit, consistency },
  /** Returns the holder, followed by the waiters in grant order. */
  listCandidates: { name: leaseNameField, limit, consistency },
  /** Returns sessions, oldest first, starting at the id `from`. */
  listSessions: { from: nonNegative, limit, consistency },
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
export const requestBody = union({
  /** Leader only. `proposal` is one encoded proposal, or a batch of them (see `encodeBatch`). */
  execute: { proposal: byteView(maxRequestBytes) },
  get: struct(
    {
      key: keyField,
      consistency,
      /** The revision to read (at least 1). Default: the current state. */
      revision: optional(positive),
    },
    (source) => ({ key: keyField.read(source, "key"), consistency: consistency.read(source, "consistency") }),
    (sink, get) => {
      sink.byteString(get.key);
      consistency.write(sink, get.consistency);
    },
  ),
  /** A page is limited to 10,000 entries and to `maxPageBytes`. */
  list: where(
    struct<RangeQuery & { readonly consistency: Consistency }>({ ...rangeQueryFields, consistency }),
    (query) => limitProblem(query, maxListLimit),
  ),
  /** Leader only. Checks whether the session is still alive, and if so, renews it. The check is linearizable. */
  keepAlive: { session: positive },
  status: {},
  /**
   * Leader only. Completes when another node is leader. `target` is a node id, or "" to let the leader choose a voter.
   */
  transfer: { target: idField },
  /** Linearizable and leader only, like all membership requests. */
  listMembers: {},
  changeMembers: {
    changes: listOf(membershipChange, maxMembershipChanges, 0),
    /** The expected index of the current configuration, or -1 for any. */
    ifIndex: integer(-1),
  },
  /** Adds a node, or replaces the member that has the same id. Succeeds if the node is already a member. */
  joinCluster: {
    /** The node's id and its directory's incarnation: `d.9f86d081884c7d65`. */
    member: idField,
    endpoint: endpointField,
    /** If true, the node is promoted when it has caught up. If false, the node stays a learner. */
    votes: boolean,
  },
  ...leaseRequests,
  ...watchRequests,
  /** Starts a backup of the whole store. Linearizable. Any node can serve it. */
  takeSnapshot: {},
  /** Parts must be requested in order, from 0. The latest part may be requested again. */
  snapshotPart: { snapshot: snapshotHandle, part: nonNegative },
  /** A linearizable read of all users and roles. */
  listAccess: {},
  /** Runs a query of an application-defined machine. The response is `executed`, with a `machineResult`. */
  queryMachine: { ...machineQuery, consistency },
  /** Leader only. Returns the time until the session may expire. Does not renew the session. */
  sessionTime: { session: positive },
  ...queueRequests,
  /**
   * A linearizable long poll. It waits until the machine has applied a command after `offset`, and then runs the
   * query. `offset` is that of the previous response, or -1.
   */
  awaitMachine: { ...machineQuery, offset: integer(-1) },
  /** A local read of the alarms of the jobs that the caller may see. */
  listAlarms: {},
  /** Leader only. Raises the cluster version to the newest one that a member supports. */
  upgrade: {},
  /** Leader only. Returns the time at which each session may expire. Renews none of them. */
  sessionExpiries: { sessions: listOf(positive, maxListLimit) },
  /** Leader only. Returns the time until the key expires. */
  keyTime: { key: keyField },
  /** A linearizable read of what the keys and queues of a namespace count towards the quota. */
  usage: { prefix: keyField },
});

export type RequestBody = ValueOf<typeof requestBody>;
export type LeaseRequest = UnionOf<typeof leaseRequests>;
export type MachineQuery = Extract<RequestBody, { readonly kind: "queryMachine" }>;

/** The requests that wait for an event. */
export const longPollKinds: ReadonlySet<RequestBody["kind"]> = new Set([
  "awaitSession",
  "awaitLease",
  "awaitLeases",
  "awaitMessages",
  "awaitMachine",
]);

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
