/** The contract between a node of quorate/raft and its state machine. */

import { createReadStream, rmSync } from "node:fs";
import { Readable } from "node:stream";
import { buffer, json } from "node:stream/consumers";
import { setImmediate as turn } from "node:timers/promises";
import { deferred, silentLogger } from "@quorate/base";
import { freePortBlock } from "quorate/internal/freePorts";
import {
  type CommandEntry,
  type RaftNode,
  type RaftNodeOptions,
  type RestoreContext,
  type SnapshotContext,
  type SnapshotSource,
  type StateMachine,
  startNode,
} from "quorate/raft";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { toMessage } from "../../harness/notices.ts";
import { until, within } from "../../harness/real/waiting.ts";
import { copyOf, filesEnding, flipByte, temporaryDirectory } from "../../harness/temporaryDirectory.ts";

type Options = Partial<RaftNodeOptions<unknown>>;
const never = new Promise<never>(() => {});
const failed = (text: string) => ({ code: "STATE_MACHINE_FAILED", message: expect.stringContaining(text) });

/** Loses an increment if two calls overlap, and reads its live state for a snapshot. */
class Counter implements StateMachine<number> {
  count = 0;
  position: string | undefined;
  restoredAt: number[] = [];

  async apply({ position }: CommandEntry): Promise<number> {
    const { count } = this;
    await turn();
    this.position = position;
    this.count = count + 1;
    return this.count;
  }

  async snapshot(_: SnapshotContext): Promise<SnapshotSource> {
    for (let n = 0; n < 20; n += 1) await turn();
    return Readable.from([JSON.stringify([this.count, this.position])]);
  }

  async restore(source: Readable, { index }: RestoreContext): Promise<void> {
    this.restoredAt.push(index);
    const [count, position] = (await json(source)) as [number, string | null];
    Object.assign(this, { count, position: position ?? undefined });
  }
}

/** The object stands in for the machine's files, so a test passes it to each start. */
class StoredCounter extends Counter {
  lastApplied = async () => this.position;
}

async function start(machine: StateMachine<unknown>, options: Options = {}): Promise<RaftNode<unknown>> {
  const alone = { id: "a", peers: { a: "ws://127.0.0.1:1" }, listen: "ws://127.0.0.1:0" };
  const node = await startNode({
    ...alone,
    machine,
    memory: !options.dataDir,
    logger: silentLogger,
    ...options,
  });
  onTestFinished(() => node.close());
  return node;
}

async function ready(machine: StateMachine<unknown>, options?: Options): Promise<RaftNode<unknown>> {
  const node = await start(machine, options);
  await until("the node is ready", () => node.status().notReadyReason === undefined);
  return node;
}

const write = (node: RaftNode<unknown>, length = 1) =>
  Promise.all(Array.from({ length }, async () => (await node.propose(Uint8Array.of(1))).result));

/** Returns a directory with 15 commands, and snapshots after 5 and 10 of them. Its log starts at the first snapshot. */
async function history(machine: Counter): Promise<{ dataDir: string; positions: (string | undefined)[] }> {
  const dataDir = temporaryDirectory();
  await using node = await ready(machine, { dataDir, snapshots: { trailingEntries: 0 } });
  const positions = [machine.position];
  for (let count = 1; count <= 15; count += 1) {
    await write(node);
    positions.push(machine.position);
    if (count === 5 || count === 10) await node.snapshot();
  }
  return { dataDir, positions };
}

it("a caller cannot change the configuration of a node through a result or an event", async () => {
  const node = await ready(new Counter());
  const clear = ({ configuration }: { configuration?: { voters: readonly unknown[] } | undefined }) =>
    void (configuration?.voters as unknown[] | undefined)?.splice(0);
  node.observe((event) => event.kind === "membershipChanged" && clear(event));
  clear(node.status());
  clear(await node.changeMembers([{ kind: "move", id: node.member, address: "ws://127.0.0.1:2" }]));
  expect(node.status().configuration?.voters).toEqual([{ id: node.member, address: "ws://127.0.0.1:2" }]);
});

