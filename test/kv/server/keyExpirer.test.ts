import { createMachineHost, defaultServerLimits } from "@quorate/kv";
import { encodeProposal } from "@quorate/protocol";
import { expect, it } from "vitest";
import { writeCost } from "../../../packages/kv/src/server/costs/table.ts";
import { virtualClock } from "../../harness/virtualClock.ts";
import { serverOf } from "../harness/clientWire.ts";
import { FakeRaftNode, Gate } from "../harness/fakeRaftNode.ts";

it("expires keys as fast as writers can fill the write window, and then stops proposing", async () => {
  const clock = virtualClock();
  const host = createMachineHost();
  const node = new FakeRaftNode(host.machine);
  const server = serverOf(node, host, clock, {});
  let written = 0;
  /** Commits one window of the cheapest writes that can set a TTL. */
  const writeWindow = (): void => {
    for (let weight = 0; weight < defaultServerLimits.maxWriteWeight; ) {
      const put = { kind: "put", value: new Uint8Array(), format: "bytes", expiry: { ttlMs: 1 } } as const;
      const onSuccess = Array.from({ length: 128 }, () => ({ ...put, key: String(written++) }));
      const command = { kind: "transaction", compares: [], onSuccess, onFailure: [] } as const;
      const proposal = encodeProposal({ origin: { kind: "anonymous" }, command });
      weight += writeCost(host.store, command, proposal.length).weight;
      node.commit(proposal);
    }
  };
  const stored: number[] = [];
  // The expirer's entries always wait behind a full window.
  for (let round = 0; round < 5; round += 1) {
    const gate = new Gate();
    node.onPropose = () => gate.promise;
    await clock.pass(60);
    writeWindow();
    gate.open();
    await clock.pass(0);
    stored.push(host.store.pairs.size);
  }
  expect(stored.at(-1)).toBeLessThanOrEqual((2 * written) / 5);
  await clock.pass(1_000);
  const { length } = node.proposed;
  await clock.pass(100_000);
  expect([host.store.pairs.size, node.proposed.length]).toEqual([0, length]);
  server.close("the test is over");
});
