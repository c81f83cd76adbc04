/** Tests the server side of watches on a fake Raft node. */

import type { Scheduler, Steps } from "@quorate/base";
import { type ClientServer, createMachineHost, type MachineHost, type ServerLimits } from "@quorate/kv";
import { recordAfter } from "@quorate/kv/machine";
import {
  changeBytes,
  encodeProposal,
  type KeyRange,
  maxChangesInResponse,
  watchWindowBytes,
} from "@quorate/protocol";
import { asIndex, asTerm } from "@quorate/raft";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import type { Account } from "../../../packages/kv/src/server/access/accounts.ts";
import { ServedWatch, WatchHub, type WatchSink } from "../../../packages/kv/src/server/watches/hub.ts";
import { type VirtualClock, virtualClock } from "../../harness/virtualClock.ts";
import { settle } from "../../transport/harness.ts";
import { connect, serverOf, WatchWire } from "../harness/clientWire.ts";
import { FakeRaftNode } from "../harness/fakeRaftNode.ts";

let clock: VirtualClock;
let host: MachineHost;
let node: FakeRaftNode;
let server: ClientServer;
let index = 0;

beforeEach(() => serve());

afterEach(() => {
  server.close("the test is over");
  expect(clock.timers).toBe(0);
  expect(server.watches).toBe(0);
});

function serve(limits: Partial<ServerLimits> = {}): void {
  server?.close("replaced");
  index = 0;
  clock = virtualClock();
  host = createMachineHost();
  node = new FakeRaftNode(host.machine);
  server = serverOf(node, host, clock, limits);
}

function connected(): WatchWire {
  return connect(server, new WatchWire());
}

type AnyCommand = Parameters<typeof encodeProposal>[0]["command"];

function applyTo(machine: MachineHost["machine"], command: AnyCommand): void {
  index += 1;
  const data = encodeProposal({ origin: { kind: "anonymous" }, command });
  machine.apply({ index: asIndex(index), term: asTerm(1), kind: "command", data });
}

function put(key: string, bytes = 1): AnyCommand {
  return { kind: "put", key, value: new Uint8Array(bytes), format: "bytes", condition: { kind: "none" } };
}

function puts(count: number, key = "k", bytes = 1): void {
  for (let n = 0; n < count; n += 1) applyTo(host.machine, put(key, bytes));
}

/** Attaches a key, using sequence number `n`. */
function attach(session: number, n: number, key: string, bytes: number): void {
  index += 1;
  const origin = { kind: "session", session, sequence: n, ackedBelow: n } as const;
  const command = { ...put(key, bytes), attached: true } as AnyCommand;
  const data = encodeProposal({ origin, command });
  host.machine.apply({ index: asIndex(index), term: asTerm(1), kind: "command", data });
}

/** Waits for `count` event loop turns. */
async function turns(count: number): Promise<void> {
  for (let n = 0; n < count; n += 1) await new Promise((resolve) => setImmediate(resolve));
}

function upTo(last: number, first = 1): number[] {
  return Array.from({ length: last - first + 1 }, (_, n) => first + n);
}

