/** The examples in docs/guide/raft.md and packages/raft/README.md cover restarts and the core. */

import { websocketNetwork } from "@quorate/transport";
import { freePortBlock } from "quorate/internal/freePorts";
import { type Entry, startNode } from "quorate/raft";
import { describe, expect, it } from "vitest";
import { toMessage } from "../harness/notices.ts";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";
import { expectWarnings } from "../harness/warnings.ts";

const patiently = { timeout: 30_000 };
const machine = {
  apply({ kind }: Entry): void {
    if (kind === "command") throw new Error("A bug.");
  },
};
const freeAddress = async (): Promise<string> => `ws://127.0.0.1:${await freePortBlock(1)}`;

describe("startNode of quorate/raft", () => {
  it.each([
    [{ memory: false }, "either dataDir or memory"],
    [{ memory: undefined, dataDir: undefined }, "dataDir is undefined"],
    [{ dataDir: "data" }, "either dataDir or memory"],
    [{ id: "b" }, "must include this node"],
    [{ listen: "ws://192.0.2.1:1" }, "can be reached from other machines"],
    [{ secrets: "" }, "Unknown option secrets for startNode():"],
    [{ heartbeatMs: 100 }, "at most half of electionTimeoutMs.min (150)"],
    [{ maxCommandBytes: 2 ** 24 }, "maxCommandBytes must be an integer from 1 to"],
  ])("rejects the options %j", async (given, message) => {
    const options = { id: "a", peers: { a: "ws://127.0.0.1:1" }, machine, memory: true };
    await expect(startNode({ ...options, ...given })).rejects.toThrow(message);
  });

  it("frees its port and directory if it fails to start, or fails later", async () => {
    expectWarnings(/CALLBACK_FAILED: Node a: .* failed: A bug/);
    const a = await freeAddress();
    const options = { id: "a", peers: { a }, machine, dataDir: temporaryDirectory() };
    await expect(startNode({ ...options, peers: { a, "?": a } })).rejects.toThrow("not a valid node id");
    await using node = await startNode(options);
    await expect.poll(() => node.status().role, patiently).toBe("leader");
    await expect(node.propose(Uint8Array.of(1))).rejects.toMatchObject({ outcome: "unknown" });
    await expect(node.closed).rejects.toMatchObject({ code: "STATE_MACHINE_FAILED" });
    await (await startNode({ ...options, machine: { apply() {} } })).close();
  });

  it("requires the secret, and adds a node that has it", async () => {
    const common = { machine, memory: true, secret: "a secret of 16 characters" };
    await using a = await startNode({ ...common, id: "a", peers: { a: await freeAddress() } });
    await expect.poll(() => a.status().commitIndex, patiently).toBeGreaterThan(0);
    const address = await freeAddress();
    await using b = await startNode({
      ...common,
      id: "b",
      peers: { b: address },
      joins: a.status().clusterId,
    });
    await a.changeMembers([{ kind: "add", member: { id: b.member, address }, promotes: true }]);
    await expect.poll(() => b.status().configuration?.voters, patiently).toHaveLength(2);
    const waiting = { signal: new AbortController().signal, timeoutMs: patiently.timeout };
    await expect(websocketNetwork().dial(address, { role: "peer" }, waiting)).rejects.toMatchObject({
      code: "UNAUTHENTICATED",
    });
  });

  it("tells a node that has lost its data how to join again", async () => {
    const options = { machine, memory: true, peers: { a: await freeAddress(), b: await freeAddress() } };
    await using a = await startNode({ ...options, id: "a" });
    await using b = await startNode({ ...options, id: "b" });
    await expect.poll(() => a.status().commitIndex, patiently).toBeGreaterThan(0);
    await b.close();
    await using wiped = await startNode({ ...options, id: "b" });
    await expect
      .poll(() => wiped.status().warnings.map(toMessage).join(), patiently)
      .toMatch(/as joins, and call changeMembers\(\) .*"replace"/);
  });
});

it("rejects invalid commands and changes, and keeps running", async () => {
  const machine = { apply: ({ data }: { readonly data: Uint8Array }) => [...data] };
  await using node = await startNode({
    id: "a",
    peers: { a: "ws://127.0.0.1:1" },
    listen: "ws://127.0.0.1:0",
    memory: true,
    maxCommandBytes: 1,
    machine,
  });
  await expect.poll(() => node.status().role, { timeout: 20_000 }).toBe("leader");
  const invalid = { code: "INVALID_ARGUMENT" };
  for (const data of ["text", Uint16Array.of(300), {}, undefined]) {
    await expect(node.propose(data as never)).rejects.toMatchObject(invalid);
  }
  await expect(node.propose(Uint8Array.of(1), { timeoutMs: 1 } as never)).rejects.toMatchObject(invalid);
  const member = { id: "b.0123456789abcdef", address: "ws://b:1" };
  const additions = [{ id: "b" }, { address: undefined }, { address: `ws://${"b".repeat(3_000)}:1` }].map(
    (wrong) => ({ kind: "add", member: { ...member, ...wrong }, promotes: false }),
  );
  for (const change of [...additions, { kind: "add", member }, { kind: "setDirectives" }, undefined]) {
    await expect(node.changeMembers([change as never])).rejects.toMatchObject(invalid);
  }
  await expect(node.changeMembers([], { ifIndex: undefined } as never)).rejects.toThrow(
    "ifIndex is undefined",
  );
  await expect(node.changeMembers([], { prevIndex: 1 } as never)).rejects.toThrow("Unknown option prevIndex");
  for (const target of ["b", { id: "b" }]) {
    await expect(node.transferLeadership(target as never)).rejects.toMatchObject(invalid);
  }
  expect(() => node.observe("roleChanged" as never)).toThrow("must be a function");
  await expect(node.propose(Uint8Array.of(1, 2))).rejects.toMatchObject({ code: "TOO_LARGE" });
  const data = Uint8Array.of(1);
  const proposed = node.propose(data);
  data.fill(2);
  expect((await proposed).result).toEqual([1]);
});
