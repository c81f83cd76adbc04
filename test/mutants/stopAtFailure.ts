/** Skips the rest of a file after its first failure. Vitest's `bail` would also stop the files of other mutants. */
import { beforeEach } from "vitest";

let hasFailed = false;

beforeEach(({ onTestFailed, skip }) => {
  skip(hasFailed, "the mutant is already killed");
  onTestFailed(() => {
    hasFailed = true;
  });
});
