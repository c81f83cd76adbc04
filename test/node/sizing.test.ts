import { expect, it } from "vitest";
import { joinInline } from "../harness/internals.ts";

const MiB = 2 ** 20;

it("lets the history and the buffers follow the quota, unless the history has its own size", async () => {
  await using node = await joinInline({ id: "a" });
  const sizes = async (quotaMiB: number): Promise<number[]> => {
    const { historyBytes } = await node.setLimits({ quotaBytes: quotaMiB * MiB });
    return [historyBytes / MiB, node.server.limits.maxUnsentBytes / MiB];
  };
  expect([await sizes(128), await sizes(1_024), await sizes(1)]).toEqual([
    [16, 64],
    [128, 128],
    [16, 32],
  ]);
  await node.setLimits({ historyBytes: MiB });
  expect(await sizes(128)).toEqual([1, 64]);
});
