/**
 * Gives fast-check a fixed seed, so that a commit always gets the same test results. Several property tests assert that
 * their generated inputs reach certain cases, and a random seed occasionally misses one. To try other inputs, set
 * `QUORATE_TEST_PROPERTY_SEED` to an integer or to `random`.
 */
import fc from "fast-check";

const seed = process.env.QUORATE_TEST_PROPERTY_SEED ?? "1";
if (!/^(random|-?\d+)$/.test(seed))
  throw new Error(`QUORATE_TEST_PROPERTY_SEED must be an integer or "random", but is "${seed}".`);
if (seed !== "random") fc.configureGlobal({ seed: Number(seed) });
