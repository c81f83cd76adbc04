import { availableParallelism } from "node:os";
import { Worker } from "node:worker_threads";
import { readCache, updateCache } from "./cache.ts";
import type { Mutant } from "./mutant.ts";
import type { SearchResult } from "./search.ts";

/** Searches with one worker thread per core. Calls `onResult` when the search for a mutant ends. */
export async function searchAll(
  mutants: readonly Mutant[],
  onResult: (mutant: Mutant, searched: SearchResult) => void,
): Promise<void> {
  const queue = mutants.values();
  const workers = Array.from(
    { length: Math.min(availableParallelism(), mutants.length) },
    () => new Worker(new URL("./searchWorker.js", import.meta.url)),
  );
  const work = async (worker: Worker): Promise<void> => {
    for (const mutant of queue) {
      const result = await searchInWorker(worker, mutant.name, readCache().seeds[mutant.id]);
      updateCache(({ seeds }) => {
        if (result.seed !== undefined) seeds[mutant.id] = result.seed;
      });
      onResult(mutant, result);
    }
  };
  try {
    await Promise.all(workers.map(work));
  } finally {
    await Promise.all(workers.map((worker) => worker.terminate()));
  }
}

function searchInWorker(worker: Worker, name: string, firstSeed: number | undefined): Promise<SearchResult> {
  return new Promise((resolve, reject) => {
    const settle = (): void => {
      worker.off("message", succeed);
      worker.off("error", fail);
      worker.off("exit", exit);
    };
    const succeed = ({ searched }: { searched: SearchResult }): void => {
      settle();
      resolve(searched);
    };
    const fail = (error: Error): void => {
      settle();
      reject(new Error(`The search for "${name}" could not be run: ${error.message}`, { cause: error }));
    };
    const exit = (code: number): void => fail(new Error(`its thread ended with code ${code}`));
    worker.on("message", succeed);
    worker.on("error", fail);
    worker.on("exit", exit);
    worker.postMessage({ name, firstSeed });
  });
}
