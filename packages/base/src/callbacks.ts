/**
 * Helpers that call application callbacks and catch their errors. A failing callback therefore cannot end the process
 * or interrupt the caller.
 */
import { inspect } from "node:util";
import { QuorateError } from "./errors.ts";
import { type Clock, type LogFields, type Logger, silentLogger } from "./ports.ts";
import { InvariantError } from "./pure/invariant.ts";
import { errorText, escapeControls, escapeLines, propertiesOf } from "./pure/values.ts";

/** Calls `fn` synchronously. If it throws or rejects, calls `onError` in a later microtask. */
export function callGuarded(fn: () => unknown, onError: (error: unknown) => void): void {
  new Promise((resolve) => resolve(fn())).catch(onError);
}

/**
 * Calls a callback whose result nobody awaits. If it throws or rejects, emits a process warning with the code
 * `QUORATE_CALLBACK_FAILED`. A log line would not be enough, because the default logger is silent.
 */
export function callListener(name: string, fn: () => unknown): void {
  callGuarded(fn, (error) => warn(`The ${name} callback failed.`, error));
}

const levels = ["debug", "info", "warn", "error"] as const;
const guardedLoggers = new WeakSet<Logger>([silentLogger]);

/**
 * Returns a logger that never throws or rejects. Only the first failure of `logger` causes a process warning.
 * Throws `INVALID_ARGUMENT` if `logger` lacks one of the four logging methods.
 */
export function guardLogger(logger: Logger = silentLogger): Logger {
  if (guardedLoggers.has(logger)) return logger;
  const missing = levels.find((level) => typeof logger?.[level] !== "function");
  if (missing !== undefined) {
    throw new QuorateError("INVALID_ARGUMENT", `logger.${missing} must be a function.`);
  }
  let hasFailed = false;
  const onError = (error: unknown): void => {
    if (!hasFailed) warn("The logger failed. Further failures are not reported.", error);
    hasFailed = true;
  };
  const method = (level: keyof Logger) => (fields: LogFields, message: string) =>
    callGuarded(
      () => logger[level]("err" in fields ? { ...fields, err: loggable(fields.err) } : fields, message),
      onError,
    );
  const guarded = {
    debug: method("debug"),
    info: method("info"),
    warn: method("warn"),
    error: method("error"),
  };
  guardedLoggers.add(guarded);
  return guarded;
}

const maxCauses = 4;

/**
 * Copies only the name, message, stack, code and cause of an error. pino would log every property, and the errors of
 * HTTP and database clients carry the request with its credentials.
 */
function loggable(error: unknown, depth = 0): Error {
  const { name = "Error", stack, code, cause } = propertiesOf(error);
  const options = cause === undefined || depth === maxCauses ? {} : { cause: loggable(cause, depth + 1) };
  return Object.assign(
    new Error(errorText(error), options),
    { name, stack },
    code === undefined ? {} : { code },
  );
}

function warn(message: string, error: unknown): void {
  emitWarning("QUORATE_CALLBACK_FAILED", message, inspect(error, { customInspect: false }));
}

/**
 * Emits a process warning that may quote a user's text. The message becomes one line, and `detail` is indented, so that
 * no part of them looks like another line of the log.
 */
export function emitWarning(code: string, message: string, detail?: string): void {
  process.emitWarning(escapeControls(message), {
    code,
    ...(detail !== undefined && { detail: escapeLines(detail).replace(/^/gm, "  ") }),
  });
}

/** Converts an exception that stops the node to the error that `closed` rejects with. */
export function asStopReason(error: unknown): QuorateError {
  if (error instanceof QuorateError) return error;
  if (error instanceof InvariantError) {
    return new QuorateError(
      "INVARIANT_VIOLATED",
      `${error.message}. Please report this bug and include the node's log.`,
      {
        cause: error,
      },
    );
  }
  const text = errorText(error);
  return new QuorateError("STATE_MACHINE_FAILED", `The state machine or an event listener threw: ${text}.`, {
    cause: error,
  });
}

/**
 * Wraps a logger for events that clients can cause at will. Passes on at most 20 records of each level in 10 seconds.
 * After a gap, the next record has the number of dropped records in the field `omitted`.
 */
export function limitLogger(logger: Logger, clock: Pick<Clock, "nowMs">): Logger {
  const limited = (level: keyof Logger): Logger["info"] => {
    let count = 0;
    let endMs = -Infinity;
    return (fields, message) => {
      let omitted = 0;
      if (clock.nowMs() >= endMs) [omitted, count, endMs] = [count - 20, 0, clock.nowMs() + 10_000];
      if (++count <= 20) logger[level](omitted > 0 ? { ...fields, omitted } : fields, message);
    };
  };
  return { debug: limited("debug"), info: limited("info"), warn: limited("warn"), error: limited("error") };
}
