/** The entry point of `quorate`. Every error becomes a message on standard error and an exit code. */

import { closeSync, fstatSync, writeFileSync, writeSync } from "node:fs";
import { isatty } from "node:tty";
import { isError, release } from "@quorate/base";
import { runOf } from "./commandSpec.ts";
import {
  CommandFailure,
  errorCodeOf,
  errorMessage,
  exitCodeOf,
  exitCodes,
  outcomeOf,
  quorateError,
  runnerExitCodeOf,
} from "./errors.ts";
import { requireOptionalPackages } from "./optionalPackages.ts";
import {
  type ErrorContext,
  errorContextOf,
  type Invocation,
  parseInvocation,
  requireUtf8,
} from "./program.ts";
import { escapeOutput } from "./terminal.ts";

async function run(invocation: Invocation): Promise<number> {
  if (invocation.kind === "help") {
    process.stdout.write(invocation.text);
    return exitCodes.done;
  }
  if (invocation.kind === "version") {
    process.stdout.write(`${release}\n`);
    return exitCodes.done;
  }
  const { spec, row, positionals, options } = invocation;
  requireOptionalPackages(spec);
  return (await (await runOf(spec, row))(positionals, options)) ?? exitCodes.done;
}

function report(error: unknown, { command, json }: ErrorContext): void {
  const message = errorMessage(error, command);
  if (json) {
    const fields = quorateError(error);
    const code = errorCodeOf(error);
    const retryable = (error instanceof CommandFailure ? error : fields)?.retryable ?? false;
    const outcome = outcomeOf(error);
    process.stderr.write(`${JSON.stringify({ error: { code, message: message, retryable, outcome } })}\n`);
    return;
  }
  // Print a stack trace only for programming errors.
  const isFault = !isError(error) || /^(Type|Range|Reference|Syntax)Error$/.test(error.name);
  process.stderr.write(`quorate: ${isFault && isError(error) ? error.stack : message}\n`);
}

async function main(args: readonly string[]): Promise<void> {
  escapeOutput();
  // These flags derive from the schema of `join()`, which is too slow to load for every command.
  const nodeFlags = args.includes("node") ? (await import("./node/flags.ts")).nodeFlags : {};
  const errorContext = errorContextOf(args, nodeFlags);
  if (errorContext.command === "node") setProcessTitle(["quorate", ...args]);
  // Make new files private, including those of LevelDB. Skip this step if quorate runs a child command, because the
  // child must inherit the user's umask.
  if (errorContext.command !== "lock" && errorContext.command !== "schedule") process.umask(0o077);
  process.once("exit", detachClosedTerminal);
  // Handle output errors, so that a closed pipe (as with `| head`) does not count as a failure.
  const failureCode = errorContext.command === "lock" ? exitCodes.runnerFailed : exitCodes.failed;
  for (const output of [process.stdout, process.stderr]) {
    output.on("error", (error) => onOutputError(error, failureCode));
  }
  // The library's timers do not keep the process alive. This timer keeps the process running until the command
  // finishes.
  const alive = setInterval(() => {}, 60_000);
  try {
    requireUtf8(args);
    process.exitCode = await run(parseInvocation(args, nodeFlags));
  } catch (error) {
    process.exitCode = errorContext.command === "lock" ? runnerExitCodeOf(error) : exitCodeOf(error);
    report(error, errorContext);
  } finally {
    clearInterval(alive);
  }
  // A server must exit even if its output is not being read or one of its components did not close in time.
  if (errorContext.command === "node" || errorContext.command === "cluster") {
    await (await import("./serverOutput.ts")).flushAndExit();
  }
}

/**
 * Closes the descriptors of a terminal that no longer exists. Otherwise, Node.js would try to restore the terminal's
 * settings at exit, and would abort when that fails.
 */
function detachClosedTerminal(): void {
  for (const fd of [0, 1, 2]) {
    try {
      if (fstatSync(fd).isCharacterDevice() && !isatty(fd)) closeSync(fd);
    } catch {
      // The descriptor is closed already.
    }
  }
}

/** Sets the command line that `ps` shows, regardless of how the node was started. */
function setProcessTitle(words: readonly string[]): void {
  process.title = words.join(" ");
  try {
    // Reset the short process name, which was overwritten by setting `process.title`. Spaces in that name confuse
    // parsers of /proc/PID/stat.
    writeFileSync("/proc/self/comm", "quorate");
  } catch {
    // This system has no /proc.
  }
}

/**
 * Exits if the output cannot be written, for example because the disk is full. The command may already have taken
 * effect.
 */
function onOutputError(error: NodeJS.ErrnoException, exitCode: number): void {
  if (error.code === "EPIPE" || error.code === "EIO") return;
  try {
    writeSync(2, `quorate: Cannot write the output (${error.message}). The command may have taken effect.\n`);
  } catch {
    // Standard error is not writable, so only the exit code reports the failure.
  }
  process.exit(exitCode);
}

void main(process.argv.slice(2));
