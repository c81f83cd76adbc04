import { QuorateError } from "@quorate/base";
import type { MemberId } from "@quorate/raft";
import { memoryNetwork } from "@quorate/transport/links";
import { describe, expect, it } from "vitest";
import { PriorityTransfer } from "../../../packages/raft/src/node/leadership.ts";
import { virtualClock } from "../../harness/virtualClock.ts";
import {
  advance,
  campaign,
  createCluster,
  idOf,
  nameOf,
  nodeOf,
  partition,
  propose,
  turn,
} from "../core/harness/cluster.ts";
import { openMemoryLog, runNode, untilWithin } from "./memoryNode.ts";

const second = 1_000;

/** Sets up leader `a` with priority 2 and followers `b` and `c`. */
function leaderWithPriority(theirs: Record<string, number | undefined>, transfer?: () => Promise<void>) {
  const cluster = createCluster({ nodes: ["a", "b", "c"] });
  campaign(cluster, "a");
  advance(cluster, 100);
  const clock = virtualClock();
  const offers: { readonly to: string; readonly atMs: number }[] = [];
  const startMs = clock.nowMs();
  const priorityTransfer = new PriorityTransfer({
    fitnessOf: () => 0,
    clock,
    priority: 2,
    priorityOf: (peer: MemberId) => theirs[nameOf(peer)],
    state: () => nodeOf(cluster, "a").state,
    async transfer(target) {
      offers.push({ to: nameOf(target), atMs: clock.nowMs() - startMs });
      await transfer?.();
    },
  });
  return { cluster, clock, offers, priorityTransfer, theirs };
}

const refused = async (): Promise<void> => {
  throw new QuorateError("TRANSFER_FAILED", "It did not take over.", { retryable: true });
};

describe("a leader", () => {
  it("transfers leadership to the voter with the highest priority after two seconds", async () => {
    const { clock, offers, priorityTransfer } = leaderWithPriority({ b: 3, c: 9 });
    priorityTransfer.check();
    await clock.pass(1_999);
    expect(offers).toEqual([]);
    await clock.pass(1);
    expect(offers).toEqual([{ to: "c", atMs: 2 * second }]);
    priorityTransfer.stop();
  });

  it("starts no timer if no voter has a higher priority", () => {
    const { clock, priorityTransfer } = leaderWithPriority({ b: 2, c: 1 });
    priorityTransfer.check();
    expect(clock.timers).toBe(0);
  });

  it("skips a disconnected voter", async () => {
    const { clock, offers, priorityTransfer } = leaderWithPriority({ b: 3, c: undefined });
    priorityTransfer.check();
    await clock.pass(2 * second);
    expect(offers.map(({ to }) => to)).toEqual(["b"]);
    priorityTransfer.stop();
  });

  it("skips a voter that is unresponsive or far behind", async () => {
    const { cluster, clock, offers, priorityTransfer } = leaderWithPriority({ c: 9 });
    partition(cluster, ["a", "b"], ["c"]);
    for (let n = 0; n < 1_100; n += 1) propose(cluster, "a", "x");
    advance(cluster, 200);
    expect(nodeOf(cluster, "a").state.role).toBe("leader");
    priorityTransfer.check();
    await clock.pass(2 * second);
    expect(offers).toEqual([]);
    priorityTransfer.stop();
  });

  it("backs off after failed transfers", async () => {
    const { clock, offers, priorityTransfer } = leaderWithPriority({ b: 3 }, refused);
    priorityTransfer.check();
    await clock.pass(40 * second);
    expect(offers.map(({ atMs }) => atMs)).toEqual([2, 6, 14, 30].map((at) => at * second));
    priorityTransfer.stop();
    expect(clock.timers).toBe(0);
  });

  it("ends the back-off when the member that caused it is removed", async () => {
    const { cluster, clock, offers, priorityTransfer } = leaderWithPriority({ b: 9, c: 3 }, refused);
    priorityTransfer.check();
    await clock.pass(40 * second);
    const changes = [{ kind: "remove", id: idOf("b") }] as const;
    turn(cluster, "a", { kind: "membershipRequested", id: 1, changes, ifIndex: undefined });
    priorityTransfer.check();
    await clock.pass(2 * second);
    expect(offers.at(-1)).toEqual({ to: "c", atMs: 42 * second });
    priorityTransfer.stop();
  });

  it("starts no transfer after losing leadership", async () => {
    const { cluster, clock, offers, priorityTransfer } = leaderWithPriority({ b: 3 });
    priorityTransfer.check();
    campaign(cluster, "b");
    advance(cluster, 100);
    expect(nodeOf(cluster, "a").state).toMatchObject({ role: "follower", leader: idOf("b") });
    priorityTransfer.check();
    expect(clock.timers).toBe(0);
    await clock.pass(10 * second);
    expect(offers).toEqual([]);
  });
});

it("the node with the highest priority eventually becomes the leader", async () => {
  const until = untilWithin(20_000);
  const network = memoryNetwork();
  const names = ["a", "b", "c"];
  const nodes = await Promise.all(
    names.map(async (name) => {
      const log = await openMemoryLog(name);
      return runNode(network, log, names, { options: { priority: name === "c" ? 10 : 1 } });
    }),
  );
  try {
    await until("c leads", () => (nodes[2]?.node.status().role === "leader" ? true : undefined));
  } finally {
    await Promise.all(nodes.map((node) => node.stop()));
  }
});
