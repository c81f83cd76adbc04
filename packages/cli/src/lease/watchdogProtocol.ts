/** The messages that `quorate lock` and `quorate schedule run` exchange with their watchdog process. */
import { uptime } from "node:os";

export interface GuardedCommand {
  readonly argv: readonly [command: string, ...args: string[]];
  readonly environment: NodeJS.ProcessEnv;
  /** The time between SIGTERM and the deadline. */
  readonly graceMs: number;
}

export type CommandResult =
  | { readonly kind: "exited"; readonly code: number }
  /** The command was stopped because the lease was lost or about to expire, or because a handover was requested. */
  | { readonly kind: "lost" }
  | { readonly kind: "notStarted"; readonly code: 126 | 127; readonly message: string };

/**
 * A point in time, measured on clocks that all processes share. A relative delay would ignore the time that the message
 * spends in the pipe.
 */
export interface Deadline {
  readonly monotonicMs: number;
  /** Unlike the monotonic clock, the uptime advances while the machine is suspended. */
  readonly uptimeMs: number;
}

/** Sets the time at which the watchdog kills the process group. The first message also contains the command. */
export interface WatchdogRequest {
  readonly killAt: Deadline;
  readonly command?: GuardedCommand;
}

/** A `CommandResult` is the last message. It means that the command's process group is empty. */
export type WatchdogEvent =
  | { readonly kind: "ready" }
  | { readonly kind: "started"; readonly groupId: number }
  | { readonly kind: "waitingForGroup" }
  | CommandResult;

/** Some systems report the uptime in whole seconds. */
const uptimeResolutionMs = 1_000;

/**
 * Returns the deadline that is `remainingMs()` from now. Reads the clocks before it calls `remainingMs`, so a pause
 * between the two steps can only make the deadline earlier.
 */
export function deadlineAfter(remainingMs: () => number): Deadline {
  const { monotonicMs, uptimeMs } = now();
  // Cap the delay, because JSON cannot represent Infinity.
  const delayMs = Math.min(remainingMs(), Number.MAX_SAFE_INTEGER);
  return { monotonicMs: monotonicMs + delayMs, uptimeMs: uptimeMs + delayMs + uptimeResolutionMs };
}

/** Returns a negative number if the deadline has passed. */
export function msUntil(deadline: Deadline): number {
  const { monotonicMs, uptimeMs } = now();
  return Math.min(deadline.monotonicMs - monotonicMs, deadline.uptimeMs - uptimeMs);
}

function now(): Deadline {
  return { monotonicMs: Number(process.hrtime.bigint()) / 1e6, uptimeMs: uptime() * 1_000 };
}
