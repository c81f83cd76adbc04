import { join } from "quorate";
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
