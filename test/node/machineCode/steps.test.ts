/** A large application-defined machine, whose steps the tests run one by one. */

import { isDeepStrictEqual, types } from "node:util";
import { type Steps, silentLogger, type WorkQueue } from "@quorate/base";
import { defineMachine } from "@quorate/client";
import { createMachineHost } from "@quorate/kv";
import { defaultThresholds, finish, type MachineDigest, piecesOf } from "@quorate/kv/machine";
import { join } from "@quorate/node";
import { loadMachines } from "@quorate/node/internal";
import { type Command, type CommandResult, encodeProposal, type Origin } from "@quorate/protocol";
import { asIndex, asTerm } from "@quorate/raft";
import { connect } from "quorate";
import { beforeEach, describe, expect, it, vi } from "vitest";
import { statusLines } from "../../../packages/cli/src/commands/status.ts";
import { QueryGuard } from "../../../packages/node/src/machineCode/queryGuard.ts";
import { hashMachineState, loadState, saveState } from "../../../packages/node/src/machineCode/savedState.ts";
import { toMessage } from "../../harness/notices.ts";
import { until } from "../../harness/real/waiting.ts";
import { temporaryDirectory } from "../../harness/temporaryDirectory.ts";
import { virtualClock } from "../../harness/virtualClock.ts";

const changesState = /query.*state/;

const size = 8_000;
const time = { ms: 0, nowMs: () => time.ms };

/** A command changes the first and the last record, so a state that mixes two offsets has unequal ends. */
const records = defineMachine({
  name: "records",
  initial: () => ({ list: Array.from({ length: size }, (_, id) => ({ id, n: 0 })), stats: { scans: 0 } }),
  apply({ list }) {
    list[0]!.n += 1;
    return ++list[size - 1]!.n;
  },
  queries: {
    ends: ({ list }) => [list[0]?.n, list.at(-1)?.n],
    sum: ({ list }) => list.reduce((sum, { n }) => sum + n, 0),
    proxies: ({ list }) => [list.filter(types.isProxy).length, list.indexOf(list[size - 1]!)],
    careful({ list }) {
      try {
        return [...list].length;
      } catch {
        return -1;
      }
    },
    sort: ({ list }) => list.sort((a, b) => b.id - a.id)[0],
    counting: ({ list, stats }) => [...list].length + stats.scans++,
    throwing: ({ list }) => JSON.parse(`${[...list].length} ${list.pop()}`),
    hidden: ({ list }) => (list.find(({ id }) => id === 4_321)!.n += 100),
    slow: () => (time.ms += 400),
  },
});

function textOf(result: CommandResult | { kind: "refused" } | undefined): string | undefined {
  return result?.kind === "machineResult" ? Buffer.from(result.data).toString() : undefined;
}

async function replica(thresholds = defaultThresholds) {
  const code = await loadMachines([records], silentLogger, time, 100);
  const host = createMachineHost(undefined, code, thresholds);
  const tasks: (() => boolean)[] = [];
  const clock = virtualClock();
  host.runs.start(() => ({ repeat: (task) => void tasks.push(task) }) as WorkQueue, clock);
  const run = host.runs.get("records")!;
  const apply = (command: Command, origin: Origin = { kind: "anonymous" }): CommandResult => {
    const data = encodeProposal({ origin, command });
    const entry = { index: asIndex(1), term: asTerm(1), kind: "command", data } as const;
    for (const steps = host.machine.prepare?.(entry); steps?.next().done === false; );
    return host.machine.apply(entry);
  };
  apply({ kind: "openSession", ttlMs: 5_000 });
  const stored = () => host.store.machines.get("records")!;
  return {
    host,
    clock,
    run,
    apply,
    stored,
    warnings: () => code.get("records")?.warnings().map(toMessage).join(),
    query: (name: string) => textOf(run.query(stored().offset, name, [new Uint8Array()])?.[0]),
    propose: (sequence: number) =>
      apply(
        { kind: "machineCommand", name: "records", version: 1, maxResultBytes: 256, data: new Uint8Array() },
        { kind: "session", session: 1, sequence, ackedBelow: 1 },
      ),
    /** Returns the number of steps. */
    work(limit = Infinity): number {
      let steps = 0;
      for (; steps < limit && tasks.length > 0; steps += 1) if (!tasks[0]?.()) tasks.shift();
      return steps;
    },
    install(chunks: Iterable<Uint8Array>): void {
      const restoration = host.machine.restore();
      for (const chunk of chunks) restoration.add(chunk);
      restoration.finish();
    },
  };
}

