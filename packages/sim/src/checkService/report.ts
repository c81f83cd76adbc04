/** What a search tells besides a failure: how far it is, what it has seen, and what it has skipped. */
import { writeFile } from "node:fs/promises";
import { type Cancel, emitWarning, monotonicMs, timers } from "@quorate/base";
import type { UncaughtError } from "../nodejs/runtime/run.ts";
import { counted, duration } from "../story/story.ts";
import { messageOf } from "../virtualCluster/failure.ts";
import type { ServiceFaultKind } from "./faults.ts";

/** The result of a check that passes. */
export interface ServiceReport {
  readonly runs: number;
  /** The number of faults that occurred in these runs. */
  readonly faults: number;
  /** The same number for each kind that occurred. */
  readonly faultsByKind: Readonly<Partial<Record<ServiceFaultKind, number>>>;
  readonly virtualMs: number;
  /** Each distinct uncaught error that killed a replica, up to 10. See the option `failOnUncaughtError`. */
  readonly uncaughtErrors: readonly UncaughtErrorReport[];
  /** The number of calls, timers, HTTP routes and SQL statements at which the search could aim a fault. */
  readonly callSites: number;
  /** Describes those that got no fault. The ones that run repeatedly come first. */
  readonly callSitesWithoutFault: readonly string[];
}

/**
 * An uncaught error that killed a replica. Errors count as one if they differ only in numbers, or if one line has
 * thrown them with the same code or name.
 */
export interface UncaughtErrorReport {
  /** The code or name of the error, the first line of its message, and the emitter of an `error` event. */
  readonly message: string;
  /**
   * The file and line of the application that threw the error, such as `shop.js:10`. For an error from a library, it
   * is the line that last led there. It is "" if there is none.
   */
  readonly place: string;
  /** How often the error killed a replica. */
  readonly count: number;
  /** The value for the option `replay` that repeats the error. */
  readonly replay: string;
}

/** Each costs a run to find its line. */
export const maxUncaughtErrors = 10;
/** The share of call sites without a fault above which a check warns. */
const maxSkippedShare = 0.25;

/** Returns the same text for errors that have the same cause. */
export function identityOf(uncaught: UncaughtError): string {
  const [kind, ...details] = messageOf(uncaught).split(":");
  return `${kind} ${uncaught.thrownAt || details.join().replace(/[\w-]*\d[\w-]*/g, "#")}`;
}

export function warnOfUncaughtErrors({ uncaughtErrors }: ServiceReport): void {
  for (const { count, message, place, replay } of uncaughtErrors) {
    emitWarning(
      "QUORATE_UNCAUGHT_ERROR",
      `Replicas died ${counted(count, "time")} of an uncaught error${place && ` at ${place}`}: ${message} ` +
        `(for its story, add the options failOnUncaughtError: true, replay: "${replay}")`,
    );
  }
}

export function warnOfSkippedSites({ callSites, callSitesWithoutFault: skipped, runs }: ServiceReport): void {
  if (skipped.length <= maxSkippedShare * callSites) return;
  emitWarning(
    "QUORATE_SKIPPED_CALL_SITES",
    `${skipped.length} of ${counted(callSites, "call site")} got no fault in ${counted(runs, "run")}, such as ` +
      `${skipped[0]}. The result lists them in callSitesWithoutFault. Raise runs.`,
  );
}

/** This is no error, because a list that only omits some kinds has others that do not apply to every service. */
export function warnOfSkippedKinds(report: ServiceReport, requested: readonly ServiceFaultKind[]): void {
  const skipped = requested.filter((kind) => report.faultsByKind[kind] === undefined);
  if (skipped.length === 0) return;
  emitWarning(
    "QUORATE_SKIPPED_FAULTS",
    `These faults never occurred in ${counted(report.runs, "run")}: ${skipped.join(", ")}. ` +
      "Raise runs, or remove them from faults if the service makes no call that they can affect.",
  );
}

export function warnOfSerialRequests(): void {
  emitWarning(
    "QUORATE_SERIAL_REQUESTS",
    "No two requests of the load overlapped, so the check could not find a race between requests. " +
      "Run several loops with Promise.all, or do not await each request.",
  );
}

/** Must be called outside a run, so that its timer is real. Returns the function that ends the display. */
export async function showProgress(search: { readonly progress: string }): Promise<Cancel | undefined> {
  const { env, stderr } = process;
  const isInRunner = Boolean(env.VITEST ?? env.JEST_WORKER_ID ?? env.NODE_TEST_CONTEXT);
  // A test runner's worker writes to a pipe, but can open the terminal if the runner has one.
  const [terminal] = isInRunner ? await Promise.allSettled([writeFile("/dev/tty", "", { flag: "r+" })]) : [];
  if (env.CI || !(stderr.isTTY || terminal?.status === "fulfilled")) return undefined;
  // A test runner redraws the last lines of the terminal itself, and prints whole lines above them.
  const [everyMs, erase, end] = isInRunner ? [10_000, "", "\n"] : [2_000, "\x1b[K", "\r"];
  const startMs = monotonicMs();
  const text = (): string => `checkService: ${search.progress}, ${duration(monotonicMs() - startMs)}`;
  const timer = timers.setInterval(() => stderr.write(erase + text() + end), everyMs).unref();
  return () => {
    timers.clearInterval(timer);
    if (monotonicMs() - startMs >= everyMs) stderr.write(erase);
  };
}
