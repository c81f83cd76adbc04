import { join } from "@quorate/node";
import { memoryNetwork } from "@quorate/transport/links";
import { expect, it, vi } from "vitest";
import { noticeWith } from "../harness/notices.ts";

it("warns while a member's heartbeat is too slow for a node's election timeout", async () => {
  const peers = { a: "ws://127.0.0.1:7101", b: "ws://127.0.0.1:7102" };
  const common = { peers, network: memoryNetwork(), memory: true, isolation: "inline" } as const;
  const electionTimeoutMs = { min: 1_500, max: 3_000 };
  await using a = await join({ ...common, id: "a" });
  await using b = await join({ ...common, id: "b", heartbeatMs: 500, electionTimeoutMs });
  const warning = noticeWith("ELECTION_TIMEOUT_SHORT", "b sends a heartbeat every 500 ms");
  await vi.waitFor(() => expect(a.node.status().warnings).toContainEqual(warning), 10_000);
  await vi.waitFor(() => expect(b.node.status().clusterId).toBeDefined(), 10_000);
  expect(b.node.status().warnings).toEqual([]);
  await a.members.remove("b", { timeoutMs: 20_000 });
  expect(a.node.status().warnings).not.toContainEqual(warning);
});