/** Returns a replica that has run one command. */
async function started() {
  const one = await replica();
  one.propose(1);
  one.work();
  return one;
}

describe("a large machine", () => {
  it("has exact snapshots and results while commands arrive between the steps of an image", async () => {
    const one = await started();
    const other = await replica();
    const offsets = new Set<number>();
    for (let count = 2; count <= 9; count += 1) {
      one.propose(count);
      other.install(one.host.machine.view().chunks());
      offsets.add(one.stored().base.offset);
      one.work(3);
      expect(other.query("ends")).toBeUndefined();
      expect(other.work()).toBeGreaterThan(10);
      expect([other.query("ends"), textOf(other.propose(count))]).toEqual([
        `[${count},${count}]`,
        `${count}`,
      ]);
    }
    expect([...offsets].slice(0, 2)).toEqual([0, 512]);
  });

  it("answers queries during an image, until a command waits for the image", async () => {
    const one = await started();
    void one.run.takeImage();
    expect(one.query("ends")).toBe("[1,1]");
    const result = one.propose(2);
    one.work(2);
    expect([one.run.isTakingImage, one.query("ends")]).toEqual([true, undefined]);
    one.work();
    expect([textOf(result), one.query("ends")]).toEqual(["2", "[2,2]"]);
  });

  it("abandons an image if a snapshot is installed", async () => {
    const one = await started();
    const ahead = await started();
    ahead.propose(2);
    void one.run.takeImage();
    one.install(ahead.host.machine.view().chunks());
    one.work();
    expect([one.query("ends"), one.run.isTakingImage]).toEqual(["[2,2]", false]);
  });

  it("hashes the state as of the check, however far behind the code is", async () => {
    const prompt = await started();
    const late = await replica();
    const digests: (MachineDigest | undefined)[] = [];
    late.propose(1);
    for (const one of [prompt, late]) one.run.digest(0, (digest) => digests.push(digest));
    late.propose(2);
    expect(prompt.work()).toBeGreaterThan(10);
    late.work();
    expect(digests[0]?.state).toBeGreaterThan(0);
    expect(digests[1]).toEqual(digests[0]);
  });

  it("runs its commands before the leader's image replaces them", async () => {
    const leader = await started();
    const late = await replica();
    void leader.run.takeImage();
    leader.work();
    const { offset, pieces } = leader.stored().base;
    const data = Buffer.concat(pieces);
    const result = late.propose(1);
    late.apply({
      kind: "machineImage",
      leaderTerm: 1,
      name: "records",
      offset,
      bytes: data.length,
      pieceOffset: 0,
      data,
    });
    expect([textOf(result), late.stored().commands]).toEqual(["1", []]);
  });

  it("replays a backlog of commands in one step", async () => {
    const one = await started();
    for (let count = 2; count <= 100; count += 1) one.propose(count);
    one.work(1);
    expect(one.query("ends")).toBe("[100,100]");
  });

  it("makes the log wait if it is far behind", async () => {
    const one = await replica({ ...defaultThresholds, imageIntervalBytes: 256 });
    for (let count = 1; count <= 12; count += 1) one.propose(count);
    expect(one.stored().offset - one.run.offset).toBeLessThanOrEqual(5 * 256);
  });

  it("is named in a warning after a long pause", async () => {
    const one = await started();
    one.query("slow");
    expect(one.warnings()).toMatch('"records" blocked this node for 800 ms while running the query "slow"');
    time.ms += 300_000;
    expect(one.warnings()).toBe("");
  });

  it("keeps a restarted node from being ready until it has run its commands", async () => {
    let count = 0;
    const counting = defineMachine({ ...records, apply: () => ++count });
    const options = {
      id: "a",
      dataDir: temporaryDirectory(),
      machines: [{ ...counting, initial: () => ({ list: Array(5e5).fill(0) }) }],
    };
    const first = await join(options);
    await first.machine(counting).propose(undefined, { timeoutMs: 60_000 });
    await first.close();
    count = 0;
    await using second = await join(options);
    await until("the node is ready", () => second.node.status().notReadyReason === undefined);
    expect(count).toBe(1);
  });

  it("shows its size in the status and the metrics", async () => {
    await using cluster = await join({
      id: "a",
      memory: true,
      listen: "ws://127.0.0.1:0",
      machines: [records],
    });
    for (let count = 1; count <= 17; count += 1) {
      expect(await cluster.machine(records).propose(undefined)).toBe(count);
    }
    await using client = connect({ endpoints: [cluster.node.address] });
    expect(statusLines(await client.status()).join("\n")).toMatch(/^records +a +1 +\d{6} +256$/m);
    const metrics = await (await fetch(`${cluster.node.address.replace("ws", "http")}/metrics`)).text();
    expect(metrics).toMatch(/^quorate_machine_image_bytes\{name="records"\} \d{6}$/m);
    expect(metrics).toContain('quorate_machine_command_bytes{name="records"} 256');
  });
});

