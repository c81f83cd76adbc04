import { silentLogger } from "@quorate/base";
import type { AssembledNode } from "@quorate/node/internal";
import { warningOf } from "@quorate/protocol";
import type { NodeId } from "@quorate/raft";
import { virtualCluster } from "@quorate/sim";
import { MemoryBatchStore, MemorySlotFile, MemorySnapshotFiles, openLog } from "@quorate/storage/internal";
import { createTransport, memoryNetwork } from "@quorate/transport/links";
import { expect, it } from "vitest";
import { ObservableStatus, worded } from "../../packages/node/src/status/observable.ts";
import { startObserved } from "../../packages/node/src/status/observedNode.ts";
import { virtualClock } from "../harness/virtualClock.ts";
import { seededRandom } from "../transport/harness.ts";

it("waitUntilReady() resolves at the moment at which the node becomes ready", () =>
  virtualCluster({ nodes: 3 }, async (world) => {
    const { node, local } = world.node("n1") as AssembledNode;
    const clock = world.clockOf("n1");
    world.partition(["n1"]);
    await world.sleep(2_000);
    expect(node.isReady).toBe(false);
    let changedMs = 0;
    local.observeStatus((change) => {
      if (change === "readiness") changedMs = clock.nowMs();
    });
    const ready = node.waitUntilReady().then(() => clock.nowMs());
    world.heal();
    expect([await ready, node.isReady]).toEqual([changedMs, true]);
  }));

it("a node logs a warning that arises just before it stops, and leaves no timer", async () => {
  const clock = virtualClock();
  const random = seededRandom(1);
  const stores = {
    batches: new MemoryBatchStore(),
    slots: new MemorySlotFile(),
    snapshots: new MemorySnapshotFiles(),
  };
  const log = await openLog({ ...stores, nodeId: "a" as NodeId, random });
  const lines: string[] = [];
  const logger = { ...silentLogger, warn: (_: unknown, line: string) => void lines.push(line) };
  const transport = createTransport({ network: memoryNetwork(), clock, random, logger });
  const warning = warningOf({ code: "ROLLED_BACK", message: "An old copy." });
  const status: ObservableStatus = new ObservableStatus(() => worded(raft.status(), () => [warning]));
  const own = { nodeId: "a", address: "ws://a:1", peers: { a: "ws://a:1" }, bootstrap: false };
  const raft = startObserved(status, {
    ...own,
    log,
    transport,
    machine: { apply() {} },
    clock,
    random,
    logger,
  });
  await Promise.all([raft.close(), clock.pass(10)]);
  expect([lines.at(-1), clock.timers]).toEqual([warning.message, 0]);
});
