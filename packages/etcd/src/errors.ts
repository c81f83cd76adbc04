/** etcd's errors. The messages must match etcd's exactly, because clients compare them. */

import { type ErrorCode, QuorateError } from "@quorate/base";
import type { CommandResult } from "@quorate/protocol";

/** An error with a gRPC status code. */
export class EtcdError extends Error {
  readonly code: number;

  constructor(code: number, message: string) {
    super(message);
    this.code = code;
  }
}

export const codes = {
  unknown: 2,
  invalidArgument: 3,
  deadlineExceeded: 4,
  notFound: 5,
  permissionDenied: 7,
  resourceExhausted: 8,
  unimplemented: 12,
  internal: 13,
} as const;

const errors = {
  emptyKey: [3, "key is not provided"],
  keyNotFound: [3, "key not found"],
  valueProvided: [3, "value is provided"],
  leaseProvided: [3, "lease is provided"],
  duplicateKey: [3, "duplicate key given in txn request"],
  tooManyOps: [3, "too many operations in txn request"],
  invalidSort: [3, "invalid sort option"],
  tooLarge: [3, "request is too large"],
  noUser: [3, "user name is empty"],
  authFailed: [3, "authentication failed, invalid user ID or password"],
  leaseNotFound: [5, "requested lease not found"],
  permissionDenied: [7, "permission denied"],
  noSpace: [8, "mvcc: database space exceeded"],
  tooManyRequests: [8, "too many requests"],
  leaseExists: [9, "lease already exists"],
  authNotEnabled: [9, "authentication is not enabled"],
  notLeader: [9, "not leader"],
  badTransferee: [9, "bad leader transferee"],
  compacted: [11, "mvcc: required revision has been compacted"],
  futureRevision: [11, "mvcc: required revision is a future revision"],
  ttlTooLarge: [11, "too large lease TTL"],
  noLeader: [14, "no leader"],
  timedOut: [14, "request timed out"],
  stopped: [14, "server stopped"],
  invalidToken: [16, "invalid auth token"],
} as const;

export function etcdError(kind: keyof typeof errors): EtcdError {
  const [code, text] = errors[kind];
  return new EtcdError(code, `etcdserver: ${text}`);
}

/**
 * Converts an error for an etcd client. If the result is `request timed out` or an internal error, the outcome of a
 * write is unknown. With all other results, the write had no effect.
 */
export function toEtcdError(error: unknown): EtcdError {
  if (error instanceof EtcdError) return error;
  if (!(error instanceof QuorateError)) return new EtcdError(codes.internal, String(error));
  if (error.outcome === "unknown") return etcdError("timedOut");
  switch (error.code) {
    case "PERMISSION_DENIED":
      return etcdError("permissionDenied");
    case "OVERLOADED":
      return etcdError("tooManyRequests");
    case "QUOTA_EXCEEDED":
      return etcdError("noSpace");
    case "CLOSED":
      return etcdError("stopped");
    case "TOO_LARGE":
    case "INVALID_ARGUMENT":
      return new EtcdError(codes.invalidArgument, error.message);
    default:
      return etcdError("noLeader");
  }
}

/** Returns the Quorate error code that the metrics use for a failed read. */
export function readFailureOf(error: unknown): ErrorCode {
  if (error instanceof QuorateError) return error.code;
  const { code, message } = toEtcdError(error);
  if (message.endsWith(errors.compacted[1])) return "COMPACTED";
  return readFailures[code] ?? "UNAVAILABLE";
}

const readFailures: Readonly<Record<number, ErrorCode>> = {
  [codes.invalidArgument]: "INVALID_ARGUMENT",
  [codes.notFound]: "NOT_FOUND",
  [codes.resourceExhausted]: "TOO_LARGE",
  [errors.permissionDenied[0]]: "PERMISSION_DENIED",
  [errors.futureRevision[0]]: "FUTURE_REVISION",
  [errors.timedOut[0]]: "TIMED_OUT",
};

const rejections = {
  keyNotFound: "keyNotFound",
  aliasNotFound: "leaseNotFound",
  aliasExists: "leaseExists",
  compacted: "compacted",
  futureRevision: "futureRevision",
} as const;

/** Returns `result` if it has the expected kind. Otherwise, throws the corresponding etcd error. */
export function expectResult<Kind extends CommandResult["kind"]>(
  kind: Kind,
  result: CommandResult,
): Extract<CommandResult, { kind: Kind }> {
  if (result.kind === kind) return result as Extract<CommandResult, { kind: Kind }>;
  switch (result.kind) {
    case "rejected":
      if (result.reason === "outdatedMachine") throw new Error("The etcd API sends no commands to machines.");
      throw etcdError(rejections[result.reason]);
    case "quotaExceeded":
      throw etcdError("noSpace");
    // etcd has no error for these limits, so return Quorate's own message.
    case "refused":
    case "tooLarge":
      throw new EtcdError(codes.resourceExhausted, result.reason);
    case "malformed":
      throw new EtcdError(codes.invalidArgument, result.reason);
    default:
      throw new Error(`Expected the result "${kind}", but got "${result.kind}".`);
  }
}