it("refuses a query that changes a date or a typed array of a small state", () => {
  const state = { at: new Date(5), values: Float64Array.of(2, 1) };
  for (const query of [
    (view: typeof state) => view.at.setTime(0),
    (view: typeof state) => view.values.sort(),
  ]) {
    expect(() => new QueryGuard(state).run(query as never, true)).toThrow(changesState);
  }
});

describe("a query that reads much", () => {
  beforeEach(() => {
    const spy = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
    return () => spy.mockRestore();
  });

  it("runs on the plain state, even if it catches errors", async () => {
    const one = await started();
    expect([one.query("proxies"), one.query("careful")]).toEqual([`[0,${size - 1}]`, `${size}`]);
    void one.run.takeImage();
    one.work();
    expect([one.warnings(), one.stored().commands]).toEqual(["", []]);
  });

  it.each(["sort", "counting", "throwing"])(
    "is refused and undone if it changes the state: %s",
    async (name) => {
      const one = await started();
      expect(one.query(name)).toMatch(changesState);
      expect(one.query("ends")).toBeUndefined();
      one.work();
      expect(one.query(name)).toMatch(changesState);
      expect(one.query("ends")).toBe("[1,1]");
      expect(one.warnings()).toMatch(`The query "${name}" changed the state`);
    },
  );

  it("is reported and undone in time if it hides a change in a machine that gets no commands", async () => {
    const one = await started();
    for (const delayMs of [5_000, 300_000]) {
      expect(one.query("hidden")).toBe("100");
      await one.clock.pass(delayMs);
      one.work();
      expect(one.warnings()).toMatch("a query (hidden) changed the state");
    }
    expect(one.query("sum")).toBe("2");
  });

  it.each(["before", "during"])("is reported and undone if it hides a change %s an image", async (when) => {
    const one = await started();
    if (when === "during") void one.run.takeImage();
    expect(one.query("hidden")).toBe("100");
    if (when === "before") void one.run.takeImage();
    one.propose(2);
    one.work();
    expect(one.warnings()).toMatch("a query (hidden) changed the state");
    expect([one.stored().base.offset, one.query("sum")]).toEqual([256, "4"]);
  });
});

describe("a large state", () => {
  const numbers = Array.from({ length: 40_000 }, (_, at) => at);
  const shared = { numbers };

  it("has a hash that depends on its values, but not on which equal objects are shared", () => {
    const hashOf = (value: unknown): number => finish(hashMachineState({ value })).hash;
    const plans = Array(200).fill({ seats: [1] });
    expect(hashOf(JSON.parse(JSON.stringify(plans)))).toBe(hashOf(plans));
    expect(hashOf(plans.with(150, { seats: [2] }))).not.toBe(hashOf(plans));
  });

  function inSteps<T>(steps: Steps<T>): T {
    for (let count = 0; count < 8; count += 1) expect(steps.next().done).toBe(false);
    return finish(steps);
  }

  it.each<[string, () => unknown]>([
    ["an array", () => numbers],
    ["an array with a property", () => Object.assign([...numbers], { name: "x" })],
    ["an array with holes", () => Array<number>(3).concat(numbers, Array(2))],
    ["a very sparse array", () => Object.assign(Array<number>(1).concat(numbers), { 4e9: 1 })],
    ["a nested Map", () => new Map([[1, new Map(numbers.map((n) => [n, "\n\u00e9"]))]])],
    ["a Set", () => new Set(numbers)],
    ["an object", () => Object.fromEntries(numbers.map((n) => [`k${n}`, n]))],
    ["long strings", () => Array(10).fill("x".repeat(300_000))],
    ["a typed array", () => new Float64Array(300_000).map((_, at) => at).subarray(1)],
    ["shared objects", () => [shared, shared, numbers]],
  ])("is saved, loaded and hashed in steps: %s", (_what, create) => {
    const state = { value: create() };
    const pieces = inSteps(saveState(state));
    const loaded = inSteps(loadState([...piecesOf({ offset: 0, pieces }, 999)]));
    expect(isDeepStrictEqual(loaded, state)).toBe(true);
    expect(inSteps(hashMachineState(loaded))).toEqual(finish(hashMachineState(state)));
    expect(() => finish(loadState([Buffer.concat(pieces).subarray(0, 9_999)]))).toThrow("incomplete");
  });
});
