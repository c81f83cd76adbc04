import { connect, join } from "quorate";
import { freePortBlock } from "quorate/internal/freePorts";
import { expect, it } from "vitest";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";

it("an idle client connects to a member that joins after it did", async () => {
  const port = await freePortBlock(2);
  const peers = { a: `ws://127.0.0.1:${port}`, b: `ws://127.0.0.1:${port + 1}` };
  const options = { isolation: "inline", dataDir: temporaryDirectory() } as const;
  {
    await using alone = await join({ id: "a", peers: { a: peers.a }, ...options });
    await alone.node.waitUntilReady();
  }
  await using a = await join({ id: "a", peers, ...options });
  await using client = connect({ endpoints: [a.node.address] });
  await client.kv.put("k", 1);
  expect(client.metrics().connections).toBe(1);
  await using _b = await join({ id: "b", peers, ...options, dataDir: temporaryDirectory() });
  await expect.poll(() => client.metrics().connections, { timeout: 10_000 }).toBe(2);
});
