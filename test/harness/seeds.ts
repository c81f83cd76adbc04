/** Defines random tests. They run fixed seeds in CI, and new seeds in `pnpm test:search`. */
import { it } from "vitest";
import { firstSeed, fullTag, hasFixedSeeds, randomTag, replayedSizes } from "./settings.ts";

export interface Seeds {
  readonly count: number;
  /** How many of them a file of the gate runs there. The full run adds the others. Default: a third. */
  readonly inGate?: number;
  /** The lengths of a run, such as a number of steps or a duration of faults. Each may be as low as 0. */
  readonly sizes?: readonly number[];
}

type Run = (seed: number, ...sizes: number[]) => unknown;

interface Failure {
  readonly sizes: readonly number[];
  readonly error: unknown;
}

/** Defines a test for each seed. A failure ends with a command that replays it. On new seeds, it is shrunk first. */
export function itWithSeeds(title: string, seeds: Seeds, run: Run): void {
  const { count, inGate = Math.ceil(count / 3), sizes = [] } = seeds;
  const isReplay = replayedSizes.length > 0;
  let hasFailed = false;
  for (let seed = firstSeed; seed < firstSeed + count; seed += 1) {
    const name = `${title}, seed ${seed}`;
    const tags = seed < firstSeed + inGate ? [randomTag] : [randomTag, fullTag];
    it(name, { tags }, async ({ task, skip }) => {
      // One bug often fails many seeds, and shrinking each would use up the search.
      skip(hasFailed && !hasFixedSeeds, "an earlier seed has failed");
      const first = await failureOf(run, seed, isReplay ? replayedSizes : sizes);
      if (first === undefined) return;
      hasFailed = true;
      const failure = hasFixedSeeds || isReplay ? first : await shrink(run, seed, first);
      const pattern = `${name.replace(/[^\w ,-]/g, ".")}$`;
      const variable = `QUORATE_TEST_SEED=${[seed, ...failure.sizes].join("/")}`;
      const replay = `${variable} node_modules/.bin/vitest run ${task.file.name} -t '${pattern}'`;
      throw new Error(`${failure.error}\nReplay: ${replay}`, { cause: failure.error });
    });
  }
}

async function failureOf(run: Run, seed: number, sizes: readonly number[]): Promise<Failure | undefined> {
  try {
    // As in a property of fast-check.
    if ((await run(seed, ...sizes)) === false) throw new Error("The test returned false.");
    return undefined;
  } catch (error) {
    return { sizes, error };
  }
}

/** Bisects each size in turn. */
export async function shrink(run: Run, seed: number, failure: Failure): Promise<Failure> {
  let smallest = failure;
  for (const at of failure.sizes.keys()) {
    let passed = -1;
    for (
      let size = 0;
      size > passed && size < smallest.sizes[at]!;
      size = (passed + smallest.sizes[at]!) >> 1
    ) {
      const smaller = await failureOf(run, seed, smallest.sizes.with(at, size));
      if (smaller !== undefined && kindOf(smaller) === kindOf(failure)) smallest = smaller;
      else passed = size;
    }
  }
  return smallest;
}

/** A run that is too short can fail for another reason, such as a check that it did some work. */
function kindOf({ error }: Failure): string {
  return String(error).replace(/[\d\n].*/s, "");
}
