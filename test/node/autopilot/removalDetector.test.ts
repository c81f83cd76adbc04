import { QuorateError, silentLogger } from "@quorate/base";
import { createMachineHost } from "@quorate/kv";
import { asIndex, votersOnly } from "@quorate/raft";
import { beforeEach, describe, expect, it } from "vitest";
import {
  commitIndexIn,
  type RemoteMembership,
  RemovalDetector,
} from "../../../packages/node/src/removalDetector.ts";
import { type VirtualClock, virtualClock } from "../../harness/virtualClock.ts";
import { FakeRaftNode } from "../../kv/harness/fakeRaftNode.ts";
import { member } from "../../transport/harness.ts";

const checkIntervalMs = 3_000;
const graceMs = 300;
const named = (...names: string[]) => names.map((id) => ({ id: member(id), address: `ws://${id}:1` }));

let clock: VirtualClock;
let node: FakeRaftNode;
let calls: (readonly string[])[];
let reported: QuorateError[];
let answer: (signal: AbortSignal) => Promise<RemoteMembership>;

beforeEach(() => {
  clock = virtualClock();
  node = new FakeRaftNode(createMachineHost().machine);
  node.configuration = votersOnly(named("a", "b", "c"));
  calls = [];
  reported = [];
  answer = () => Promise.reject(new QuorateError("UNAVAILABLE", "No member is reachable."));
});

function start(): RemovalDetector {
  return new RemovalDetector({
    node,
    clock,
    logger: silentLogger,
    checkIntervalMs,
    graceMs,
    queryMembers(endpoints, signal) {
      calls.push(endpoints);
      return answer(signal);
    },
    removed: (error) => reported.push(error),
  });
}

function membership(
  names: readonly string[],
  info: Partial<{ clusterId: string; index: number; commitIndex: number }> = {},
) {
  const { clusterId = node.status().clusterId ?? "", index = 7, commitIndex = 7 } = info;
  const members = named(...names).map(({ id }) => ({ member: id }));
  return (): Promise<RemoteMembership> =>
    Promise.resolve({ commitIndex, list: { clusterId, index, members } as never });
}

describe("a node that was removed", () => {
  it("confirms a logged removal with the other members and reports it after a delay", async () => {
    answer = membership(["b", "c"]);
    start();
    node.removeAt(9);
    await clock.pass(graceMs - 1);
    expect([calls, reported]).toEqual([[["ws://b:1", "ws://c:1"]], []]);
    await clock.pass(1);
    expect(reported).toMatchObject([
      { code: "REMOVED", message: expect.stringContaining("entry 9 of its log") },
    ]);
    expect([clock.timers, node.listeners, calls.length]).toEqual([0, 0, 1]);
  });

  it("detects a removal that was logged before the detector started", async () => {
    node.removedAt = asIndex(9);
    answer = membership(["b", "c"]);
    start();
    await clock.pass(graceMs);
    expect(reported).toHaveLength(1);
  });

  it("retries if no member responds", async () => {
    start();
    node.removeAt(9);
    await clock.pass(checkIntervalMs - 1);
    expect([calls.length, reported]).toEqual([1, []]);
    answer = membership(["b", "c"]);
    await clock.pass(1 + graceMs);
    expect([calls.length, reported.length]).toEqual([2, 1]);
  });

  it("also uses its own commit index as proof of commitment", async () => {
    const { commitIndex } = node.status();
    answer = membership(["b", "c"], { index: commitIndex, commitIndex: -1 });
    start();
    node.removeAt(9);
    await clock.pass(graceMs);
    expect(reported).toHaveLength(1);
  });

  it("queries the members after two checks without a leader, until one responds", async () => {
    node.startTerm(2, false);
    start();
    await clock.pass(2 * checkIntervalMs - 1);
    expect(calls).toEqual([]);
    await clock.pass(1);
    expect(calls).toEqual([["ws://b:1", "ws://c:1"]]);
    answer = membership(["b", "c"]);
    await clock.pass(checkIntervalMs + graceMs);
    expect(calls).toHaveLength(2);
    expect(reported).toMatchObject([{ code: "REMOVED", retryable: false, outcome: "none" }]);
    expect(reported[0]?.message).toMatch(
      /membership at entry 7 excludes it.*empty the directory.*start the node again/,
    );
    expect(clock.timers).toBe(0);
  });

  it("queries the members at the first check if its configuration excludes it", async () => {
    node.configuration = votersOnly(named("b", "c"));
    node.startTerm(2, false);
    answer = membership(["b", "c"]);
    start();
    await clock.pass(checkIntervalMs + graceMs);
    expect(reported).toHaveLength(1);
  });
});

describe("commitIndexIn", () => {
  it("ignores non-members and nodes of another cluster", () => {
    const list = { clusterId: "0", index: 7, members: [{ id: "b" }, { id: "c" }] } as never;
    const report = (id: string, clusterId: string | null, commitIndex: number | null) =>
      ({ id, clusterId, commitIndex }) as never;
    expect(commitIndexIn(list, [report("b", "0", 6), report("c", "0", 4), report("c", "1", 500)])).toBe(6);
    expect(commitIndexIn(list, [report("b", null, null), report("d", "0", 9)])).toBe(0);
  });
});

describe("a node that is a member", () => {
  it.each([
    ["named", () => membership(["a", "b", "c"])],
    ["missing from another cluster's membership", () => membership(["b", "c"], { clusterId: "another" })],
    ["missing from an uncommitted membership", () => membership(["b", "c"], { commitIndex: 6 })],
  ])("keeps running if it is %s", async (_, made) => {
    node.startTerm(2, false);
    answer = made();
    const removal = start();
    await clock.pass(10 * checkIntervalMs);
    expect(calls).toHaveLength(9);
    expect(reported).toEqual([]);
    removal.stop();
    expect([clock.timers, node.listeners]).toEqual([0, 0]);
  });

  it("keeps running while it replays an old removal", async () => {
    answer = membership(["a", "b", "c"]);
    const removal = start();
    node.removeAt(9);
    await clock.pass(2 * checkIntervalMs);
    expect([calls.length, reported]).toEqual([3, []]);
    node.removedAt = undefined;
    await clock.pass(2 * checkIntervalMs);
    expect([calls.length, reported]).toEqual([3, []]);
    removal.stop();
  });

  it("sends no query while it has a leader", async () => {
    answer = membership(["b", "c"]);
    const removal = start();
    await clock.pass(10 * checkIntervalMs);
    expect(calls).toEqual([]);
    removal.stop();
  });

  it("reports nothing after stop(), even with a query in flight", async () => {
    node.startTerm(2, false);
    let reply: (reported: RemoteMembership) => void = () => {};
    let ends: AbortSignal | undefined;
    answer = (signal) => {
      ends = signal;
      return new Promise((resolve) => (reply = resolve));
    };
    const removal = start();
    await clock.pass(2 * checkIntervalMs);
    expect(ends?.aborted).toBe(false);
    removal.stop();
    expect(ends?.aborted).toBe(true);
    reply(await membership(["b", "c"])());
    await clock.pass(10 * checkIntervalMs);
    expect([reported.length, calls.length, clock.timers]).toEqual([0, 1, 0]);
  });
});
