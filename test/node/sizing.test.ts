import { join } from "@quorate/node";
import type { AssembledNode } from "@quorate/node/internal";
import { expect, it } from "vitest";

const MiB = 2 ** 20;

it("lets the history and the buffers follow the quota, unless the history has its own size", async () => {
  await using node = (await join({ id: "a", isolation: "inline" })) as AssembledNode;
  const sizes = async (quotaMiB: number): Promise<number[]> => {
    const { historyBytes } = await node.kv.limit({ quotaBytes: quotaMiB * MiB });
    return [historyBytes / MiB, node.server.limits.maxUnsentBytes / MiB];
  };
  expect([await sizes(128), await sizes(1_024), await sizes(1)]).toEqual([
    [16, 64],
    [128, 128],
    [8, 32],
  ]);
  await node.kv.limit({ historyBytes: MiB });
  expect(await sizes(128)).toEqual([1, 64]);
});