describe("an asynchronous machine", () => {
  it("receives only commands, one at a time", async () => {
    expect(await write(await ready(new Counter()), 5)).toEqual([1, 2, 3, 4, 5]);
  });

  it("stops the node if apply rejects", async () => {
    const node = await ready({ apply: () => Promise.reject(new Error("No space")) });
    await expect(write(node)).rejects.toMatchObject({ outcome: "unknown" });
    await expect(node.closed).rejects.toMatchObject(failed("apply() of entry 2 failed: No space."));
  });

  it("finishes its pending call before close() resolves, and gets no further one", async () => {
    const calls: string[] = [];
    const node = await ready({
      async apply() {
        calls.push("began");
        void node.close();
        for (let n = 0; n < 100; n += 1) await turn();
        calls.push("ended");
      },
    });
    await expect(write(node, 2)).rejects.toMatchObject({ code: "CLOSED" });
    await node.close();
    expect(calls).toEqual(["began", "ended"]);
  });

  it("is reported if it hangs, loses the leadership, and does not hold up close()", async () => {
    const base = await freePortBlock(2);
    const peers = { a: `ws://127.0.0.1:${base}`, b: `ws://127.0.0.1:${base + 1}` };
    let hanging: RaftNode<unknown> | undefined;
    const nodes: RaftNode<unknown>[] = await Promise.all(
      Object.entries(peers).map(([id, listen], at) =>
        ready(
          { apply: () => (nodes[at] === hanging ? never : "done") },
          { id, peers, listen, diskStallMs: 100 },
        ),
      ),
    );
    const leader = await until("a node leads", () => nodes.find((node) => node.status().role === "leader"));
    hanging = leader;
    const pending = write(leader).catch((error) => error);
    await until("the other node serves", () => write(nodes.find((node) => node !== leader)!));
    expect(leader.status().warnings.map(toMessage).join()).toMatch(/apply\(\) of entry \d+ has not finished/);
    expect(leader.status().notReadyReason).toBeDefined();
    await expect(leader.readIndex()).rejects.toMatchObject({ code: "UNAVAILABLE", retryable: true });
    const handingBack = nodes.find((node) => node !== leader)?.transferLeadership();
    await expect(handingBack).rejects.toMatchObject({ code: "TRANSFER_FAILED" });
    await leader.close();
    expect(await pending).toMatchObject({ outcome: "unknown" });
  });

  it.each([
    [{ restore() {} }, "both snapshot() and restore()"],
    [{ lastApplied: 3 }, "machine.lastApplied must be a function"],
    [{ lastApplied: () => 3 }, "machine.lastApplied() returned 3"],
  ])("is refused with the members %o", async (members, message) => {
    await expect(start({ apply() {}, ...members } as never)).rejects.toThrow(message);
  });

  it("cannot be started again while a call of its previous node runs", async () => {
    const finish = deferred();
    const machine = { apply: () => finish.promise };
    const node = await ready(machine, { diskStallMs: 20 });
    const pending = write(node).catch((error) => error);
    await until("apply has stalled", () => node.status().warnings.map(toMessage).join().includes("apply()"));
    await Promise.all([node.close(), pending]);
    await expect(start(machine)).rejects.toMatchObject({ code: "IN_USE" });
    finish.resolve();
    await turn();
    await start(machine);
  });

  it("does not hold up a start that is aborted", async () => {
    const starting = start({ apply() {}, lastApplied: () => never }, { signal: AbortSignal.timeout(1) });
    await expect(starting).rejects.toMatchObject({ code: "ABORTED" });
  });
});