describe("a watch on a node", () => {
  it("moves from the history to live changes without a gap", async () => {
    puts(3_000);
    const wire = connected();
    const id = wire.watch({ from: 5 });
    await settle();
    puts(100);
    await settle();
    puts(1);
    await settle();
    expect(wire.received(id)).toEqual(upTo(3_101, 5));
  });

  it("starts after the read index by default, and waits for a future start revision", async () => {
    puts(3);
    const wire = connected();
    const now = wire.watch({ from: 0 });
    const ahead = wire.watch({ from: 6 });
    await settle();
    expect(wire.of(now)).toEqual([{ kind: "watching", revision: 3 }]);
    puts(4);
    await settle();
    expect(wire.received(now)).toEqual([4, 5, 6, 7]);
    expect(wire.received(ahead)).toEqual([6, 7]);
  });

  it("stops at its flow control window and resumes on credit", async () => {
    const wire = connected();
    const id = wire.watch();
    puts(10, "k", 100_000);
    await settle();
    expect(wire.received(id)).toEqual([1, 2, 3]);
    const consumed = { kind: "watchCredit", watch: id, consumedBytes: 2 * 100_065 } as const;
    wire.request(consumed);
    await settle();
    expect(wire.received(id)).toEqual([1, 2, 3, 4, 5]);
    puts(2, "other", 10);
    wire.request({ ...consumed, consumedBytes: 5 * 100_065 });
    await settle();
    expect(wire.received(id)).toEqual([1, 2, 3, 4, 5, 6, 7, 8]);
    wire.request({ ...consumed, consumedBytes: 9 * 100_065 });
    await settle();
    expect(wire.closeReason).toContain("invalid credit of 900585 consumed bytes");
  });

  it("ends with a resumable revision if its client reads too slowly", async () => {
    applyTo(host.machine, { kind: "setLimits", limits: { historyRevisions: 100 } });
    const wire = connected();
    const slow = wire.watch();
    const stuck = wire.watch();
    puts(3, "k", 100_000);
    await settle();
    puts(20);
    await clock.pass(1_000);
    expect(wire.received(slow)).toEqual([1, 2, 3]);
    puts(62);
    await clock.pass(1_000);
    expect(wire.received(slow)).toEqual([1, 2, 3]);
    puts(16);
    await clock.pass(1_000);
    expect(wire.of(slow).at(-1)).toEqual({ kind: "overflowed", revision: 4 });
    expect(wire.received(stuck).at(-1)).toBe("overflowed");
    const again = wire.watch({ from: 4 });
    await settle();
    expect(wire.received(again)).toEqual(upTo(101, 4));
    const late = wire.watch({ from: 1 });
    await settle();
    expect(wire.of(late)).toEqual([{ kind: "compacted", oldestRevision: 1 }]);
  });

  it("reports compaction that happens while it is blocked", async () => {
    applyTo(host.machine, { kind: "setLimits", limits: { historyRevisions: 100 } });
    const wire = connected();
    const id = wire.watch();
    puts(3, "k", 100_000);
    await settle();
    puts(500);
    wire.request({ kind: "watchCredit", watch: id, consumedBytes: 300_195 });
    await settle();
    expect(wire.received(id)).toEqual([1, 2, 3, "compacted"]);
    expect(wire.of(id).at(-1)).toEqual({ kind: "compacted", oldestRevision: 403 });
  });

  it.each([
    ["just after the compacted revision by delivering it", 103, [101, 103]],
    ["at the compacted revision by reporting compaction", 102, [101, "compacted"]],
  ])("that is slow handles a delete %s (etcd #18089)", async (...row) => {
    const [, deletedAt, expected] = row;
    puts(100, "other");
    const wire = connected();
    const id = wire.watch({ range: { from: "k", to: "k\0" }, from: 101 });
    applyTo(host.machine, put("k", 300_000));
    await settle();
    while (host.store.revision < deletedAt - 1) puts(1, "other");
    applyTo(host.machine, { kind: "delete", key: "k", condition: { kind: "none" } });
    puts(10, "other");
    const historyRevisions = host.store.revision - 102;
    applyTo(host.machine, { kind: "setLimits", limits: { historyRevisions } });
    expect(host.store.history.oldestRevision).toBe(102);
    wire.request({ kind: "watchCredit", watch: id, consumedBytes: 300_065 });
    await settle();
    expect(wire.received(id)).toEqual(expected);
  });

  it("continues after a snapshot is installed, or reports compaction", async () => {
    const ahead = createMachineHost();
    for (let n = 0; n < 40; n += 1) {
      applyTo(ahead.machine, put(`k${n % 3}`));
      if (n < 10) applyTo(host.machine, put(`k${n % 3}`));
    }
    const wire = connected();
    const id = wire.watch({ from: 3 });
    await settle();
    install(ahead);
    await settle();
    expect(wire.received(id)).toEqual(upTo(40, 3));
    for (let n = 0; n < 20; n += 1) applyTo(ahead.machine, put("k0"));
    applyTo(ahead.machine, { kind: "setLimits", limits: { historyRevisions: 5 } });
    install(ahead);
    await settle();
    expect(wire.of(id).at(-1)).toEqual({ kind: "compacted", oldestRevision: 55 });
  });

  it("receives a large revision completely, in several parts", async () => {
    const wire = connected();
    for (let n = 0; n < 30; n += 1) applyTo(host.machine, put(`k${n}`, 100_000));
    const id = wire.watch({ from: 31, previous: true });
    applyTo(host.machine, {
      kind: "transaction",
      compares: [],
      onSuccess: [{ kind: "deleteRange", range: { from: "", to: "" } }],
      onFailure: [],
    });
    await settle();
    const parts = wire.of(id).filter((body) => body.kind === "changed");
    expect(parts.map(({ more }) => more)).toEqual([true, true, false]);
    const changes = parts.flatMap((part) => part.changes);
    expect(changes).toHaveLength(30);
    expect(
      changes.every(({ pair, previous }) => pair === undefined && previous?.value.length === 100_000),
    ).toBe(true);
    expect(changes.reduce((sum, change) => sum + changeBytes(change), 0)).toBeGreaterThan(watchWindowBytes);
  });

  it("receives a revision of many history pages in order, and each step reads only a part of it", () => {
    const keys = Array.from({ length: 40_000 }, (_, n) => `k${10_000 + n}`);
    for (const key of keys) applyTo(host.machine, put(key));
    const write = (key: string) => ({ kind: "put", key, value: new Uint8Array(), format: "bytes" }) as const;
    const onSuccess = [
      write("z"),
      { kind: "deleteRange", range: { from: "k", to: "l" } } as const,
      write("a"),
    ];
    const tasks: Steps[] = [];
    const scheduler = { queue: () => ({ run: (steps: Steps) => tasks.push(steps) }) } as unknown as Scheduler;
    const hub = new WatchHub({ scheduler, store: () => host.store });
    const received = [
      { from: "", to: "" },
      { from: "k11000", to: "k13000" },
    ].map((range) => {
      const changed: string[] = [];
      const sink: WatchSink = {
        awaitRoom: () => true,
        send: (_, body) => body.kind === "changed" && changed.push(...body.changes.map(({ key }) => key)),
        ended() {},
      };
      const request = { kind: "watch", range, from: 40_001, filter: "all", previous: false } as const;
      hub.begin(new ServedWatch(1, request, sink, { add() {} } as unknown as Account));
      return changed;
    });
    applyTo(host.machine, { kind: "transaction", compares: [], onSuccess, onFailure: [] });
    const visited = new Set<object>();
    for (const change of recordAfter(host.store.history, 40_000)?.parts.flat() ?? []) {
      const { key } = change;
      Object.defineProperty(change, "key", { get: () => visited.add(change) && key });
    }
    hub.replaced();
    let mostVisited = 0;
    for (let isDone = false; !isDone; visited.clear()) {
      isDone = tasks[0]?.next().done === true;
      mostVisited = Math.max(mostVisited, visited.size);
    }
    expect(received).toEqual([["z", ...keys, "a"], keys.slice(1_000, 3_000)]);
    expect(mostVisited).toBeLessThanOrEqual(maxChangesInResponse + 1_024);
  });

  it("fails with a retryable error while the node is not current, but not for an election", async () => {
    const wire = connected();
    const id = wire.watch();
    await settle();
    node.startTerm(2, false);
    await clock.pass(10_000);
    expect(wire.received(id)).toEqual([]);
    node.setCurrent(false);
    const later = wire.watch({ from: 1 });
    await settle();
    const failed = { kind: "failed", failure: { code: "UNAVAILABLE", retryable: true } };
    expect([wire.of(id).at(-1), wire.of(later)]).toMatchObject([failed, [failed]]);
  });

  it("receives new progress once per second, unless a watch is behind", async () => {
    const wire = connected();
    const id = wire.watch({ range: { from: "quiet", to: "quiet\0" } });
    puts(5);
    await clock.pass(1_000);
    expect(wire.of(0)).toEqual([{ kind: "watchProgress", revision: 5 }]);
    await clock.pass(5_000);
    expect(wire.of(0)).toHaveLength(1);
    const behind = wire.watch();
    puts(4, "k", 100_000);
    await clock.pass(3_000);
    expect(wire.of(0)).toHaveLength(1);
    wire.request({ kind: "unwatch", watch: behind });
    await clock.pass(1_000);
    expect(wire.of(0).at(-1)).toEqual({ kind: "watchProgress", revision: 9 });
    expect(wire.received(id)).toEqual([]);
  });

  it("pauses while its connection is congested", async () => {
    const wire = connected();
    const id = wire.watch();
    wire.bufferedBytes = 5 * 1024 * 1024;
    puts(10);
    await settle();
    expect(wire.received(id)).toEqual([]);
    wire.bufferedBytes = 0;
    await clock.pass(50);
    expect(wire.received(id)).toEqual(upTo(10));
  });

  it("resumes only when both its window and its connection have room", async () => {
    const wire = connected();
    const id = wire.watch();
    puts(5, "k", 100_000);
    await settle();
    expect(wire.received(id)).toEqual([1, 2, 3]);
    wire.bufferedBytes = 5 * 1024 * 1024;
    wire.request({ kind: "watchCredit", watch: id, consumedBytes: 3 * 100_065 });
    await settle();
    wire.bufferedBytes = 0;
    await clock.pass(50);
    expect(wire.received(id)).toEqual([1, 2, 3, 4, 5]);
  });

  it("receives a revision that is larger than the connection's buffer limit", async () => {
    serve({ busyBytes: 500_000, maxUnsentBytes: 2_000_000 });
    const session = 1;
    const others = 200;
    applyTo(host.machine, { kind: "openSession", ttlMs: 10_000 });
    for (let n = 0; n < others; n += 1) attach(session, n + 1, `k${n}`, 20_000);
    const wire = connected();
    const id = wire.watch({ from: others + 1, previous: true });
    applyTo(host.machine, { kind: "expireSessions", leaderTerm: 1, sessions: [{ session, renewals: 0 }] });
    puts(1);
    for (let turns = 0; turns < 20; turns += 1) {
      wire.bufferedBytes = 625_000;
      await clock.pass(50);
      wire.bufferedBytes = 0;
      await clock.pass(50);
    }
    expect(wire.closeReason).toBeUndefined();
    const parts = wire.of(id).filter((body) => body.kind === "changed");
    const changes = parts.flatMap((part) => part.changes);
    expect(parts.map(({ more }) => more)).toEqual([...parts.slice(1).map(() => true), false]);
    expect(new Set(changes.map(({ key }) => key)).size).toBe(others);
    expect(changes).toHaveLength(others);
    const consumedBytes = changes.reduce((sum, change) => sum + changeBytes(change), 0);
    wire.request({ kind: "watchCredit", watch: id, consumedBytes });
    await settle();
    expect(wire.received(id).slice(parts.length)).toEqual([202]);
  });

  it("stops scanning the history while its window is full", async () => {
    puts(20_000, "k", 100);
    const wire = connected();
    const id = wire.watch();
    let windows = 1;
    for (await settle(); wire.received(id).length < 20_000; windows += 1) {
      wire.request({ kind: "watchCredit", watch: id, consumedBytes: wire.received(id).length * 165 });
      await turns(4);
    }
    expect(windows).toBe(Math.ceil((20_000 * 165) / watchWindowBytes));
  });

  it("is not ended as slow while it is catching up", async () => {
    applyTo(host.machine, { kind: "setLimits", limits: { historyRevisions: 100, historyBytes: 2 ** 26 } });
    puts(200, "k", 100_000);
    const wire = connected();
    const id = wire.watch({ from: 101 });
    for (let read = 1; read <= 97; read += 1) {
      await clock.pass(400);
      wire.request({ kind: "watchCredit", watch: id, consumedBytes: read * 100_065 });
    }
    await settle();
    expect(wire.received(id)).toEqual(upTo(200, 101));
  });

  it("is rejected above the connection's limit until another watch ends", async () => {
    serve({ maxWatchesPerConnection: 2 });
    const wire = connected();
    const first = wire.watch();
    wire.watch();
    const third = wire.watch();
    await settle();
    expect(wire.of(third)).toMatchObject([{ kind: "failed", failure: { code: "OVERLOADED" } }]);
    wire.request({ kind: "unwatch", watch: first });
    expect(wire.received(wire.watch())).toEqual([]);
    expect(server.watches).toBe(2);
    await settle();
  });
});

