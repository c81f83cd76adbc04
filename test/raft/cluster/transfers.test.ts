/** Tests what a leadership transfer reports when its target is too slow to take over. */
import { virtualCluster } from "@quorate/sim";
import { expect, it } from "vitest";
import { metWithin, within } from "../../harness/simulated/stage.ts";

it("a transfer fails if another node wins the election that its target started", () =>
  virtualCluster({}, async (world) => {
    await world.sleep(500);
    const target = world.nodes.find((name) => name !== world.leader)!;
    const outcome = world
      .node(world.leader!)
      .transferLeadership({ target })
      .catch((error: unknown) => error);
    await metWithin(world, 100, () => world.node(target).node.status().role === "candidate");
    world.pause(target);
    expect(await within(world, 1_000, outcome)).toMatchObject({
      code: "TRANSFER_FAILED",
      message: `The target did not take over. ${world.leader} won the election instead.`,
      retryable: true,
    });
  }));
