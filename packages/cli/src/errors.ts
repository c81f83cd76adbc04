/**
 * Maps errors to exit codes. Scripts depend on the codes, so their meanings must not change. This module recognizes a
 * `QuorateError` by its fields, because `instanceof` would require loading another package.
 */
import { type ErrorCode, errorText, isError, type Outcome } from "@quorate/base";

/** Invalid command-line usage (exit code 2). */
export class UsageError extends Error {
  constructor(message: string) {
    super(message);
    this.name = "UsageError";
  }
}

export const exitCodes: {
  readonly done: 0;
  readonly failed: 1;
  readonly usage: 2;
  readonly unavailable: 3;
  readonly conflict: 4;
  readonly notFound: 5;
  readonly removed: 6;
  readonly storageFault: 70;
  readonly notAcquired: 120;
  readonly leaseLost: 121;
  readonly runnerFailed: 125;
} = {
  done: 0,
  failed: 1,
  usage: 2,
  unavailable: 3,
  conflict: 4,
  notFound: 5,
  removed: 6,
  storageFault: 70,
  notAcquired: 120,
  leaseLost: 121,
  runnerFailed: 125,
};

const exitCodeOfError: Partial<Record<ErrorCode, number>> = {
  ABORTED: exitCodes.unavailable,
  CLOSED: exitCodes.unavailable,
  CONFLICT: exitCodes.conflict,
  DATA_LOST: exitCodes.storageFault,
  GRACE_PERIOD: exitCodes.unavailable,
  INVALID_ARGUMENT: exitCodes.usage,
  UNSUPPORTED_VERSION: exitCodes.storageFault,
  NOT_FOUND: exitCodes.notFound,
  NOT_LEADER: exitCodes.unavailable,
  OVERLOADED: exitCodes.unavailable,
  REMOVED: exitCodes.removed,
  STALE_TERM: exitCodes.conflict,
  STORAGE_FAILED: exitCodes.storageFault,
  TRANSFER_FAILED: exitCodes.unavailable,
  TIMED_OUT: exitCodes.unavailable,
  UNAVAILABLE: exitCodes.unavailable,
  UPGRADE_PENDING: exitCodes.unavailable,
};

/** The fields that identify a `QuorateError`, even if the error comes from another copy of the package. */
export interface ErrorFields {
  readonly code: ErrorCode;
  readonly message: string;
  readonly retryable: boolean;
  readonly outcome: Outcome;
}

export function quorateError(error: unknown): ErrorFields | undefined {
  if (!isError(error)) return undefined;
  if (!("code" in error && "outcome" in error && "retryable" in error)) return undefined;
  return typeof error.code === "string" ? (error as Error & ErrorFields) : undefined;
}

/** An error with a specific exit code. */
export class CommandFailure extends Error {
  readonly exitCode: number;
  readonly code: string;
  readonly retryable: boolean;

  /** If the failure reports a `QuorateError` under another exit code, pass that error as `reason`. */
  constructor(exitCode: number, message: string, reason?: ErrorFields) {
    super(message);
    this.code = reason?.code ?? (exitCode === exitCodes.notFound ? "NOT_FOUND" : "FAILED");
    this.retryable = reason?.retryable ?? false;
    this.name = "CommandFailure";
    this.exitCode = exitCode;
  }
}

/** Returns the value of the `code` field for an error that is printed as JSON. */
export function errorCodeOf(error: unknown): string {
  if (error instanceof CommandFailure) return error.code;
  return quorateError(error)?.code ?? (error instanceof UsageError ? "INVALID_ARGUMENT" : "FAILED");
}

export function exitCodeOf(error: unknown): number {
  if (error instanceof CommandFailure) return error.exitCode;
  if (error instanceof UsageError) return exitCodes.usage;
  const fields = quorateError(error);
  return (fields && exitCodeOfError[fields.code]) ?? exitCodes.failed;
}

/** Returns `none` only for errors that are known to occur before any effect. */
export function outcomeOf(error: unknown): Outcome {
  const withoutEffect: readonly number[] = [
    exitCodes.usage,
    exitCodes.conflict,
    exitCodes.notFound,
    exitCodes.notAcquired,
  ];
  return quorateError(error)?.outcome ?? (withoutEffect.includes(exitCodeOf(error)) ? "none" : "unknown");
}

/**
 * `lock` uses one exit code for its own failures, so that a script can distinguish those failures from
 * failures of the child command.
 */
export function runnerExitCodeOf(error: unknown): number {
  return error instanceof CommandFailure ? error.exitCode : exitCodes.runnerFailed;
}

/** What the user should do if the outcome of a command is unknown, by command name. */
const retryAdvice: Readonly<Record<string, string>> = {
  put: "use --if-revision or --if-absent so that the write cannot apply twice",
  delete: "use --if-revision so that the deletion cannot apply twice",
  txn: "add a comparison so that no write can apply twice",
  import: "run the import again, which skips the keys that are already copied",
  limits: "run quorate limits to see the current limits",
  member: "use --if-index so that the change cannot apply twice",
  node: "run quorate member list to see whether this node joined. Restarting the node is safe",
  transfer: "run quorate status to see the current leader",
  lease: "run quorate lease show to see the current state",
  session: "run quorate session list to see the open sessions",
};

/** Returns the error message, with advice if the outcome is unknown. */
export function errorMessage(error: unknown, command = ""): string {
  const fields = quorateError(error);
  if (fields?.outcome === "unknown") {
    const advice = Object.hasOwn(retryAdvice, command)
      ? retryAdvice[command]
      : "retry only if the command is safe to run twice";
    return `${fields.message} The outcome is unknown: ${advice}.`;
  }
  return errorText(error);
}

/** Refuses a command that pauses or signals other processes. */
export function requireSignals(): void {
  if (process.platform === "win32") {
    throw new UsageError(
      "This command needs POSIX signals and process groups, which Windows lacks. Run it in WSL.",
    );
  }
}