describe("a snapshot", () => {
  const withSnapshot = (snapshot: NonNullable<StateMachine<unknown>["snapshot"]>): StateMachine<unknown> => ({
    apply() {},
    snapshot,
    restore: buffer,
  });

  it("holds the state of one entry, even if it is taken during a backlog", async () => {
    const dataDir = temporaryDirectory();
    const node = await ready(new Counter(), { dataDir, snapshots: { everyEntries: 60 } });
    await write(node, 100);
    await until("the snapshot is durable", () => node.status().snapshot);
    await node.close();
    const restarted = new Counter();
    await ready(restarted, { dataDir });
    expect(restarted).toMatchObject({ count: 100, restoredAt: [60] });
  });

  it("keeps every byte of chunks of any size, even from a buffer that is reused", async () => {
    const dataDir = temporaryDirectory();
    const sizes = [1, 0, 65_535, 200_000, 7];
    const machine = withSnapshot(function* () {
      const reused = Buffer.alloc(200_000);
      for (const [at, size] of sizes.entries()) yield reused.fill(at).subarray(0, size);
    });
    const node = await ready(machine, { dataDir });
    expect(await node.snapshot()).toEqual({ index: 1, bytes: 8 + 265_543 });
    await node.close();
    const restored = deferred<Buffer>();
    await ready({ ...machine, restore: (source) => buffer(source).then(restored.resolve) }, { dataDir });
    expect(
      (await restored.promise).equals(Buffer.concat(sizes.map((size, at) => Buffer.alloc(size, at)))),
    ).toBe(true);
  });

  it("keeps a character that is split between two strings", async () => {
    const node = await ready(withSnapshot(() => "😀".split("")));
    expect((await node.snapshot()).bytes).toBe(8 + 4);
  });

  it("lets commands continue after resume(), and is released if it is cancelled", async () => {
    const stream = new Readable({ read() {} });
    const began = deferred<AbortSignal>();
    const node = await ready(
      withSnapshot(({ resume, signal }) => {
        resume();
        began.resolve(signal);
        return stream;
      }),
    );
    const outcome = node.snapshot().catch((error) => error);
    const signal = await began.promise;
    await write(node);
    await node.close();
    expect([stream.destroyed, signal.aborted, (await outcome).code]).toEqual([true, true, "CLOSED"]);
  });

  it.each([
    [() => createReadStream("no such file"), "ENOENT"],
    [() => ({ count: 1 }), "instead of a stream"],
    [() => new Map([["a", 1]]), "instead of a string or bytes"],
  ])("is reported if it fails (%#), and the node continues", async (wrong, message) => {
    const machine = withSnapshot(wrong as never);
    const node = await ready(machine);
    await expect(node.snapshot()).rejects.toMatchObject(failed(message));
    expect(node.status().warnings.map(toMessage).join()).toContain(message);
    await write(node);
    machine.snapshot = () => "{}";
    await node.snapshot();
    expect(node.status()).toMatchObject({ warnings: [], snapshot: { index: 2 } });
  });

  it("stops the node if restore does not wait for the stream", async () => {
    const { dataDir } = await history(new Counter());
    const node = await start(
      { ...withSnapshot(() => ""), restore: (source) => void json(source).catch(() => {}) },
      { dataDir },
    );
    await expect(node.closed).rejects.toMatchObject(failed("before it had read the whole snapshot"));
  });
});

