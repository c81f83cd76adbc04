import assert from "node:assert/strict";
import { pbkdf2, pbkdf2Sync } from "node:crypto";
import { EventEmitter, once } from "node:events";
import { write } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { gzip, gzipSync } from "node:zlib";
import { deferred, whenAborted } from "@quorate/base";
import { type ProcessContext, type VirtualWorld, virtualCluster } from "@quorate/sim";
import { describe, expect, it } from "vitest";
import { expectWarnings } from "../../harness/warnings.ts";
import { inWorld } from "./inWorld.ts";

type Main = (context: ProcessContext, world: VirtualWorld) => unknown;

/** Each wait ends after about a second. */
const waits: Record<string, Main> = {
  "a timer": () => sleep(1_000),
  "world.sleep": (_, world) => world.sleep(1_000),
  "world.until": (_, world) => world.until(() => world.nowMs > 1_000),
  "a client call": ({ cluster }) =>
    cluster
      .queue("q")
      .receiveMany(1, { timeoutMs: 1_000 })
      .catch(() => {}),
  "a remote call": ({ remote }) => remote(() => sleep(1_000))(),
  "a promise that the test resolves": (_, world) =>
    new Promise<void>((resolve) => world.clock.after(1_000, resolve)),
  "an event of the test"(_, world) {
    const emitter = new EventEmitter();
    world.clock.after(1_000, () => emitter.emit("go"));
    return once(emitter, "go");
  },
};

describe.each(["a", "n1"])("the process %s", (name) => {
  it.each(Object.entries(waits))("does not continue after %s while it is paused or dead", async (_, wait) => {
    for (const fault of ["pause", "crash"] as const) {
      await inWorld(async (world) => {
        let hasContinued = false;
        world.process(name, async (context) => {
          await wait(context, world);
          hasContinued = true;
        });
        await sleep(100);
        world[fault](name);
        await sleep(3_000);
        expect(hasContinued).toBe(false);
        if (fault === "pause") world.resume(name);
        await sleep(3_000);
        expect(hasContinued).toBe(fault === "pause");
      });
    }
  });

  const { nextTick } = process;
  const error = new Error("Oops.");
  const fail = (): never => {
    throw error;
  };
  it.each<[string, Main, object]>([
    ["an error of main", fail, { code: 1, error }],
    ["an error in a timer", () => setTimeout(fail, 5), { code: 1, error }],
    ["an error in a tick", () => process.nextTick(fail), { code: 1, error }],
    [
      "an error in a tick while the test runner puts back the original function",
      () => Object.assign(process, { nextTick }).nextTick(fail),
      { code: 1, error },
    ],
    ["an error in a microtask", () => queueMicrotask(fail), { code: 1, error }],
    [
      "an error in a listener",
      () => AbortSignal.timeout(5).addEventListener("abort", fail),
      { code: 1, error },
    ],
    ["an unhandled rejection", () => void sleep(5).then(fail), { code: 1, error }],
    ["process.exit()", () => process.exit(3), { code: 3 }],
    ["process.exit() in a job", ({ cluster }) => cluster.lock("l").run(() => process.exit(3)), { code: 3 }],
    ["a signal to itself", () => process.kill(process.pid, "SIGKILL"), { code: null }],
  ])("ends alone after %s, and can start again", (_, main, exit) =>
    inWorld(async (world) => {
      const ticks = { [name]: 0, other: 0 };
      let starts = 0;
      const tick = (who: string) => setInterval(() => Reflect.set(ticks, who, Number(ticks[who]) + 1), 100);
      world.process("other", () => tick("other"));
      world.process(name, (context) => tick(name) && ++starts === 1 && main(context, world));
      await sleep(1_050);
      expect([world.stateOf(name), world.exitOf(name), ticks]).toEqual([
        "down",
        exit,
        { [name]: 0, other: 10 },
      ]);
      world.start(name);
      await world.until(() => ticks[name] === 1);
      expect([world.stateOf(name), world.exitOf(name)]).toEqual(["running", undefined]);
    }),
  );

  it.each<[string, Main, number | null, number]>([
    ["has no handler", () => setInterval(() => {}, 10), null, 0],
    ["waits for its signal", ({ signal }) => whenAborted(signal).then(() => sleep(2_000)), 0, 2],
    ["passes its signal on", ({ signal }) => sleep(1e6, undefined, { signal }), 0, 0],
    ["handles SIGTERM", () => process.on("SIGTERM", () => setTimeout(process.exit, 3_000, 4)), 4, 3],
    [
      "closes its cluster",
      ({ cluster }) => process.on("SIGTERM", () => void cluster.close().then(() => sleep(2_000))),
      0,
      2,
    ],
    ["never finishes", () => process.on("SIGTERM", () => setInterval(() => {}, 10)), null, 10],
  ])("stops if it %s", async (_, main, code, seconds) => {
    const listeners = process.listenerCount("SIGTERM");
    await virtualCluster({}, async (world) => {
      world.process(name, (context) => context.cluster.lease.acquire("l").then(() => main(context, world)));
      await sleep(1_000);
      const startMs = world.nowMs;
      expect(await world.stop(name)).toEqual({ code });
      expect(Math.floor((world.nowMs - startMs) / 1_000)).toBe(seconds);
      await sleep(2_000);
      const [grant] = await world.connect("b").lease.history("l");
      expect(["released", "closed"].includes(String(grant?.end))).toBe(code === 0);
    });
    expect(process.listenerCount("SIGTERM")).toBe(listeners);
  });
});

