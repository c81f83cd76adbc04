import { connect, join } from "quorate";
import { freePortBlock } from "quorate/internal/freePorts";
import { expect, it } from "vitest";

it.each(["inline", "worker"] as const)("warnings and problems convert to strings (%s)", async (isolation) => {
  const port = await freePortBlock(2);
  const peers = { a: `ws://127.0.0.1:${port}`, b: `ws://127.0.0.1:${port + 1}` };
  await using cluster = await join({ id: "a", memory: true, peers, bootstrap: false, isolation });
  const { problems, warnings } = await cluster.health({ timeoutMs: 1_000 });
  const { nodes } = await cluster.status();
  for (const list of [problems, warnings, nodes[0]!.warnings, cluster.node.status().warnings]) {
    expect(list).not.toEqual([]);
    expect(list.join()).toBe(list.map(({ code, message }) => `${code}: ${message}`).join());
    expect(structuredClone(list)).toStrictEqual(list);
  }
});

it("the status names a node that belongs to another cluster", async () => {
  const options = { memory: true, listen: "ws://127.0.0.1:0", isolation: "inline" } as const;
  await using blue = await join({ id: "blue", ...options });
  await using green = await join({ id: "green", ...options });
  await Promise.all([blue.node.waitUntilReady(), green.node.waitUntilReady()]);
  await using client = connect({ endpoints: [blue.node.address, green.node.address] });
  const { nodes } = await client.status({ timeoutMs: 20_000 });
  const named = nodes.filter(({ warnings }) => warnings.some(({ code }) => code === "OTHER_CLUSTER"));
  expect(named.map(({ id }) => id)).toEqual(["green"]);
});