describe("a machine on disk", () => {
  it("continues from its position, and is restored only if the log starts later", async () => {
    const { dataDir, positions } = await history(new StoredCounter());
    for (const count of [15, 12, 7, 5, 4, 0]) {
      const machine = Object.assign(new StoredCounter(), { count, position: positions[count] });
      await (await ready(machine, { dataDir })).close();
      expect(machine, `from ${count}`).toMatchObject({ count: 15, restoredAt: count < 5 ? [11] : [] });
    }
  });

  it("starts without reading a snapshot, unless it needs one", async () => {
    const machine = new StoredCounter();
    const { dataDir } = await history(machine);
    flipByte(filesEnding(`${dataDir}/snapshots`, ".snapshot")[1]!, 16);
    const node = await ready(machine, { dataDir });
    expect(node.status().snapshot?.index).toBe(11);
    await node.close();
    const empty = new StoredCounter();
    await ready(empty, { dataDir });
    expect(empty).toMatchObject({ count: 15, restoredAt: [6] });
  });

  it("is restored again if a restore was interrupted after it had stored its position", async () => {
    const { dataDir, positions } = await history(new StoredCounter());
    const machine = new StoredCounter();
    machine.restore = (_, context) => Counter.prototype.restore.call(machine, Readable.from(["{"]), context);
    await expect((await start(machine, { dataDir })).closed).rejects.toMatchObject(failed("restore()"));
    machine.position = positions[10];
    machine.restore = Counter.prototype.restore;
    for (let n = 0; n < 2; n += 1) await (await ready(machine, { dataDir })).close();
    expect(machine).toMatchObject({ count: 15, restoredAt: [11, 11] });
  });

  it("gets no command while it is half restored, even if the snapshot is lost", async () => {
    const dataDir = temporaryDirectory();
    const stored = new StoredCounter();
    const first = await ready(stored, { dataDir });
    await write(first, 3);
    await first.snapshot();
    await first.close();
    const torn = new StoredCounter();
    torn.restore = (_, context) => Counter.prototype.restore.call(torn, Readable.from(["{"]), context);
    await expect((await start(torn, { dataDir })).closed).rejects.toMatchObject(failed("restore()"));
    torn.position = stored.position;
    rmSync(filesEnding(`${dataDir}/snapshots`, ".snapshot")[0]!);
    const node = await start(torn, { dataDir });
    await expect(within("the node to stop", node.closed)).rejects.toMatchObject({ code: "DATA_LOST" });
    const empty = new StoredCounter();
    await ready(empty, { dataDir });
    expect(empty.count).toBe(3);
  });

  it.each([
    ["is behind", 1, "the position of entry 2"],
    ["is ahead", 3, "the position of entry 4"],
    ["has no position", 0, "no position"],
  ])("stops at every start if its snapshot %s", async (_, count, found) => {
    const dataDir = temporaryDirectory();
    const machine = new StoredCounter();
    const first = await ready(machine, { dataDir });
    await write(first, 2);
    const position = count === 0 ? null : machine.position?.replace(/^\d+/, String(count + 1));
    machine.snapshot = async () => JSON.stringify([count, position]);
    await first.snapshot();
    await write(first);
    await first.close();
    const empty = new StoredCounter();
    for (const _ of [1, 2]) {
      const node = await start(empty, { dataDir });
      await expect(node.readIndex()).rejects.toThrow();
      await expect(within("the node to stop", node.closed)).rejects.toMatchObject(
        failed(`returns ${found}, but returned the position of entry 3 when`),
      );
    }
    expect(empty.count).toBe(count);
  });

  it("is restored from a snapshot that first stored buffered commands", async () => {
    const dataDir = temporaryDirectory();
    const machine = new StoredCounter();
    const first = await ready(machine, { dataDir });
    await write(first);
    const stored = machine.position;
    await write(first);
    vi.spyOn(machine, "lastApplied").mockResolvedValue(stored);
    await first.snapshot();
    await first.close();
    const empty = new StoredCounter();
    await ready(empty, { dataDir });
    expect(empty.count).toBe(2);
  });

  it.each([0, 2])(
    "is restored from a snapshot of %i commands that ends with other entries",
    async (count) => {
      const dataDir = temporaryDirectory();
      const machine = new StoredCounter();
      for (const commands of [count, 0]) {
        await using node = await ready(machine, { dataDir });
        await write(node, commands);
        await node.snapshot();
      }
      const empty = new StoredCounter();
      expect(await write(await ready(empty, { dataDir }))).toEqual([count + 1]);
      expect(empty.restoredAt).toEqual([count + 2]);
    },
  );

  it("causes a warning if it has no position although the log has commands", async () => {
    const warnings: string[] = [];
    const logger = { ...silentLogger, warn: (_: unknown, message: string) => void warnings.push(message) };
    const options = { dataDir: temporaryDirectory(), logger };
    for (const commands of [0, 1, 0]) {
      await using node = await ready({ apply() {}, lastApplied: () => undefined }, options);
      await write(node, commands);
    }
    expect(warnings.filter((message) => message.includes("reports no position"))).toHaveLength(1);
  });

  it("is refused and left unchanged if it is ahead of the log or from another cluster", async () => {
    const machine = new StoredCounter();
    const { dataDir } = await history(machine);
    const older = copyOf(dataDir);
    const diverged = copyOf(dataDir);
    for (const _ of [1, 2]) await (await ready(new Counter(), { dataDir: diverged })).close();
    await write(await ready(machine, { dataDir }));
    for (const [directory, message] of [
      [temporaryDirectory(), "ahead of the log, which is empty"],
      [older, "ahead of the log, which ends at entry 16"],
      [diverged, "has term 3 here instead of 2"],
      [(await history(new Counter())).dataDir, "in another cluster than"],
    ] as const) {
      const refusal = { code: "WRONG_DIRECTORY", message: expect.stringContaining(message) };
      await expect(start(machine, { dataDir: directory })).rejects.toMatchObject(refusal);
    }
    expect(machine).toMatchObject({ count: 16, restoredAt: [] });
  });
});
