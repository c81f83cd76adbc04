/** Skips the tests that would start after the end of a search. Cancelling would lose a running test's failure. */
import { aroundEach, inject } from "vitest";

declare module "vitest" {
  interface ProvidedContext {
    /** In milliseconds since the epoch. Absent outside a search. */
    searchEndMs?: number;
  }
}

const endMs = inject("searchEndMs");
// A test may replace `Date`.
const { now } = Date;

if (endMs !== undefined) {
  aroundEach((runTest, { skip }) => (now() < endMs ? runTest() : skip("the time is up")));
}
