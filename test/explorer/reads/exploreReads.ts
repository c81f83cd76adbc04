/**
 * Searches random schedules of two to six cores for a stale read. The schedules combine elections with membership
 * changes, snapshots and restarts, which the exhaustive explorer omits and the simulator rarely lines up.
 */
import { votersOnly } from "@quorate/raft";
import { createRandom, type DeterministicRandom } from "@quorate/sim-cluster/random";
import { configurationFor } from "../../raft/core/harness/cluster.ts";
import { boot, emptyDirectory, tick } from "./driver.ts";
import { manySteps, runEpisode } from "./episodes.ts";
import { drawProbabilities, type Run } from "./model.ts";
import { exchange } from "./network.ts";

/** A run takes only milliseconds, so a seed stands for many. */
export const runsPerSeed = 100;
export const episodesPerRun = 40;

interface Options {
  readonly runs?: number;
  readonly episodes?: number;
  /** Called whenever a run reaches a probe. */
  readonly reach?: Run["reach"];
}

/** Throws at the first violation. */
export function exploreReads(seed: number, options: Options = {}): void {
  const { runs = runsPerSeed, episodes = episodesPerRun, reach = () => {} } = options;
  for (let number = 1; number <= runs; number += 1) {
    const run = createRun(createRandom(seed, `reads ${number}`), reach);
    try {
      tick(run, run.nodes[0]!);
      exchange(run, run.nodes, manySteps);
      for (let episode = 0; episode < episodes; episode += 1) runEpisode(run);
    } catch (error) {
      if (process.env.QUORATE_TEST_TRACE) printHistory(run);
      throw new Error(`${error} in run ${number}`, { cause: error });
    }
  }
}

function createRun(random: DeterministicRandom, reach: Run["reach"]): Run {
  const size = random.pick([2, 3, 3, 4, 4, 4, 5, 5, 5, 6]);
  const voterCount = random.pick([1, 2, 3, 3, 3, 3, 4, 4, 5]);
  const members = configurationFor([..."abcdef"].slice(0, size)).voters;
  const learners = members
    .slice(voterCount)
    .map((member) => ({ ...member, promotes: false, replaces: undefined }));
  const run: Run = {
    random,
    probabilities: drawProbabilities(random),
    bootstrap: { ...votersOnly(members.slice(0, voterCount)), learners },
    nodes: [],
    queue: [],
    delayed: [],
    lastId: 0,
    committed: [],
    leaders: new Map(),
    history: [],
    reach,
  };
  for (const { id } of members) run.nodes.push(boot(run, emptyDirectory(id)));
  return run;
}

function printHistory({ history }: Run): void {
  const withoutData = (key: string, value: unknown): unknown => (key === "data" ? undefined : value);
  for (const [id, event] of history) process.stdout.write(`${id} ${JSON.stringify(event, withoutData)}\n`);
}
