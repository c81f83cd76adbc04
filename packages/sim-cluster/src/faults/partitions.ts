import { unreachable } from "@quorate/base";
import type { DeterministicRandom } from "../environment/random.ts";
import type { Fault, PartitionShape, Path } from "./fault.ts";

/** Returns the paths to cut for a partition shape. If the shape targets one node, that node is `focus`. */
export function cutsOf(
  shape: PartitionShape,
  nodes: readonly string[],
  focus: string,
  random: DeterministicRandom,
): readonly Path[] {
  const mixed = random.shuffled(nodes);
  const follows = (one: number, other: number): boolean => one === (other + 1) % nodes.length;
  switch (shape) {
    case "halves": {
      const cut = random.between(1, Math.max(1, nodes.length - 1));
      return both(between(mixed.slice(0, cut), mixed.slice(cut)));
    }
    case "isolated":
      return both(between([focus], without(nodes, focus)));
    case "leader out only":
      return between(without(nodes, focus), [focus]);
    case "leader in only":
      return between([focus], without(nodes, focus));
    case "bridge": {
      // The first node is the bridge, and keeps all its paths.
      const rest = mixed.slice(1);
      const half = rest.length >> 1;
      return both(between(rest.slice(0, half), rest.slice(half)));
    }
    case "ring":
      // Among three nodes, each is a neighbor of both others, so the ring then carries traffic only one way.
      return keepOnly(
        mixed,
        (one, other) => follows(other, one) || (mixed.length > 3 && follows(one, other)),
      );
    case "chain":
      return keepOnly(mixed, (one, other) => Math.abs(one - other) === 1);
    case "one way": {
      const [from, to] = mixed as [string, string];
      return from === undefined || to === undefined ? [] : [[from, to]];
    }
    default:
      return unreachable(shape);
  }
}

/** Returns all paths between nodes in different groups, in both directions. */
export function cutsBetween(...groups: readonly (readonly string[])[]): readonly Path[] {
  return groups.flatMap((these, at) => both(between(these, groups.slice(at + 1).flat())));
}

/** Returns the paths to cut, so that only `links` work between `nodes`. */
export function cutsExcept(nodes: readonly string[], links: readonly (readonly string[])[]): readonly Path[] {
  const isLinked = (path: Path): boolean => links.some((link) => path.every((node) => link.includes(node)));
  return between(nodes, nodes).filter((path) => path[0] !== path[1] && !isLinked(path));
}

/** Returns true for a fault of the network that would affect nothing, as in a cluster of one node. */
export function hasNoPath(fault: Fault): boolean {
  if (fault.kind !== "partition") return "to" in fault && fault.from === fault.to;
  if ("cuts" in fault) return fault.cuts.length === 0;
  // A single group is separated from all other hosts, including those of later clients.
  return fault.groups.length !== 1 && cutsBetween(...fault.groups).length === 0;
}

function without(nodes: readonly string[], node: string): readonly string[] {
  return nodes.filter((other) => other !== node);
}

function between(these: readonly string[], those: readonly string[]): readonly Path[] {
  return these.flatMap((from) => those.map((to): Path => [from, to]));
}

function both(cuts: readonly Path[]): readonly Path[] {
  return cuts.flatMap(([from, to]): Path[] => [
    [from, to],
    [to, from],
  ]);
}

/** Returns all paths except those for which `isKept` is true. */
function keepOnly(
  nodes: readonly string[],
  isKept: (one: number, other: number) => boolean,
): readonly Path[] {
  const cuts: Path[] = [];
  for (const [one, from] of nodes.entries()) {
    for (const [other, to] of nodes.entries()) {
      if (one !== other && !isKept(one, other)) cuts.push([from, to]);
    }
  }
  return cuts;
}
