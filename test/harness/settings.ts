/** The settings of a test run. CONTRIBUTING.md lists their variables. */

/** True under `pnpm nightly`, where some tests add cases or repetitions. A nightly part must list their files. */
export const isNightly: boolean = process.env.QUORATE_TEST_NIGHTLY !== undefined;

const given = process.env.QUORATE_TEST_SEED;
if (given !== undefined && !/^\d+(\/\d+)*$/.test(given)) {
  throw new Error(
    `QUORATE_TEST_SEED must be a seed, or a seed and sizes such as 17/0/250, but is "${given}".`,
  );
}
const [seed = 1, ...sizes] = given?.split("/").map(Number) ?? [];

/** False in a search and in a replay. Only the fixed seeds must reach the rare cases that a test counts. */
export const hasFixedSeeds: boolean = given === undefined;
export const firstSeed: number = seed;
/** The sizes of a shrunk run that is replayed. See `itWithSeeds`. */
export const replayedSizes: readonly number[] = sizes;

/** The Vitest tag of the tests that take their seed from `firstSeed`. */
export const randomTag = "random";
/** The Vitest tag of a test in a file of the gate that only the full run includes. */
export const fullTag = "full";
/** The folder in which a search saves its failures. */
export const failuresFolder = "search-results";
