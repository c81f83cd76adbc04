/**
 * Uses `node:diagnostics_channel` to publish trace events for requests and for work functions. Without subscribers,
 * nothing is published.
 */
import { type TracingChannel, tracingChannel } from "node:diagnostics_channel";
import type { RequestTrace, WorkTrace } from "./api/metrics.ts";

export const requestChannel: TracingChannel<unknown, RequestTrace> = tracingChannel("quorate:request");
export const workChannel: TracingChannel<unknown, WorkTrace> = tracingChannel("quorate:work");

export function isTraced(channel: typeof requestChannel | typeof workChannel): boolean {
  // Check each of the five underlying channels, because not every runtime has `TracingChannel.hasSubscribers`.
  const { start, end, asyncStart, asyncEnd, error } = channel;
  return (
    start.hasSubscribers ||
    end.hasSubscribers ||
    asyncStart.hasSubscribers ||
    asyncEnd.hasSubscribers ||
    error.hasSubscribers
  );
}

/** Traces `run`. Its result is not published, because it can contain stored values and tokens. */
export async function traced<Trace extends object, T>(
  channel: TracingChannel<unknown, Trace>,
  trace: Trace,
  run: () => T | Promise<T>,
): Promise<T> {
  let result: T | undefined;
  await channel.tracePromise(async () => {
    result = await run();
  }, trace);
  return result as T;
}
