import type { DeterministicRandom } from "../world/chance.ts";
import { clientCutDirections, type NetworkFault, type Path, partitionShapes } from "./fault.ts";
import type { FaultyCluster } from "./faultyCluster.ts";
import { cutsOf } from "./partitions.ts";

/** Twice the longest election timeout of the nodes. */
const longestGapMs = 600;
const maxGaps = 64;

export function generateNetworkFault(
  kind: NetworkFault["kind"],
  cluster: FaultyCluster,
  node: string,
  random: DeterministicRandom,
): NetworkFault {
  const names = cluster.hosts.map((host) => host.name);
  const forMs = 50 + Math.ceil(random.exponential(900));
  switch (kind) {
    case "partition": {
      const shape = random.pick(partitionShapes);
      return { kind, shape, cuts: cutsOf(shape, names, node, random), forMs };
    }
    case "lossyPath":
      return { kind, from: node, to: random.pick(names), loss: 0.05 + random.fraction() * 0.95, forMs };
    case "clog":
      return { kind, from: node, to: random.pick(names), forMs };
    case "swizzleClog": {
      const paths = pathsOf(names);
      const stops = random.shuffled(paths).slice(0, random.between(1, Math.max(1, paths.length)));
      return { kind, stops, releases: random.shuffled(stops), forMs: 2 * forMs };
    }
    case "flapping":
      return generateFlapping(names, node, random);
    case "clientCut":
      return { kind, node, lost: random.pick(clientCutDirections), forMs };
  }
}

function generateFlapping(names: readonly string[], node: string, random: DeterministicRandom): NetworkFault {
  const to = random.pick(names);
  const paths: Path[] = [[node, to]];
  if (random.happens(0.5)) paths.push([to, node]);
  const forMs = 1_000 * random.between(1, 30);
  const gapsMs: number[] = [];
  for (let totalMs = 0; totalMs < forMs && gapsMs.length < maxGaps; totalMs += gapsMs.at(-1) as number) {
    gapsMs.push(random.between(10, longestGapMs));
  }
  return { kind: "flapping", paths, gapsMs, forMs };
}

function pathsOf(names: readonly string[]): readonly Path[] {
  return names.flatMap((from) => names.filter((to) => to !== from).map((to): Path => [from, to]));
}
