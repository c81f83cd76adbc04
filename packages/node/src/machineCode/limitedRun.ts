/** Runs application code with a time limit, and recognizes the errors that depend on the node instead of the input. */
import { inspect, types } from "node:util";
import { type Context, createContext, Script } from "node:vm";

let sandbox: { readonly context: Context; readonly script: Script } | undefined;

/** Calls `fn`. If the call takes longer than `timeoutMs`, terminates it and throws. `fn` cannot catch that. */
export function runWithin<T>(timeoutMs: number, fn: () => T): T {
  sandbox ??= { context: createContext(), script: new Script("fn()") };
  const { context, script } = sandbox;
  context.fn = fn;
  try {
    return script.runInContext(context, { timeout: timeoutMs, displayErrors: false });
  } finally {
    context.fn = undefined;
  }
}

export function isTimeout(error: unknown): boolean {
  return types.isNativeError(error) && "code" in error && error.code === "ERR_SCRIPT_EXECUTION_TIMEOUT";
}

const exhaustion = /^(Maximum call stack size exceeded|Array buffer allocation failed)/;
const maxCauses = 8;

/** Returns true if the error or one of its causes says that the stack or the memory ran out. */
export function isExhaustion(error: unknown): boolean {
  let each = error;
  for (let depth = 0; depth < maxCauses && types.isNativeError(each); depth += 1) {
    // The name is checked too, because an application's own message may quote text from a command.
    if (each.name === "RangeError" && exhaustion.test(each.message)) return true;
    each = each.cause;
  }
  return false;
}

export function messageOf(error: unknown): string {
  return types.isNativeError(error) && typeof error.message === "string" ? error.message : inspect(error);
}
