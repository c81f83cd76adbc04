import { availableParallelism } from "node:os";
import { Worker } from "node:worker_threads";
import type { SeedOutcome, SeedTask } from "./seedRun.ts";

/**
 * Runs seeds in parallel, with up to one worker thread per CPU core, and reports the outcomes in seed order. Once a
 * seed has failed, no further seed is started. The seeds that are already running still finish.
 */
export async function runSeeds(
  tasks: readonly SeedTask[],
  report: (outcome: SeedOutcome) => void,
  startWorker: () => Worker = () => new Worker(new URL("./seedWorker.js", import.meta.url)),
): Promise<void> {
  const workers = Array.from({ length: Math.min(availableParallelism(), tasks.length) }, startWorker);
  const outcomes: SeedOutcome[] = [];
  const queue = tasks.entries();
  let reported = 0;
  let failedAt = tasks.length;
  const done = (at: number, outcome: SeedOutcome): void => {
    outcomes[at] = outcome;
    if (outcome.failure !== undefined) failedAt = Math.min(failedAt, at);
    for (
      let next = outcomes[reported];
      next !== undefined && reported <= failedAt;
      next = outcomes[reported]
    ) {
      report(next);
      reported += 1;
      delete outcomes[reported - 1];
    }
  };
  const work = async (worker: Worker): Promise<void> => {
    for (const [at, task] of queue) {
      if (at > failedAt) return;
      done(at, await runOnWorker(worker, task));
    }
  };
  try {
    await Promise.all(workers.map(work));
  } finally {
    await Promise.all(workers.map((worker) => worker.terminate()));
  }
}

function runOnWorker(worker: Worker, task: SeedTask): Promise<SeedOutcome> {
  const { seed } = "schedule" in task ? task.schedule : task;
  return new Promise((resolve, reject) => {
    const settle = (): void => {
      worker.off("message", succeed);
      worker.off("error", fail);
      worker.off("exit", exit);
    };
    const succeed = (outcome: SeedOutcome): void => {
      settle();
      resolve(outcome);
    };
    const fail = (error: Error): void => {
      settle();
      reject(new Error(`Seed ${seed} could not be run: ${error.message}`, { cause: error }));
    };
    const exit = (code: number): void => fail(new Error(`the worker thread exited with code ${code}`));
    worker.on("message", succeed);
    worker.on("error", fail);
    worker.on("exit", exit);
    worker.postMessage(task);
  });
}
