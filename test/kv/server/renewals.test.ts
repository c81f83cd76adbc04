import { QuorateError } from "@quorate/base";
import { createMachineHost, type MachineHost } from "@quorate/kv";
import { isAlive } from "@quorate/kv/machine";
import { encodeProposal } from "@quorate/protocol";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import type { Leadership } from "../../../packages/kv/src/server/tasks/leadership.ts";
import { type VirtualClock, virtualClock } from "../../harness/virtualClock.ts";
import { settle } from "../../transport/harness.ts";
import { ClientWire, connect, serverOf } from "../harness/clientWire.ts";
import { FakeRaftNode, Gate } from "../harness/fakeRaftNode.ts";
import { startLeadership } from "../harness/sessionFixture.ts";

const ttlMs = 4_000;

let clock: VirtualClock;
let host: MachineHost;
let node: FakeRaftNode;

beforeEach(() => {
  clock = virtualClock();
  host = createMachineHost();
  node = new FakeRaftNode(host.machine);
});

describe("a batch renewal", () => {
  let leadership: Leadership;

  beforeEach(async () => {
    leadership = startLeadership({ clock, host, node });
    await settle();
  });

  afterEach(() => {
    leadership.stop();
    expect(clock.timers).toBe(0);
  });

  /** Returns the sessions that were not renewed. */
  async function renewed(...all: number[]): Promise<readonly number[] | undefined> {
    const decide = leadership.current!.sessionExpirer.keepAlives(
      all,
      all.map(() => 0),
    );
    return decide(await node.readIndex());
  }

  it("gives each live session a full TTL", async () => {
    const all = [open(), open(), open()];
    await clock.pass(1_000);
    expect(await renewed(...all)).toEqual([]);
    await clock.pass(ttlMs - 1);
    expect(all.filter(alive)).toEqual(all);
    await clock.pass(200);
    expect(all.filter(alive)).toEqual([]);
  });

  it("excludes sessions that have ended or whose leases have changed", async () => {
    const living = open();
    const other = open();
    const state = host.store.sessions.get(other);
    if (state !== undefined) state.version = 7;
    expect(await renewed(living, 999, other)).toEqual([999, other]);
    expect(leadership.current!.sessionExpirer.keepAlives([other], [7])(await node.readIndex())).toEqual([]);
  });

  it("excludes sessions with an applied or pending progress record", async () => {
    const idle = open();
    await clock.pass(1_000);
    const living = open();
    const gate = new Gate();
    node.onPropose = () => gate.promise;
    await clock.pass(1_000);
    expect(host.store.sessions.get(idle)?.idleMs).toBe(0);
    expect(await renewed(living, idle)).toEqual([idle]);
    gate.open();
    await settle();
    expect(host.store.sessions.get(idle)?.idleMs).toBeGreaterThan(0);
    expect(await renewed(living, idle)).toEqual([idle]);
  });

  it("excludes sessions with a pending expiry", async () => {
    const idle = open();
    node.onPropose = () => Promise.reject(new QuorateError("OVERLOADED", "Too much.", { retryable: true }));
    await clock.pass(ttlMs - 10);
    const gate = new Gate();
    node.onPropose = () => gate.promise;
    await clock.pass(200);
    expect(await renewed(idle)).toEqual([idle]);
    gate.open();
    await settle();
    expect(alive(idle)).toBe(false);
  });

  it("delays expiry during its quorum check, but renews nothing if the check fails", async () => {
    const all = [open(), open()];
    await clock.pass(ttlMs - 10);
    const decide = leadership.current!.sessionExpirer.keepAlives(all, [0, 0]);
    await clock.pass(500);
    expect(all.filter(alive)).toEqual(all);
    expect(decide(undefined)).toBeUndefined();
    await clock.pass(200);
    expect(all.filter(alive)).toEqual([]);
  });

  it("is not confirmed in another term or by a follower", async () => {
    const session = open();
    const decide = leadership.current!.sessionExpirer.keepAlives([session], [0]);
    node.startTerm(2, true);
    expect(decide(await node.readIndex())).toBeUndefined();
    const late = leadership.current!.sessionExpirer.keepAlives([session], [0]);
    node.startTerm(3, false);
    expect(late(await node.readIndex())).toBeUndefined();
  });
});

describe("a request that renews a thousand sessions", () => {
  it("costs one frame, one quorum check and one response", async () => {
    const server = serverOf(node, host, clock, {});
    await settle();
    const wire = connect(server, new ClientWire());
    const all = Array.from({ length: 1_000 }, open);
    const before = node.reads;
    wire.request({ kind: "renewAll", sessions: [...all, 5_000], versions: [...all, 1].map(() => 0) });
    await settle();
    expect(wire.responses.map(({ body }) => body)).toEqual([{ kind: "renewedAll", excluded: [5_000] }]);
    expect([wire.frames, node.reads - before, node.proposed.length]).toEqual([1, 1, 0]);
    node.startTerm(2, false);
    wire.request({ kind: "renewAll", sessions: all, versions: all.map(() => 0) });
    await settle();
    expect(wire.codes()).toEqual(["renewedAll", "NOT_LEADER"]);
    server.close("done");
    expect(clock.timers).toBe(0);
  });
});

function open(): number {
  const { result } = node.commit(
    encodeProposal({ origin: { kind: "anonymous" }, command: { kind: "openSession", ttlMs } }),
  );
  return result.kind === "sessionOpened" ? result.session : 0;
}

function alive(session: number): boolean {
  return isAlive(host.store, session);
}
