import { createReadStream, createWriteStream, existsSync } from "node:fs";
import { readFile, rename, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import { setTimeout } from "node:timers/promises";
import { createGunzip, createGzip } from "node:zlib";
import { healthyProfile, readSchedule, type Schedule, simulate, writeSchedule } from "@quorate/sim";
import { checkSafety, type MachineStart, type SafetyOptions } from "@quorate/sim/property";
import { Level } from "level";
import type { CommandEntry, SnapshotContext } from "quorate/raft";
import { describe, expect, it } from "vitest";
import { sizeOf } from "../../../packages/sim-cluster/src/schedule/schedule.ts";
import { type Bug, type Latency, Ledger, latencies } from "./ledger.ts";
import { counterModel, decoded, failureOf, type Increment, increments } from "./machines.ts";

function ledger(bug?: Bug, latency: Latency = latencies.setTimeout): SafetyOptions<Increment, Ledger> {
  return {
    machine: async ({ disk }) => new Ledger(disk, latency, bug),
    state: (machine) => machine.totals(),
    commands: increments,
    model: counterModel,
    maxCommands: 20,
  };
}

/** Every node applies some commands. Then n3 misses others, and needs a snapshot. */
function lagging(crash: { readonly inMachine?: "apply" | "restore" } = {}): Schedule {
  const operation = { kind: "command", client: 0, command: { by: 1 }, timeoutMs: 1_000 } as const;
  const options = { snapshotEntries: 1, snapshotGrowthPercent: 0, compactionTailEntries: 0 };
  return {
    version: 1,
    seed: 1,
    nodes: 3,
    layer: "raft",
    profile: { ...healthyProfile, options },
    durationMs: 2_500,
    faults: [{ atMs: 800, fault: { kind: "crash", node: "n3", forMs: 1_200, ...crash } }],
    operations: Array.from({ length: 30 }, (_, at) => ({ atMs: 500 + 60 * at, operation })),
  };
}

/** The seed selects the write after which a node crashes. Returns the first run with a violation or with `probe`. */
async function firstReaching(schedule: Schedule, machine: ReturnType<typeof ledger>, probe?: string) {
  for (let seed = 1; ; seed += 1) {
    const result = await simulate({ schedule: { ...schedule, seed }, machine });
    const hasProbe = [...result.probes.keys()].some((name) => name === probe);
    if (result.violations.length > 0 || hasProbe || seed === 20) return result;
  }
}

const bugs: readonly (readonly [Bug, RegExp])[] = [
  ["forgets", /gets \{ sum: \d+ \}, but the state at that entry was \{ sum: \d+, count: \d+ \}/],
  ["liveView", /copies the state before it calls resume\(\)/],
  ["lateCopy", /copies the state before it calls resume\(\)/],
  ["merges", /restores the snapshot of entry \d+ over /],
  ["positionApart", /was killed after disk\.set\("saved"\) in apply\(\) of entry .* one atomic write/],
  ["notAwaited", /disk\.set\("saved"\) happens after apply\(\) of entry .* has finished/],
];

describe("checkSafety with the default runs and faults", { tags: ["full"], timeout: 300_000 }, () => {
  it.each(bugs)("finds and replays the bug %s", async (bug, message) => {
    const error = await failureOf(checkSafety({ ...ledger(bug), maxAttempts: 10 }));
    expect(error.violation.message).toMatch(message);
    const schedule = readSchedule(writeSchedule(error.schedule));
    expect((await simulate({ schedule, machine: ledger(bug) })).violations[0]).toEqual(error.violation);
  });

  it("shrinks a crash between two writes to at most three events", async () => {
    expect(sizeOf((await failureOf(checkSafety(ledger("positionApart")))).schedule)).toBeLessThanOrEqual(3);
  });

  it.each(Object.entries(latencies))("passes the correct twin on %s", async (_name, latency) => {
    expect(await checkSafety(ledger(undefined, latency))).toMatchObject({ runs: 100 });
  });

  it("finds a position that is stored apart from its data in level, and passes one batch", async () => {
    const check = (isAtomic: boolean) =>
      checkSafety({
        machine({ directory }) {
          const db = new Level(directory);
          const sum = async () => Number((await db.get("sum")) ?? 0);
          async function apply(entry: CommandEntry): Promise<void> {
            const next = String((await sum()) + decoded<Increment>(entry).by);
            if (isAtomic) return db.batch().put("sum", next).put("position", entry.position).write();
            await db.put("sum", next);
            await db.put("position", entry.position);
          }
          return { apply, sum, lastApplied: () => db.get("position"), close: () => db.close() };
        },
        state: ({ sum }) => sum(),
        commands: increments,
        maxCommands: 20,
      });
    const error = await failureOf(check(false));
    expect(error.violation.message).toMatch(/was killed after a change of its files .* one atomic write/);
    expect(await check(true)).toMatchObject({ runs: 100 });
  });

  it("names a call that hangs", async () => {
    const machine = () => ({ apply: () => new Promise(() => {}) });
    await expect(checkSafety({ machine, state: () => 0, commands: increments })).rejects.toMatchObject({
      code: "TIMED_OUT",
      message: expect.stringMatching(/^On n\d, apply\(\) of entry \d+ .* has not finished after/),
    });
  });
});

describe("an asynchronous machine", () => {
  it.each(bugs)("fails with the bug %s", async (bug, message) => {
    const schedule = lagging(bug === "positionApart" ? { inMachine: "apply" } : {});
    const { violations } = await firstReaching(schedule, ledger(bug));
    expect(violations[0]?.message).toMatch(message);
  });

  it.each(["apply", "restore"] as const)("survives a crash within %s", async (inMachine) => {
    const killed = `killed in a machine's ${inMachine}` as const;
    const { probes, violations } = await firstReaching(lagging({ inMachine }), ledger(), killed);
    expect(violations).toEqual([]);
    expect(probes.get(killed)).toBe(1);
    expect(probes.get("command applied during a machine's snapshot")).toBeGreaterThan(0);
  });

  it.each(Object.entries(latencies))("must await a write to a map after %s", async (name, latency) => {
    const machine = {
      machine: () => new Ledger(new Map(), latency, "notAwaited"),
      state: (each: Ledger) => (name === "microtask" ? each.saved.totals : each.totals()),
    };
    const { violations } = await simulate({ schedule: lagging(), machine });
    expect(violations[0]?.message).toMatch(/the state changes from \{\} to .* Await every write$/);
  });

  it.each([true, false])(
    "is checked even if a pipe reads its snapshot at once (live: %s)",
    async (isLive) => {
      const machine = () => {
        let count = 0;
        function* content(before: number) {
          yield String(isLive ? count : before);
        }
        return {
          count: () => count,
          apply: () => ++count,
          snapshot({ resume }: SnapshotContext) {
            resume();
            return Readable.from(content(count)).pipe(createGzip());
          },
          restore: async (source: Readable) => (count = Number(await text(source.pipe(createGunzip())))),
        };
      };
      const { violations } = await simulate({
        schedule: lagging(),
        machine: { machine, state: (one) => one.count() },
      });
      expect(violations[0]?.message ?? "none").toMatch(isLive ? "before it calls resume()" : "none");
    },
  );

  it("gets its snapshot in chunks that end at any byte", async () => {
    const machine = () => ({
      apply() {},
      snapshot: () => JSON.stringify("one chunk"),
      async restore(source: Readable) {
        for await (const chunk of source) JSON.parse(chunk);
      },
    });
    const { violations } = await simulate({ schedule: lagging(), machine: { machine, state: () => 0 } });
    expect(violations[0]?.message).toMatch(/restore\(\) at entry \d+ throws: .*JSON/);
  });

  it("runs reproducibly on real files, which are closed and removed", async () => {
    const open = new Set<string>();
    const files = new Set<string>();
    async function counter({ directory }: MachineStart) {
      const file = join(directory, "counter");
      const load = async (): Promise<[number, string?]> => JSON.parse(await readFile(file, "utf8"));
      expect(open).not.toContain(file);
      expect(existsSync(file)).toBe(files.has(file));
      open.add(file);
      files.add(file);
      if (!existsSync(file)) await writeFile(file, "[0]");
      return {
        load,
        lastApplied: async () => (await load())[1],
        async apply(entry: CommandEntry) {
          const [sum] = await Promise.race([
            setTimeout(60_000, [Number.NaN] as const, { ref: false }),
            load(),
          ]);
          await writeFile(file, JSON.stringify([sum + decoded<Increment>(entry).by, entry.position]));
        },
        snapshot: () => createReadStream(file),
        async restore(source: Readable) {
          await pipeline(source, createWriteStream(`${file}.new`));
          await rename(`${file}.new`, file);
        },
        close: () => load().then(() => open.delete(file)),
      };
    }
    const state = async ({ load }: Awaited<ReturnType<typeof counter>>) => (await load())[0];
    const invariant = async (each: Parameters<typeof state>[0]) => (await state(each)) > 0;
    const run = () => simulate({ schedule: lagging(), machine: { machine: counter, state, invariant } });
    const one = await run();
    const again = await run();
    expect(one.violations).toEqual([]);
    expect(one.probes.get("snapshot installed")).toBeGreaterThan(0);
    expect(again.traceHash).toBe(one.traceHash);
    expect([open.size, files.size, [...files].filter(existsSync)]).toEqual([0, 6, []]);
  });
});
