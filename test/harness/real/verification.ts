import { expect } from "vitest";
import { durabilityViolations, orderViolations, type WriteRecord } from "./history.ts";
import type { RealCluster } from "./realCluster.ts";

/** Waits until the nodes (default: all) converge, and checks each node's data against the history. */
export async function expectDurable(
  cluster: RealCluster,
  records: readonly WriteRecord[],
  prefix: string,
  ids: readonly string[] = cluster.nodes.map((node) => node.id),
): Promise<void> {
  expect(orderViolations(records)).toEqual([]);
  await cluster.agree(ids);
  const [first, ...others] = await Promise.all(ids.map((id) => cluster.readAll(id, prefix)));
  expect(durabilityViolations(records, first ?? new Map())).toEqual([]);
  // Compare as text, because printing a diff of two large maps takes minutes.
  const asText = JSON.stringify([...(first ?? [])]);
  for (const other of others) {
    expect(JSON.stringify([...other]) === asText, "all nodes have the same data").toBe(true);
  }
}
