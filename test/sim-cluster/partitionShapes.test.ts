import { cutsOf } from "@quorate/sim-cluster/partitions";
import { expect, it } from "vitest";
import { nodeNames } from "../../packages/sim-cluster/src/cluster/host.ts";
import { partitionShapes } from "../../packages/sim-cluster/src/faults/fault.ts";
import { idleCluster } from "../harness/simulated/scenarios.ts";
import { createRandom, type Fault } from "../harness/simulated/simulator.ts";

const random = createRandom(1, "shapes");

it.each(partitionShapes)("the shape %s cuts a path among three or more nodes", (shape) => {
  for (const count of [3, 4, 5, 7]) expect(cutsOf(shape, nodeNames(count), "n1", random)).not.toEqual([]);
});

it.each([
  [3, 1],
  [4, 2],
  [5, 2],
  [7, 2],
])("in a ring of %i nodes, each sends to and receives from %i", (count, neighbors) => {
  const nodes = nodeNames(count);
  const cuts = cutsOf("ring", nodes, "n1", random);
  for (const end of [0, 1]) {
    const left = nodes.map((node) => count - 1 - cuts.filter((cut) => cut[end] === node).length);
    expect(left).toEqual(nodes.map(() => neighbors));
  }
});

it.each<[number, Fault]>([
  [0, { kind: "partition", cuts: [], forMs: 100 }],
  [0, { kind: "partition", groups: [["n1", "n2"], []], forMs: 100 }],
  [1, { kind: "partition", cuts: [["n1", "n2"]], forMs: 100 }],
  [1, { kind: "partition", groups: [["n1"]], forMs: 100 }],
])("counts %i faults for %j", (count, fault) => {
  const { nemesis, history } = idleCluster({ seed: 1, nodes: 2, layer: "raft" });
  nemesis.inject(fault);
  expect(nemesis.injected).toHaveLength(count);
  expect(history.probes.get("fault partition") ?? 0).toBe(count);
});