it("reports a node as running only when its client is available", () =>
  inWorld(async (world) => {
    expect(await world.stop("n1")).toEqual({ code: 0 });
    world.start("n1");
    expect(world.stateOf("n1")).toBe("starting");
    await world.until(() => world.stateOf("n1") === "running");
    await world.node("n1").kv.put("k", 1);
  }));

describe("an uncaught error", () => {
  const error = new Error("Oops.");
  const fail = (): never => {
    throw error;
  };
  const failOnSignal = () => process.on("SIGTERM", fail);
  const after = (main: () => unknown, script: (world: VirtualWorld) => unknown, name = "a") =>
    inWorld(async (world) => {
      world.process(name, main);
      await world.sleep(100);
      await script(world);
    });
  const restart = (world: VirtualWorld) => {
    world.start("a");
    return world.sleep(100);
  };

  it.each<[string, ...Parameters<typeof after>]>([
    ["in main", fail, () => {}],
    ["in a node's process", fail, () => {}, "n1"],
    ["in a promise", () => void sleep(5).then(fail), () => {}],
    [
      "whose listener exits",
      () => process.on("uncaughtException", () => process.exit(1)) && fail(),
      () => {},
    ],
    ["while the test waits for the process", fail, (world) => world.until(() => false)],
    ["during a stop whose result is ignored", failOnSignal, (world) => world.stop("a")],
    ["before the exit that the test reads", fail, (world) => restart(world).then(() => world.exitOf("a"))],
    ["after the exit that the test reads", fail, (world) => world.exitOf("a") && restart(world)],
  ])("fails the run %s", (_, ...given) =>
    expect(after(...given)).rejects.toMatchObject({
      code: "INVARIANT_VIOLATED",
      message: expect.stringMatching(/^(a|n1) died of .*Oops.*read world.exitOf\("\1"\).*\(seed 1\)/s),
      cause: error,
    }),
  );

  it("is expected if the test reads the result of stop()", () =>
    after(failOnSignal, async (world) => assert.deepEqual(await world.stop("a"), { code: 1, error })));
});

it("lets a process handle its uncaught errors", () =>
  inWorld(async (world) => {
    const handled = deferred<unknown>();
    world.process("a", () => {
      process.on("uncaughtException", handled.resolve);
      void Promise.reject(new Error("Oops."));
    });
    expect(await handled.promise).toEqual(new Error("Oops."));
    expect(world.stateOf("a")).toBe("running");
  }));

it.each<[string, Main]>([
  [
    "a queue handler",
    ({ cluster }) => cluster.queue("q").process(() => expect(1).toBe(2)) && cluster.queue("q").send(1),
  ],
  ["a scheduled job", ({ cluster }) => cluster.schedule("s", "* * * * * *", async () => assert.fail())],
  [
    "a namespace's job",
    ({ cluster }) => cluster.namespace("n/").schedule("s", "* * * * * *", () => assert.fail()),
  ],
  [
    "onError",
    ({ cluster }) =>
      cluster.schedule("s", "* * * * * *", () => Promise.reject(1), { onError: () => assert.fail() }),
  ],
  [
    "a leader",
    ({ cluster }) =>
      cluster
        .election("e")
        .lead(() => assert.fail())
        .catch(() => {}),
  ],
  ["a timer", () => setTimeout(() => assert.fail(), 5)],
  ["a remote object", ({ remote }) => remote(() => assert.ok(false))().catch(() => {})],
])("fails the run if an assertion fails in %s", async (place, main) => {
  if (place === "onError") expectWarnings(/CALLBACK_FAILED: The onError callback failed/);
  if (place === "a leader") expectWarnings(/An attempt of the election "e" failed/);
  const run = inWorld(async (world) => {
    world.process("a", (context) => main(context, world));
    await sleep(5_000);
  });
  await expect(run).rejects.toMatchObject({
    name: "AssertionError",
    message: expect.stringContaining("(seed 1)"),
  });
});

it.each<[string, Main]>([
  [
    "reads the clock",
    () => {
      for (const endMs = Date.now() + 10; Date.now() < endMs; );
    },
  ],
  [
    "awaits",
    async () => {
      for (;;) await Promise.resolve();
    },
  ],
])("fails the run if a process %s in an endless loop", async (_, main) => {
  const run = inWorld(async (world) => {
    world.process("a", (context) => main(context, world));
    await sleep(100);
  });
  await expect(run).rejects.toThrow(/^a is in a busy loop/);
});

it.each([
  ["at once", () => process.exit()],
  ["later", () => setTimeout(() => process.exit(), 10)],
])("keeps process.exitCode in a process that exits %s", (_, exit) =>
  inWorld(async (world) => {
    const before = process.exitCode;
    world.process("a", () => {
      process.exitCode = 3;
      exit();
    });
    await world.sleep(100);
    expect([world.exitOf("a"), process.exitCode]).toEqual([{ code: 3 }, before]);
  }),
);

const running = (main: () => unknown) =>
  inWorld(async (world) => {
    world.process("a", main);
    await world.sleep(100);
  });

it.each([
  ["pbkdf2", () => pbkdf2("a", "b", 1, 8, "sha1", () => {})],
  ["subtle.digest", () => crypto.subtle.digest("SHA-256", Buffer.from("a"))],
  ["subtle.generateKey", () => crypto.subtle.generateKey("Ed25519", false, ["sign"])],
])("reports the call site of %s", (_, main) =>
  expect(running(main)).rejects.toThrow(/used the thread pool at processes.test.ts:\d+/),
);

it("allows synchronous hashing, compression, and printing to a file descriptor", () =>
  running(() => [
    pbkdf2Sync("a", "b", 1, 8, "sha1"),
    crypto.getRandomValues(new Uint8Array(8)),
    gzipSync("a"),
    gzip("a", () => {}),
    write(1, "", () => {}),
  ]));
