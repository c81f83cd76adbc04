/**
 * Tables that describe the supported part of the etcd v3 API. The TypeScript types, the JSON encoding and the Protocol
 * Buffers encoding are derived from these tables. The field names are the same as in the JSON gateway. Messages with
 * the same fields share one entry.
 */
import type { ByteString } from "@quorate/protocol";

export interface Scalars {
  bool: boolean;
  string: string;
  bytes: Uint8Array;
  /** A key. It is encoded in the same way as `bytes`. */
  key: ByteString;
  /** An `int64`, clamped to the safe integers. */
  int: number;
  /** A `uint64`, clamped to the safe integers. */
  uint: number;
  /** An `int64` with all 64 bits. */
  id: bigint;
  /** A `uint64` with all 64 bits. */
  uid: bigint;
}

/** The index of each name is its number on the wire. */
export const enums = {
  EventType: ["PUT", "DELETE"],
  SortOrder: ["NONE", "ASCEND", "DESCEND"],
  SortTarget: ["KEY", "VERSION", "CREATE", "MOD", "VALUE"],
  CompareResult: ["EQUAL", "GREATER", "LESS", "NOT_EQUAL"],
  CompareTarget: ["VERSION", "CREATE", "MOD", "VALUE", "LEASE"],
  FilterType: ["NOPUT", "NODELETE"],
  AlarmAction: ["GET", "ACTIVATE", "DEACTIVATE"],
  AlarmType: ["NONE", "NOSPACE", "CORRUPT"],
  ServingStatus: ["UNKNOWN", "SERVING", "NOT_SERVING"],
} as const;

