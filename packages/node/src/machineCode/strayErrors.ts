/**
 * Contains the errors of asynchronous work that a machine starts but cannot wait for. Such an error would otherwise end
 * every node, and end it again when it replays the command.
 */
import { AsyncLocalStorage } from "node:async_hooks";
// Deno has no `promiseHooks`, so a named import would keep the client from loading there.
import v8 from "node:v8";

type Report = (error: unknown) => void;

/** Defined only if the node owns this thread. */
let origin: AsyncLocalStorage<Report | undefined> | undefined;

/** Call this only in a thread that runs nothing but the node. Errors that no machine caused still end the thread. */
export function catchStrayErrorsOfThread(): void {
  const storage = new AsyncLocalStorage<Report | undefined>();
  origin = storage;
  // Node.js also raises an unhandled rejection as an uncaught exception, in the context of the promise.
  process.on("uncaughtException", (error) => {
    const report = storage.getStore();
    if (report === undefined) throw error;
    // Leave the machine's context, because the logger starts asynchronous work that belongs to the node.
    storage.run(undefined, report, error);
  });
}

/**
 * Calls `fn`, and passes later errors of the work that it starts to `report`. In the application's thread, this covers
 * only the promises that are created during the call, because a library must not handle its host's uncaught exceptions.
 */
export function withStrayErrors<T>(report: Report, fn: () => T): T {
  if (origin !== undefined) return origin.run(report, fn);
  const promises: Promise<unknown>[] = [];
  const stop = v8.promiseHooks.onInit((promise) => promises.push(promise));
  try {
    return fn();
  } finally {
    stop();
    for (const promise of promises) promise.catch(report);
  }
}
