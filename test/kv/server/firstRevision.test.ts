import { QuorateError, silentLogger, systemClock } from "@quorate/base";
import { createMachineHost } from "@quorate/kv";
import { type JoinOptions, join } from "@quorate/node";
import { encodeProposal } from "@quorate/protocol";
import { describe, expect, it, onTestFinished } from "vitest";
import { withPorts } from "../../harness/internals.ts";
import { temporaryDirectory } from "../../harness/temporaryDirectory.ts";
import { ClientWire, connect, serverOf } from "../harness/clientWire.ts";
import { FakeRaftNode } from "../harness/fakeRaftNode.ts";

const wallMs = 1_800_000_000_000;
const first = 3_277_440_000_000;
const clockAt = (timeMs: number) => ({ ...systemClock(), wallMs: () => timeMs });

async function termOf(options: Partial<JoinOptions>, timeMs = wallMs): Promise<number> {
  await using cluster = await join({
    id: "a",
    ...withPorts({ clock: clockAt(timeMs) }),
    requestTimeoutMs: 30_000,
    ...options,
  });
  await using lease = await cluster.lease.acquire("job");
  return lease.term;
}

describe("a new cluster", () => {
  it("starts its tokens at the clock if it is on disk, and does so only once", async () => {
    const dataDir = temporaryDirectory();
    expect(await termOf({ dataDir })).toBe(first + 1);
    expect(await termOf({ dataDir }, wallMs + 60_000)).toBeLessThan(first + 10);
    expect(await termOf({ dataDir: temporaryDirectory() }, wallMs + 1)).toBe(first + 101);
  });

  it("counts from 1 only with smallRevisions, and keeps counting without the option", async () => {
    const dataDir = temporaryDirectory();
    expect(await termOf({})).toBe(first + 1);
    expect(await termOf({ dataDir, smallRevisions: true })).toBe(1);
    expect(await termOf({ dataDir })).toBeLessThan(10);
  });

  it("starts at the higher of the clock and minRevision", async () => {
    expect(await termOf({ minRevision: 5 })).toBe(first + 1);
    expect(await termOf({ minRevision: 7e15 })).toBe(7e15 + 1);
  });

  it("has tokens that Lua can print until 2057", async () => {
    expect(await termOf({}, Date.UTC(2057, 0))).toBeLessThan(1e14);
  });

  it("grants nothing if its clock would take the tokens near 2^53", async () => {
    await expect(termOf({}, 9e13)).rejects.toThrow(/Check the clock/);
  });

  it("continues a watch and a read of the empty store", async () => {
    await using cluster = await join({ id: "a", ...withPorts({ clock: clockAt(wallMs) }) });
    const { revision } = await cluster.kv.list({ prefix: "" });
    await cluster.kv.put("k", 1);
    const events = cluster.kv.watch({ key: "k" }, { from: revision + 1 })[Symbol.asyncIterator]();
    expect((await events.next()).value).toMatchObject({ revision: first + 1 });
  });
});

describe("a leader whose store is at revision 0", () => {
  const raise = (revision: number) =>
    encodeProposal({ origin: { kind: "anonymous" }, command: { kind: "raiseRevision", revision } });

  function setUp() {
    const host = createMachineHost();
    const node = new FakeRaftNode(host.machine);
    const server = serverOf(node, host, clockAt(wallMs), {}, silentLogger, { revisionFromClock: true });
    onTestFinished(() => server.close("the test is over"));
    const wire = connect(server, new ClientWire());
    const write = async (): Promise<void> => {
      const count = wire.responses.length;
      wire.request({ kind: "execute", proposal: raise(1) });
      await expect.poll(() => wire.responses.length, { timeout: 30_000 }).toBe(count + 1);
    };
    return { host, node, wire, write };
  }

  it("proposes no command until the first revision is committed", async () => {
    const { host, node, wire, write } = setUp();
    node.onPropose = () => Promise.reject(new QuorateError("NOT_LEADER", "Deposed.", { retryable: true }));
    await write();
    expect(node.proposed).toHaveLength(1);
    node.onPropose = () => undefined;
    await write();
    expect([wire.codes(), host.store.revision]).toEqual([["NOT_LEADER", "executed"], first]);
  });

  it("keeps the revision if its log turns out to contain earlier writes", async () => {
    const { host, node, write } = setUp();
    node.onPropose = () => void node.commit(raise(7));
    await write();
    expect(host.store.revision).toBe(7);
  });
});