/** Each field has a number, a type and an optional label. */
export const messages = {
  ResponseHeader: {
    cluster_id: [1, "uid"],
    member_id: [2, "uid"],
    revision: [3, "int"],
    raft_term: [4, "uint"],
  },
  KeyValue: {
    key: [1, "key"],
    create_revision: [2, "int"],
    mod_revision: [3, "int"],
    version: [4, "int"],
    value: [5, "bytes"],
    lease: [6, "id"],
  },
  Event: { type: [1, "EventType"], kv: [2, "KeyValue"], prev_kv: [3, "KeyValue"] },
  Empty: {},
  HeaderOnly: { header: [1, "ResponseHeader"] },
  RangeRequest: {
    key: [1, "key"],
    range_end: [2, "key"],
    limit: [3, "int"],
    revision: [4, "int"],
    sort_order: [5, "SortOrder"],
    sort_target: [6, "SortTarget"],
    serializable: [7, "bool"],
    keys_only: [8, "bool"],
    count_only: [9, "bool"],
    min_mod_revision: [10, "int"],
    max_mod_revision: [11, "int"],
    min_create_revision: [12, "int"],
    max_create_revision: [13, "int"],
  },
  RangeResponse: {
    header: [1, "ResponseHeader"],
    kvs: [2, "KeyValue", "repeated"],
    more: [3, "bool"],
    count: [4, "int"],
  },
  PutRequest: {
    key: [1, "key"],
    value: [2, "bytes"],
    lease: [3, "id"],
    prev_kv: [4, "bool"],
    ignore_value: [5, "bool"],
    ignore_lease: [6, "bool"],
  },
  PutResponse: { header: [1, "ResponseHeader"], prev_kv: [2, "KeyValue"] },
  DeleteRangeRequest: { key: [1, "key"], range_end: [2, "key"], prev_kv: [3, "bool"] },
  DeleteRangeResponse: {
    header: [1, "ResponseHeader"],
    deleted: [2, "int"],
    prev_kvs: [3, "KeyValue", "repeated"],
  },
  RequestOp: {
    request_range: [1, "RangeRequest", "oneof"],
    request_put: [2, "PutRequest", "oneof"],
    request_delete_range: [3, "DeleteRangeRequest", "oneof"],
    request_txn: [4, "TxnRequest", "oneof"],
  },
  ResponseOp: {
    response_range: [1, "RangeResponse", "oneof"],
    response_put: [2, "PutResponse", "oneof"],
    response_delete_range: [3, "DeleteRangeResponse", "oneof"],
    response_txn: [4, "TxnResponse", "oneof"],
  },
  Compare: {
    result: [1, "CompareResult"],
    target: [2, "CompareTarget"],
    key: [3, "key"],
    version: [4, "int", "oneof"],
    create_revision: [5, "int", "oneof"],
    mod_revision: [6, "int", "oneof"],
    value: [7, "bytes", "oneof"],
    lease: [8, "id", "oneof"],
    range_end: [64, "key"],
  },
  TxnRequest: {
    compare: [1, "Compare", "repeated"],
    success: [2, "RequestOp", "repeated"],
    failure: [3, "RequestOp", "repeated"],
  },
  TxnResponse: {
    header: [1, "ResponseHeader"],
    succeeded: [2, "bool"],
    responses: [3, "ResponseOp", "repeated"],
  },
  CompactionRequest: { revision: [1, "int"], physical: [2, "bool"] },
  WatchRequest: {
    create_request: [1, "WatchCreateRequest", "oneof"],
    cancel_request: [2, "WatchCancelRequest", "oneof"],
    progress_request: [3, "Empty", "oneof"],
  },
  WatchCreateRequest: {
    key: [1, "key"],
    range_end: [2, "key"],
    start_revision: [3, "int"],
    progress_notify: [4, "bool"],
    filters: [5, "FilterType", "repeated"],
    prev_kv: [6, "bool"],
    watch_id: [7, "id"],
    fragment: [8, "bool"],
  },
  WatchCancelRequest: { watch_id: [1, "id"] },
  WatchResponse: {
    header: [1, "ResponseHeader"],
    watch_id: [2, "id"],
    created: [3, "bool"],
    canceled: [4, "bool"],
    compact_revision: [5, "int"],
    cancel_reason: [6, "string"],
    fragment: [7, "bool"],
    events: [11, "Event", "repeated"],
  },
  LeaseId: { ID: [1, "id"] },
  LeaseGrantRequest: { TTL: [1, "int"], ID: [2, "id"] },
  LeaseResponse: { header: [1, "ResponseHeader"], ID: [2, "id"], TTL: [3, "int"] },
  LeaseTimeToLiveRequest: { ID: [1, "id"], keys: [2, "bool"] },
  LeaseTimeToLiveResponse: {
    header: [1, "ResponseHeader"],
    ID: [2, "id"],
    TTL: [3, "int"],
    grantedTTL: [4, "int"],
    keys: [5, "key", "repeated"],
  },
  LeaseLeasesResponse: { header: [1, "ResponseHeader"], leases: [2, "LeaseId", "repeated"] },
  Member: {
    ID: [1, "uid"],
    name: [2, "string"],
    peerURLs: [3, "string", "repeated"],
    clientURLs: [4, "string", "repeated"],
    isLearner: [5, "bool"],
  },
  MemberListRequest: { linearizable: [1, "bool"] },
  MemberListResponse: { header: [1, "ResponseHeader"], members: [2, "Member", "repeated"] },
  MoveLeaderRequest: { targetID: [1, "uid"] },
  AlarmRequest: { action: [1, "AlarmAction"], memberID: [2, "uid"], alarm: [3, "AlarmType"] },
  AlarmMember: { memberID: [1, "uid"], alarm: [2, "AlarmType"] },
  AlarmResponse: { header: [1, "ResponseHeader"], alarms: [2, "AlarmMember", "repeated"] },
  StatusResponse: {
    header: [1, "ResponseHeader"],
    version: [2, "string"],
    dbSize: [3, "int"],
    leader: [4, "uid"],
    raftIndex: [5, "uint"],
    raftTerm: [6, "uint"],
    raftAppliedIndex: [7, "uint"],
    errors: [8, "string", "repeated"],
    dbSizeInUse: [9, "int"],
    isLearner: [10, "bool"],
  },
  AuthenticateRequest: { name: [1, "string"], password: [2, "string"] },
  AuthenticateResponse: { header: [1, "ResponseHeader"], token: [2, "string"] },
  AuthStatusResponse: { header: [1, "ResponseHeader"], enabled: [2, "bool"], authRevision: [3, "uint"] },
  HealthRequest: { service: [1, "string"] },
  HealthResponse: { status: [1, "ServingStatus"] },
} as const;

