import { AsyncLocalStorage } from "node:async_hooks";
import { execFile } from "node:child_process";
import { randomBytes, randomFill, randomFillSync, randomInt, randomUUID } from "node:crypto";
import { once } from "node:events";
import { readFile } from "node:fs/promises";
import { type AddressInfo, connect, createServer } from "node:net";
import os from "node:os";
import { monitorEventLoopDelay } from "node:perf_hooks";
import nodeTimers from "node:timers";
import { setInterval as every, scheduler, setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { getHeapSpaceStatistics, getHeapStatistics } from "node:v8";
import { timers as realTimers, whenAborted } from "@quorate/base";
import { checkLinearizability } from "@quorate/sim";
import { checkSafety } from "@quorate/sim/property";
import fc from "fast-check";
import pRetry from "p-retry";
import { defineMachine } from "quorate";
import { debounceTime, firstValueFrom, interval } from "rxjs";
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { inProcess, inWorld } from "./inWorld.ts";

const saved = { setTimeout, now: Date.now };

const waits: Record<string, () => Promise<unknown>> = {
  setTimeout: () => new Promise((resolve) => setTimeout(resolve, 3_000)),
  "a saved setTimeout": () => new Promise((resolve) => saved.setTimeout(resolve, 3_000)),
  "a promisified setTimeout": () => promisify(setTimeout)(3_000),
  setInterval: () => new Promise((resolve) => nodeTimers.setInterval(resolve, 3_000)),
  "a refreshed timer": () =>
    new Promise((resolve) => {
      const timer = setTimeout(resolve, 2_000);
      setTimeout(() => timer.refresh(), 1_000);
      clearTimeout(Number(setTimeout(resolve, 5)));
      clearImmediate(setImmediate(resolve));
    }),
  "an aborted sleep": () =>
    expect(sleep(9_000, 1, { signal: AbortSignal.timeout(3_000) })).rejects.toThrow("aborted"),
  "scheduler.wait": () => scheduler.wait(3_000),
  "AbortSignal.timeout": () => whenAborted(AbortSignal.timeout(3_000)),
  async "an interval's iterator"() {
    let count = 0;
    for await (const _ of every(1_000)) if (++count === 3) break;
  },
  "p-retry": () => pRetry((attempt) => attempt === 3 || Promise.reject(new Error("Again."))),
  RxJS: () => firstValueFrom(interval(2_000).pipe(debounceTime(1_000))),
};

const readClocks = (): number[] => [
  Date.now(),
  saved.now(),
  Date.parse(new Date().toISOString()),
  performance.now(),
  process.hrtime()[0] * 1_000,
  Number(process.hrtime.bigint()) / 1e6,
];

it.each(Object.entries(waits))(
  "%s waits in virtual time, in a process and in a recipe's callback",
  async (_, wait) => {
    const measure = async (): Promise<number[]> => {
      const before = readClocks();
      await wait();
      return [...new Set(readClocks().map((ms, at) => ms - Number(before[at])))];
    };
    expect(await inProcess(measure)).toEqual([3_000]);
    expect(await inWorld((world) => world.connect("a").lock("l").run(measure))).toEqual([3_000]);
  },
);

it("derives random values from the seed", async () => {
  const draw = async () =>
    [
      Math.random(),
      randomUUID(),
      crypto.randomUUID(),
      randomInt(1e9),
      randomBytes(8),
      await promisify(randomBytes)(8),
      await promisify(randomFill)(Buffer.alloc(8)),
      randomFillSync(new Uint32Array(2)),
      crypto.getRandomValues(new Uint8Array(8)),
    ].map((value) => JSON.stringify(value));
  const [first, again, other] = await Promise.all([inProcess(draw), inProcess(draw), inProcess(draw, 2)]);
  expect(again).toEqual(first);
  expect([...other, ...(await draw())].filter((value) => first.includes(value))).toEqual([]);
  expect(first[1]).toMatch(/^"[\da-f]{8}-[\da-f]{4}-4[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}"$/);
});

it("keeps the application's AsyncLocalStorage across a timer", async () => {
  const storage = new AsyncLocalStorage();
  const read = () => new Promise((resolve) => setTimeout(() => resolve(storage.getStore()), 5));
  expect(await inProcess(() => storage.run("mine", read))).toBe("mine");
  storage.disable();
});

it("leaves the code beside and after a run alone", async () => {
  const globals = () => [Date, Promise.prototype.then, process.exit, process.emit, console.log, fetch];
  const before = globals();
  const beside = sleep(20).then(() => Math.abs(Date.now() - performance.timeOrigin - performance.now()));
  expect(await inProcess((_, world) => world.outside(() => beside))).toBeLessThan(60_000);
  expect(globals()).toEqual(before);
});

it("stops a crashed process also if a library has replaced the global Promise", async () => {
  let settle = (): void => {};
  let hasContinued = false;
  const settled = new Promise<void>((resolve) => (settle = resolve));
  vi.stubGlobal("Promise", class extends Promise<unknown> {});
  onTestFinished(() => void vi.unstubAllGlobals());
  await inWorld(async (world) => {
    world.process("a", async () => {
      await settled;
      hasContinued = true;
    });
    await sleep(500);
    world.crash("a");
    settle();
    await sleep(500);
  });
  expect(hasContinued).toBe(false);
});

describe("no silent pass", () => {
  it.each<[string, () => unknown]>([
    ["used a file", () => readFile(import.meta.filename)],
    ["connected to the unknown host localhost:9", () => fetch("http://127.0.0.1:9")],
    ["used another process or thread", () => execFile(process.execPath, ["-v"])],
    [
      "started a real timer",
      () =>
        (Reflect.get(realTimers.setTimeout, Symbol.for("quorate.sim.wrapped")) ?? realTimers.setTimeout)(
          () => {},
          1,
        ),
    ],
  ])("reports where a process %s", async (what, use) => {
    await expect(inProcess(use)).rejects.toThrow(new RegExp(`^a ${what} at globals.test.ts:\\d+\\.`));
  });

  it("reports a write to a socket that was opened before the run", async () => {
    await using server = createServer((socket) => socket.resume()).listen(0, "127.0.0.1");
    await once(server, "listening");
    const socket = connect((server.address() as AddressInfo).port, "127.0.0.1");
    await once(socket, "connect");
    await expect(inProcess(() => socket.write("x")).finally(() => socket.end())).rejects.toThrow(
      "a used the network at",
    );
  });

  it("moves work that world.outside starts into virtual time, or reports its timer", async () => {
    let rounds = 0;
    await inWorld(async (world) => {
      const { kv } = world.connect("a");
      const loop = async (): Promise<void> => {
        for (; ; await sleep(1_000)) await kv.put("rounds", ++rounds);
      };
      await world.outside(() => void loop());
      await sleep(9_500);
    });
    expect(rounds).toBe(10);
    const escaping = inWorld((world) => world.outside(() => setInterval(() => {}, 1_000)));
    await expect(escaping).rejects.toThrow(/timer at globals.test.ts:\d+ outlasts/);
  });

  it("refuses a condition that returns a promise", async () => {
    const condition = (async () => false) as never;
    const machine = defineMachine({ name: "m", initial: () => ({}), apply: (_state, by: number) => by });
    const history = [
      { client: "a", input: { kind: "read" }, calledAt: 0, end: { kind: "ok", at: 1, output: 1 } },
    ];
    const checks = [
      () => inWorld((world) => world.until(condition)),
      () => inWorld(async (world) => world.always("c", condition)),
      () => checkSafety({ machine, commands: fc.nat(9), invariant: condition, runs: 3, maxAttempts: 0 }),
      async () =>
        checkLinearizability({ name: "m", initial: 0, key: String, step: condition }, history as never),
    ];
    for (const check of checks) await expect(check()).rejects.toThrow("returned a promise");
  });
});

it("gives the formatter of a stack its own random numbers", async () => {
  const afterFormatting = await inProcess(() => {
    const { prepareStackTrace } = Error;
    Error.prepareStackTrace = () => Math.random();
    try {
      void new Error("Formatted.").stack;
    } finally {
      Error.prepareStackTrace = prepareStackTrace;
    }
    return Math.random();
  });
  expect(afterFormatting).toBe(await inProcess(() => Math.random()));
});

it("gives a process the same CPU and memory figures in each run, whose times grow", async () => {
  const { cpuUsage, memoryUsage, resourceUsage } = process;
  const play = () =>
    inProcess(async () => {
      await sleep(1_000);
      const [cpu, loop, [core]] = [cpuUsage(), performance.eventLoopUtilization(), os.cpus()];
      const delays = monitorEventLoopDelay({ resolution: 20 });
      delays.enable();
      delays.reset();
      await sleep(8_000);
      expect(delays.mean / 1e6).toBeCloseTo(20, 1);
      expect(cpuUsage(cpu)).toEqual({ user: 1e6, system: 0 });
      expect(performance.eventLoopUtilization(loop)).toEqual({
        active: 1_000,
        idle: 7_000,
        utilization: 0.125,
      });
      expect(Number(os.cpus()[0]?.times.idle) - Number(core?.times.idle)).toBe(7_000);
      const ofMachine = [os.cpus(), os.freemem(), os.loadavg(), os.uptime(), process.availableMemory()];
      return [
        ofMachine,
        memoryUsage(),
        memoryUsage.rss(),
        resourceUsage(),
        getHeapStatistics(),
        getHeapSpaceStatistics(),
      ];
    });
  expect(await play()).toEqual(await play());
  expect(await inWorld(async () => memoryUsage().heapUsed)).not.toBe(
    await inProcess(() => memoryUsage().heapUsed),
  );
});
