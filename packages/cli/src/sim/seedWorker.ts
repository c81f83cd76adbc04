/** A worker thread of `quorate sim`. Any error other than an invariant violation terminates the thread. */
import { parentPort } from "node:worker_threads";
import { runSeed, type SeedTask } from "./seedRun.ts";

parentPort?.on("message", (task: SeedTask) => {
  runSeed(task).then(
    (outcome) => parentPort?.postMessage(outcome),
    (error: unknown) => {
      // Throw outside the promise, so that the parent receives an "error" event.
      setImmediate(() => {
        throw error;
      });
    },
  );
});