/** Each row lists a method's service, request type, response type and JSON gateway path. */
export const methods = {
  Range: ["KV", "RangeRequest", "RangeResponse", "kv/range"],
  Put: ["KV", "PutRequest", "PutResponse", "kv/put"],
  DeleteRange: ["KV", "DeleteRangeRequest", "DeleteRangeResponse", "kv/deleterange"],
  Txn: ["KV", "TxnRequest", "TxnResponse", "kv/txn"],
  Compact: ["KV", "CompactionRequest", "HeaderOnly", "kv/compaction"],
  Watch: ["Watch", "WatchRequest", "WatchResponse", "watch"],
  LeaseGrant: ["Lease", "LeaseGrantRequest", "LeaseResponse", "lease/grant"],
  LeaseRevoke: ["Lease", "LeaseId", "HeaderOnly", "lease/revoke"],
  LeaseKeepAlive: ["Lease", "LeaseId", "LeaseResponse", "lease/keepalive"],
  LeaseTimeToLive: ["Lease", "LeaseTimeToLiveRequest", "LeaseTimeToLiveResponse", "lease/timetolive"],
  LeaseLeases: ["Lease", "Empty", "LeaseLeasesResponse", "lease/leases"],
  MemberList: ["Cluster", "MemberListRequest", "MemberListResponse", "cluster/member/list"],
  Alarm: ["Maintenance", "AlarmRequest", "AlarmResponse", "maintenance/alarm"],
  Status: ["Maintenance", "Empty", "StatusResponse", "maintenance/status"],
  Defragment: ["Maintenance", "Empty", "HeaderOnly", "maintenance/defragment"],
  MoveLeader: ["Maintenance", "MoveLeaderRequest", "HeaderOnly", "maintenance/transfer-leadership"],
  Authenticate: ["Auth", "AuthenticateRequest", "AuthenticateResponse", "auth/authenticate"],
  AuthStatus: ["Auth", "Empty", "AuthStatusResponse", "auth/status"],
  // The standard gRPC health check, which is not in the gateway.
  Check: ["Health", "HealthRequest", "HealthResponse", undefined],
} as const;

export type MessageName = keyof typeof messages;
export type Method = keyof typeof methods;
export type StreamMethod = "Watch" | "LeaseKeepAlive";

export function isStream(method: Method): method is StreamMethod {
  return method === "Watch" || method === "LeaseKeepAlive";
}

type Rows = typeof messages;
/** An unknown enum number is decoded as `UNKNOWN`. */
type Scalar<Type> = Type extends keyof typeof enums
  ? (typeof enums)[Type][number] | "UNKNOWN"
  : Scalars[Type & keyof Scalars];

/** A decoded message. Absent scalars have their default values. */
export type Decoded<Name extends MessageName> = {
  readonly [Key in keyof Rows[Name]]: Rows[Name][Key] extends readonly [number, infer Type, ...infer Label]
    ? Label extends ["repeated"]
      ? readonly (Type extends MessageName ? Decoded<Type> : Scalar<Type>)[]
      : Type extends MessageName
        ? Decoded<Type> | undefined
        : Scalar<Type>
    : never;
};

/** A message to encode. Any field may be omitted. */
export type Message<Name extends MessageName> = {
  readonly [Key in keyof Rows[Name]]?: Rows[Name][Key] extends readonly [number, infer Type, ...infer Label]
    ? Label extends ["repeated"]
      ? readonly (Type extends MessageName ? Message<Type> : Scalar<Type>)[]
      : (Type extends MessageName ? Message<Type> : Scalar<Type>) | undefined
    : never;
};

export type RequestOf<Name extends Method> = Decoded<(typeof methods)[Name][1]>;
export type ResponseOf<Name extends Method> = Message<(typeof methods)[Name][2]>;
