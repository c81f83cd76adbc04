/** Tests when the driver runs a turn and how it batches messages. */
import { Scheduler } from "@quorate/base";
import {
  type AppendRequest,
  asIndex,
  asTerm,
  type Event,
  type LogStore,
  type MemberId,
  type Message,
  memberId,
  type NodeId,
  type ReadPoint,
  votersOnly,
} from "@quorate/raft";
import { describe, expect, it } from "vitest";
import { CoreDriver } from "../../../packages/raft/src/node/driver/coreDriver.ts";
import { MembershipWaiters, Waiters } from "../../../packages/raft/src/node/driver/waiters.ts";
import { coreOptions, resolveRaftOptions } from "../../../packages/raft/src/node/options.ts";
import { type VirtualClock, virtualClock } from "../../transport/harness.ts";
import { emptyRestored } from "./restored.ts";

const [self, leader, other] = ["a", "b", "c"].map((name) => memberId(name as NodeId, "0".repeat(16))) as [
  MemberId,
  MemberId,
  MemberId,
];

interface Follower {
  readonly clock: VirtualClock;
  readonly steps: Event[];
  /** When each turn ended. */
  readonly turnsMs: number[];
  readonly sent: { readonly atMs: number; readonly to: MemberId; readonly messages: readonly Message[] }[];
  /** The sends, writes, applied entries and role changes, in order. */
  readonly done: string[];
  /** Errors that stopped the driver. */
  readonly failures: unknown[];
  hear(): void;
  receive(from: MemberId, message: Message): void;
  /** Delivers a vote request for the next term. */
  askForVote(): void;
  propose(): void;
  read(signal?: AbortSignal): Promise<ReadPoint>;
}

/** `onSend` may throw to stop the driver. Without `onSend`, any failure fails the test. */
function follower(seed: number, onSend?: (messages: readonly Message[]) => void): Follower {
  const clock = virtualClock();
  const steps: Event[] = [];
  const turnsMs: number[] = [];
  const sent: Follower["sent"] = [];
  const done: string[] = [];
  const failures: unknown[] = [];
  const voters = [self, leader, other].map((id) => ({ id, address: `ws://${id}` }));
  const driver = new CoreDriver<void>(
    coreOptions(resolveRaftOptions(), self, seed),
    emptyRestored(votersOnly(voters), { term: asTerm(3) }),
    {
      clock,
      log: { write: async () => void done.push("write") } as unknown as LogStore,
      machine: { apply: () => void done.push("apply") },
      scheduler: new Scheduler(clock, (error) => {
        throw error;
      }),
      waiters: new Waiters<void>(),
      memberships: new MembershipWaiters(),
      observer: {
        stepped: (_state, event) => void steps.push(event),
        effectsTaken: () => void turnsMs.push(clock.nowMs()),
      },
      options: resolveRaftOptions(),
      snapshotEvent: () => {},
      send(to, messages) {
        onSend?.(messages);
        sent.push({ atMs: clock.nowMs(), to, messages });
        done.push("send");
      },
      roleChanged: ({ role }) => void done.push(role),
      membershipChanged: () => {},
      failed: (error) => {
        failures.push(error);
        if (onSend === undefined) throw error;
      },
    },
  );
  const message = {
    kind: "heartbeat",
    term: asTerm(3),
    epoch: 1,
    commitIndex: asIndex(0),
    token: 0,
  } as const;
  const receive = (from: MemberId, received: Message): void =>
    driver.push({ kind: "received", from, message: received });
  return {
    clock,
    steps,
    turnsMs,
    sent,
    done,
    failures,
    receive,
    hear: () => driver.push({ kind: "received", from: leader, message }),
    askForVote() {
      const lastIndex = asIndex(0);
      const lastTerm = asTerm(0);
      const request = { kind: "voteRequest", term: asTerm(4), lastIndex, lastTerm, transfer: true } as const;
      driver.push({ kind: "received", from: other, message: request });
    },
    propose: () => driver.push({ kind: "proposed", id: 1, entry: "command", data: new Uint8Array(1) }),
    read: (signal) => driver.readIndex(signal),
  };
}

/** Returns the last sent message of the given kind. */
function newest<Kind extends Message["kind"]>(
  { sent }: Follower,
  kind: Kind,
): Extract<Message, { kind: Kind }> {
  const message = sent.flatMap(({ messages }) => messages).findLast((each) => each.kind === kind);
  if (message === undefined) throw new Error(`No ${kind} was sent`);
  return message as Extract<Message, { kind: Kind }>;
}

/** Makes the node the leader, and returns the first append of its term to the last peer. */
async function lead(node: Follower): Promise<AppendRequest> {
  const { clock, receive } = node;
  await clock.advance(400);
  receive(leader, { kind: "preVoteResponse", term: newest(node, "preVoteRequest").term, granted: true });
  await clock.advance(1);
  receive(leader, { kind: "voteResponse", term: newest(node, "voteRequest").term, granted: true });
  await clock.advance(1);
  return newest(node, "appendRequest");
}

/** Returns a response that acknowledges the whole append. */
function answerTo({ term, epoch, prevIndex, entries }: AppendRequest): Message {
  const result = { kind: "matched", matchIndex: asIndex(prevIndex + entries.length) } as const;
  return { kind: "appendResponse", term, epoch, result };
}

