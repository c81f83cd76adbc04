// `../service.test.ts` prepends the imports of the application, the simulator and the test runner.
import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { readFileSync } from "node:fs";

const source = readFileSync(appFile, "utf8").split("\n");
const placeOf = (text) => new RegExp(`${appFile}:${source.findIndex((line) => line.includes(text)) + 1}\\b`);
const simulate = async (main, seed) => (await virtualCluster({ nodes: 1, seed }, main)).value;
const inProcess = (main, seed) =>
  simulate((world) => new Promise((resolve) => world.process("a", () => resolve(main()))), seed);

const search = (add) =>
  checkService({
    nodes: 1,
    runs: add === app.addBlindly ? 100 : 3,
    durationMs: 5_000,
    state: () => [],
    replica: ({ cluster, state }) => app.issueNumbers(cluster.kv, state, add),
    always: { "numbers are unique": (numbers) => new Set(numbers).size === numbers.length },
    sometimes: { "numbers are issued": (numbers) => numbers.length > 3 },
  });

function assertVirtualTime() {
  return inProcess(async () => {
    for (const [name, wait] of Object.entries(app.waits)) {
      const starts = Object.entries(app.clocks).map(([clock, read]) => [clock, read()]);
      await wait(5_000);
      for (const [clock, startMs] of starts) {
        assert.ok(Math.abs(app.clocks[clock]() - startMs - 5_000) <= 1, `${name} by ${clock}`);
      }
    }
  });
}

test("timers and clocks are virtual", assertVirtualTime);

test("random numbers depend only on the seed", async () => {
  const first = await inProcess(app.draw, 1);
  assert.deepEqual(await inProcess(app.draw, 1), first);
  for (const value of await inProcess(app.draw, 2)) assert.ok(!first.includes(value));
});

test("the search finds the bug, and shows its line", () =>
  assert.rejects(search(app.addBlindly), { code: "INVARIANT_VIOLATED", message: placeOf("kv.put(") }));

test("the correct twin passes", async () => assert.equal((await search(app.addAtomically)).runs, 3));

test("the story omits the calls that Quorate makes itself", async () => {
  const { message } = await simulate(async (world) => {
    const cluster = world.connect("a");
    await app.addAtomically(cluster.kv);
    await cluster.election("e").lead((lease) => lease.release());
    fail();
  }).catch((error) => error);
  assert.match(message, placeOf("kv.update("));
  assert.doesNotMatch(message, /acquire\(|campaign\(|release\(|get\(|put\(|txn\(/);
});

function fail() {
  throw new Error("The application has failed.");
}

const endings = {
  "an unhandled rejection": () => void Promise.resolve().then(fail),
  "an unhandled rejection of a built-in promise": () =>
    void once(new EventEmitter(), "x", { signal: AbortSignal.abort() }),
  "a throwing timer": () => setTimeout(fail, 10),
  "a throwing tick": () => process.nextTick(fail),
  "a throwing microtask": () => queueMicrotask(fail),
  "a throwing listener of an emitter": () => setImmediate(() => new EventEmitter().on("x", fail).emit("x")),
  "a throwing listener of a signal": () => AbortSignal.timeout(10).addEventListener("abort", fail),
  "process.exit()": () => process.exit(1),
  "the imported exit()": app.quit,
};

for (const [name, main] of Object.entries(endings)) {
  test(`${name} ends only its process`, () =>
    simulate(async (world) => {
      world.process("a", main);
      world.process("b", () => {});
      await world.sleep(100);
      assert.equal(world.exitOf("a")?.code, 1);
      assert.equal("error" in world.exitOf("a"), !name.includes("exit()"));
      assert.equal(world.stateOf("b"), "running");
    }));
}

// In Jest, the promises of built-in modules belong to another realm.
const promises = {
  "the test": (emitter) => new Promise((resolve) => emitter.once("go", resolve)),
  "a built-in module": (emitter) => once(emitter, "go"),
};

for (const [origin, create] of Object.entries(promises)) {
  test(`a promise of ${origin} does not wake a killed or paused process`, () =>
    simulate(async (world) => {
      const emitter = new EventEmitter();
      const promise = create(emitter);
      const woken = [];
      for (const name of ["killed", "paused", "running"]) {
        world.process(name, async () => {
          await promise;
          woken.push(name);
        });
      }
      await world.sleep(100);
      world.crash("killed");
      world.pause("paused");
      emitter.emit("go");
      await world.sleep(100);
      assert.equal(woken.join(), "running");
      world.resume("paused");
      await world.sleep(100);
      assert.equal(woken.join(), "running,paused");
    }));
}

for (const [index, assertion] of failingAssertions.entries()) {
  test(`failed assertion ${index} in a job fails the run`, async () => {
    const run = simulate(async (world) => {
      world.process("a", ({ cluster }) => void cluster.queue("q").process(assertion));
      await world.connect("b").queue("q").send(1);
      await world.sleep(1_000);
    });
    await assert.rejects(run, /wrong[\s\S]*The run fails/);
  });
}

test("printing is not real I/O", () =>
  inProcess(async () => {
    console.log("A replica logs.");
    console.error(new Error("A replica logs an error."));
    process.stdout.write("A replica writes.\n");
    await app.waits.global(100);
  }));

test("real I/O is reported with its line", () =>
  assert.rejects(inProcess(app.load), { code: "INVALID_ARGUMENT", message: placeOf("readFile(") }));

test("runs work under fake timers, and fake and real timers work afterwards", async () => {
  fakeTimers.enable();
  try {
    const startMs = Date.now();
    let calls = 0;
    setTimeout(() => calls++, 1_000);
    await assertVirtualTime();
    await search(app.addAtomically);
    setTimeout(() => calls++, 1_000);
    assert.equal(calls, 0);
    fakeTimers.tick(1_000);
    assert.equal(calls, 2);
    assert.equal(Date.now() - startMs, 1_000);
  } finally {
    fakeTimers.reset();
  }
  await assertVirtualTime();
  const startMs = Date.now();
  // The timer of a signal does not keep the process alive.
  await Promise.all([app.waits.global(100), ...Object.values(app.waits).map((wait) => wait(10))]);
  assert.ok(Date.now() - startMs >= 50);
});
