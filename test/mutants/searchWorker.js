/** Receives a mutant's name, and replies with the search result. */
import { parentPort } from "node:worker_threads";
import { openSources } from "../harness/openSources.js";

const { load } = await openSources();
const { searchSeeds } = await load("test/mutants/search.ts");
const { mutants } = await load("test/mutants/catalogue.ts");

parentPort.on("message", ({ name, firstSeed }) => {
  const mutant = mutants.find((one) => one.name === name);
  searchSeeds(mutant, firstSeed).then(
    (searched) => parentPort.postMessage({ name, searched }),
    (error) => {
      // Throw outside the promise, so that the parent gets an `error` event.
      setImmediate(() => {
        throw error;
      });
    },
  );
});
