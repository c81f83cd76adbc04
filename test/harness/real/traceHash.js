/**
 * Prints the trace hash of one seed for each simulator layer. Usage: `node traceHash.js SEED [worker]`. With
 * `worker`, the simulation runs in a worker thread.
 */
import { isMainThread, parentPort, Worker, workerData } from "node:worker_threads";
import { simulate } from "@quorate/sim";

async function hashesOf(seed) {
  const hashes = [];
  for (const layer of ["raft", "store"]) {
    const { traceHash, violations } = await simulate({ seed, nodes: 3, layer, durationMs: 2_000 });
    hashes.push(violations.length === 0 ? traceHash : `violated: ${violations[0].sentence}`);
  }
  return hashes.join(" ");
}

if (!isMainThread) parentPort.postMessage(await hashesOf(workerData));
else {
  const seed = Number(process.argv[2]);
  const where = process.argv[3];
  const hashes =
    where === "worker"
      ? await new Promise((resolve, reject) => {
          new Worker(new URL(import.meta.url), { workerData: seed })
            .on("message", resolve)
            .on("error", reject);
        })
      : await hashesOf(seed);
  process.stdout.write(`${hashes}\n`);
}