describe("many watches", () => {
  it("do not slow down unrelated writes, and catch up in one shared walk", async () => {
    const wires = Array.from({ length: 20 }, () => connected());
    const ids = wires.map((wire, at) =>
      Array.from({ length: 1_000 }, (_, n) => {
        const key = `lease/${at}/${n}`;
        const range = n % 2 === 0 ? { from: key, to: `${key}\0` } : { from: `${key}/`, to: `${key}0` };
        return wire.watch({ range, from: 1 });
      }),
    );
    for (let rounds = 0; rounds < 10; rounds += 1) await settle();
    expect(server.watches).toBe(20_000);
    applyTo(host.machine, put("lease/7/500"));
    applyTo(host.machine, put("lease/7/501/x"));
    applyTo(host.machine, put("elsewhere"));
    for (let rounds = 0; rounds < 10; rounds += 1) await settle();
    expect(wires[7]?.received(ids[7]?.[500] as number)).toEqual([1]);
    expect(wires[7]?.received(ids[7]?.[501] as number)).toEqual([2]);

    const cpu = process.cpuUsage();
    puts(10_000, "lease/3/2");
    const back = wires.map((wire) =>
      Array.from({ length: 1_000 }, (_, n) => wire.watch({ range: single(`x${n}`) })),
    );
    for (let rounds = 0; rounds < 30; rounds += 1) await settle();
    const { user, system } = process.cpuUsage(cpu);
    expect(wires[0]?.of(back[0]?.[0] as number)).toHaveLength(1);
    expect(wires[3]?.received(ids[3]?.[2] as number)).toHaveLength(
      Math.ceil(watchWindowBytes / (64 + 9 + 1)),
    );
    // Checking every watch on every write, or walking 10,003 revisions per watch, would take minutes.
    expect((user + system) / 1_000).toBeLessThan(10_000);
  });
});

function single(key: string): KeyRange {
  return { from: key, to: `${key}\0` };
}

function install(from: MachineHost): void {
  const restoration = host.machine.restore();
  for (const chunk of from.machine.view().chunks()) restoration.add(chunk);
  restoration.finish();
}