describe("a follower's driver", () => {
  it("runs no turn for a timer whose deadline a heartbeat has postponed", async () => {
    const { clock, steps, turnsMs, hear } = follower(1);
    const beganMs = clock.nowMs();
    for (let beat = 0; beat < 40; beat += 1) {
      hear();
      await clock.advance(50);
    }
    expect(steps.map(({ kind }) => kind)).toEqual(Array.from({ length: 40 }, () => "received"));
    expect(turnsMs).toEqual(Array.from({ length: 40 }, (_, beat) => beganMs + 50 * beat));
    expect(clock.timers).toBe(1);
  });

  it("starts I/O before it reports a role change", async () => {
    const { clock, done, hear, askForVote } = follower(1);
    hear();
    await clock.advance(1);
    done.length = 0;
    askForVote();
    await clock.advance(1);
    expect(done).toEqual(["write", "follower", "send"]);
  });

  it("starts a pre-vote one election timeout after the last heartbeat", async () => {
    for (let seed = 1; seed <= 10; seed += 1) {
      const { clock, sent, hear } = follower(seed);
      for (let beat = 0; beat < 10; beat += 1) {
        hear();
        await clock.advance(50);
      }
      const lastContactMs = clock.nowMs() - 50;
      await clock.advance(400);
      const asked = sent.find(({ messages }) => messages[0]?.kind === "preVoteRequest");
      expect(asked?.atMs).toBeGreaterThanOrEqual(lastContactMs + 150);
      expect(asked?.atMs).toBeLessThanOrEqual(lastContactMs + 300);
    }
  });

  it("sends a turn's messages to one peer in one frame, in order", async () => {
    const { clock, sent, hear } = follower(1);
    hear();
    hear();
    await clock.advance(0);
    expect(sent.map(({ to, messages }) => [to, messages.map(({ kind }) => kind)])).toEqual([
      [leader, ["heartbeatResponse", "heartbeatResponse"]],
    ]);
  });
});

describe("a leader's driver", () => {
  it("sends a heartbeat from the timer, before the event loop reads its sockets", async () => {
    const node = follower(1);
    await lead(node);
    node.sent.length = 0;
    node.clock.block(100);
    expect(node.sent.map(({ to, messages }) => [to, messages[0]?.kind])).toEqual([
      [leader, "heartbeat"],
      [other, "heartbeat"],
    ]);
  });

  it("reads its sockets before it concludes that the quorum is lost", async () => {
    const node = follower(1);
    const { clock, done, receive } = node;
    const append = await lead(node);
    await clock.advance(250);
    done.length = 0;
    clock.block(100);
    receive(other, answerTo(append));
    await clock.advance(100);
    expect(done).not.toContain("follower");
    await clock.advance(250);
    expect(done).toContain("follower");
  });

  it("applies committed entries before it announces the commit to followers", async () => {
    const node = follower(1);
    const { clock, done, receive } = node;
    const append = await lead(node);
    done.length = 0;
    receive(other, answerTo(append));
    await clock.advance(1);
    expect(done.filter((each) => each !== "leader")).toEqual(["apply", "send"]);
    expect(newest(node, "appendRequest")).toMatchObject({ entries: [], commitIndex: append.prevIndex + 1 });
  });

  it("sends a read token and a proposal of the same turn in one frame", async () => {
    const node = follower(1);
    const { clock, sent, receive, propose, read } = node;
    receive(other, answerTo(await lead(node)));
    await clock.advance(1);
    sent.length = 0;
    const point = read();
    propose();
    await clock.advance(1);
    const frames = sent
      .filter(({ to }) => to === other)
      .map(({ messages }) => messages.map(({ kind }) => kind));
    expect(frames).toEqual([["heartbeat", "appendRequest"]]);
    const { term, epoch, token } = newest(node, "heartbeat");
    receive(other, { kind: "heartbeatResponse", term, epoch, token });
    await clock.advance(1);
    expect(await point).toMatchObject({ index: 1, asLeader: true });
  });
});

describe("a driver", () => {
  it("shares a read index only between calls before the same turn", async () => {
    const { clock, steps, read } = follower(1);
    const reads = [read(), read(), read(new AbortController().signal)];
    const ended = Promise.allSettled(reads);
    const asked = (): number => steps.filter(({ kind }) => kind === "readRequested").length;
    await clock.advance(0);
    expect([new Set(reads).size, asked()]).toEqual([2, 2]);
    reads.push(read());
    const last = Promise.allSettled(reads);
    await clock.advance(0);
    expect([new Set(reads).size, asked()]).toEqual([3, 3]);
    for (const { status } of [...(await ended), ...(await last)]) expect(status).toBe("rejected");
  });

  it("stops and reports the error if a deferred send throws", async () => {
    const broken = new Error("It cannot be encoded.");
    const node = follower(1, ([message]) => {
      if (message?.kind === "appendRequest" && message.entries.length === 0) throw broken;
    });
    node.receive(other, answerTo(await lead(node)));
    await node.clock.advance(1);
    expect(node.failures).toEqual([broken]);
  });
});
