import { whenAborted } from "@quorate/base";
import { virtualCluster } from "@quorate/sim";
import { expect, it } from "vitest";

it("starts a shard that is added again without the last checkpoint of the removed one", () =>
  virtualCluster({ nodes: 1 }, async (world) => {
    const rooms = world.connect("admin").shards("rooms");
    const seen: unknown[] = [];
    const worker = world.connect("worker").shards("rooms");
    void worker.run(async (room) => {
      seen.push(await room.lastCheckpoint());
      await whenAborted(room.signal);
      await world.sleep(2_000);
      await room.checkpoint("old game");
    });
    await rooms.addKeys(["room*"]);
    await world.until(() => seen.length === 1);
    await rooms.removeKeys(["room*"]);
    await Promise.all([rooms.addKeys(["room*"]), rooms.addKeys(["room*"])]);
    await world.until(() => seen.length === 2);
    expect(seen).toEqual([undefined, undefined]);
    await worker.close();
  }));
