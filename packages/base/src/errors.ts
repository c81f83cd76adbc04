/**
 * The base class and codes of all Quorate errors. A test checks that every code is described in
 * docs/reference/errors.md.
 */

/** `none` if the failed request definitely had no effect, and `unknown` if it may have had one. */
export type Outcome = "none" | "unknown";

export const errorCodes = [
  "ABORTED",
  "CLOSED",
  "CLUSTER_CHANGED",
  "COMPACTED",
  "CONFLICT",
  "DATA_LOST",
  "FUTURE_REVISION",
  "GRACE_PERIOD",
  "INVALID_ARGUMENT",
  "INVALID_STATE",
  "INVARIANT_VIOLATED",
  "IN_USE",
  "LEASE_EXPIRING",
  "LEASE_LOST",
  "MEMBERSHIP_CHANGE_REJECTED",
  "NODE_CRASHED",
  "NOT_FOUND",
  "NOT_LEADER",
  "OVERFLOW",
  "OVERLOADED",
  "PARTICIPANT_LOST",
  "PERMISSION_DENIED",
  "PROTOCOL_MISMATCH",
  "QUOTA_EXCEEDED",
  "REMOVED",
  "RESULT_LOST",
  "SESSION_ENDED",
  "SNAPSHOT_CORRUPT",
  "STALE_TERM",
  "STATE_MACHINE_FAILED",
  "STORAGE_FAILED",
  "TIMED_OUT",
  "TOO_LARGE",
  "TRANSFER_FAILED",
  "UNAUTHENTICATED",
  "UNAVAILABLE",
  "UNHEALTHY",
  "UNSUPPORTED_VERSION",
  "UPGRADE_PENDING",
  "WRONG_CLUSTER",
  "WRONG_DIRECTORY",
] as const;

export type ErrorCode = (typeof errorCodes)[number];

export interface ErrorInfo {
  /** Whether the same request may succeed if it is retried. Default: false. */
  readonly retryable?: boolean;
  /** Whether the failed request may have had an effect. Default: `none`. */
  readonly outcome?: Outcome;
  readonly cause?: unknown;
}

/**
 * Makes `instanceof type` accept the errors of every copy of the class. A process has several copies if a bundler or a
 * test runner loads the package again. `name` is explicit, because a minifier renames classes.
 */
export function brandErrorClass(type: { readonly prototype: Error }, name: string): void {
  const brand = Symbol.for(`quorate.${name}`);
  Object.defineProperty(type.prototype, brand, { value: true });
  Object.defineProperty(type, Symbol.hasInstance, {
    value(this: unknown, value: unknown): boolean {
      // A subclass without a brand inherits this method, and must not accept every error of its base class.
      if (this !== type) return Function.prototype[Symbol.hasInstance].call(this, value);
      return typeof value === "object" && value !== null && brand in value;
    },
  });
}

/**
 * The base class of all Quorate errors. Programs should use `code`, `retryable` and `outcome`, not `message`.
 * `instanceof` also recognizes an error from another copy of the package, for this class and for its subclasses.
 */
export class QuorateError extends Error {
  static {
    brandErrorClass(QuorateError, "QuorateError");
  }

  readonly code: ErrorCode;
  readonly retryable: boolean;
  readonly outcome: Outcome;

  constructor(code: ErrorCode, message: string, info: ErrorInfo = {}) {
    super(message, info.cause === undefined ? undefined : { cause: info.cause });
    this.name = "QuorateError";
    this.code = code;
    this.retryable = info.retryable ?? false;
    this.outcome = info.outcome ?? "none";
  }
}

/** Changes an error's outcome to `unknown`. Use it if an earlier step of the same call had an effect. */
export function afterEffect<T>(error: T, effect: string): T | QuorateError {
  if (!(error instanceof QuorateError) || error.outcome === "unknown") return error;
  const { code, message, retryable, cause } = error;
  return new QuorateError(code, `${message} ${effect}`, { outcome: "unknown", retryable, cause });
}

/** Returns an `INVALID_ARGUMENT` error. Adds a full stop if `message` lacks one. */
export function invalidArgument(message: string): QuorateError {
  return new QuorateError("INVALID_ARGUMENT", asSentence(message));
}

/** Throws `INVALID_ARGUMENT` unless `value` is a function. `name` starts the message, as in "The handler". */
export function requireFunction(value: unknown, name: string): void {
  if (typeof value !== "function") {
    throw invalidArgument(`${name} must be a function, but has type ${typeof value}.`);
  }
}

/** Returns the `INVALID_ARGUMENT` error for a file of this package that a bundler has left behind. */
export function bundledError(what: string, cause?: unknown): QuorateError {
  const message =
    `Cannot load ${what}. If the application is bundled, quorate must stay in node_modules: ` +
    'set serverExternalPackages: ["quorate"] in Next.js, external in esbuild, externals in webpack, ' +
    "or ssr.external in Vite. Otherwise, install quorate again on this platform.";
  return new QuorateError("INVALID_ARGUMENT", message, { cause });
}

function asSentence(message: string): string {
  return /[.?]$/.test(message) ? message : `${message}.`;
}

/** Formats Unix milliseconds as ISO 8601. A time outside the range of `Date` is shown as a number. */
export function showTime(timeMs: number): string {
  return new Date(timeMs).toJSON() ?? `${timeMs} ms`;
}
