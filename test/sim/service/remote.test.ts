import { EventEmitter } from "node:events";
import { readFile } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";
import { deferred } from "@quorate/base";
import { expect, it } from "vitest";
import { inProcess, inWorld } from "./inWorld.ts";

it.each([
  ["lateRequest", "ok", true, 3],
  ["lostRequest", "ECONNRESET", false, 0],
  ["lostResponse", "ECONNRESET", true, 0],
  ["outage", "ECONNREFUSED", false, 0],
] as const)("a call ends after the fault %s with %s", (fault, ...expected) =>
  inProcess(async ({ remote }, world) => {
    const rows = new Set<number>();
    const startMs = Date.now();
    world.failRemote(rows, fault, 3_000);
    const end = await remote(rows)
      .add(1)
      .then(
        () => "ok",
        ({ code }) => code,
      );
    expect([end, rows.has(1), Math.floor((Date.now() - startMs) / 1_000)]).toEqual(expected);
    await sleep(3_000);
    await remote(rows).add(2);
  }),
);

it("delivers the request of a process that has died", () =>
  inWorld(async (world) => {
    const rows = new Set<number>();
    world.process("a", ({ remote }) => {
      void remote(rows).add(1);
      process.exit();
    });
    await world.until(() => world.stateOf("a") === "down");
    expect(rows.size).toBe(0);
    await world.until(() => rows.has(1));
  }));

it("copies arguments and results, and reaches nested objects", () =>
  inProcess(async ({ remote }) => {
    const db = { users: new Map<string, { tags: string[] }>() };
    const { users } = remote(db);
    const user = { tags: ["sent"] };
    const written = users.set("ann", user);
    user.tags.push("later");
    await written;
    (await users.get("ann"))?.tags.push("read");
    expect(db.users.get("ann")).toEqual({ tags: ["sent"] });
  }));

it("stops virtual time during real I/O", () =>
  inProcess(async ({ remote }) => {
    const startMs = Date.now();
    const read = remote(() => readFile(import.meta.filename, "utf8").then((text) => sleep(100, text)));
    expect(await read()).toContain("this very text");
    expect(Date.now() - startMs).toBeLessThan(20);
  }));

it("lets time pass while a fake waits for another call", () =>
  inProcess(async ({ remote }) => {
    const opened = deferred<string>();
    const gate = remote({ pass: () => opened.promise, open: () => opened.resolve("open") });
    setTimeout(() => void gate.open(), 5_000);
    expect(await gate.pass()).toBe("open");
  }));

it("calls a listener only while its process runs, and until it is removed", () =>
  inWorld(async (world) => {
    const listeners = new Set<() => void>();
    const heard: string[] = [];
    for (const name of ["a", "b", "c"]) {
      world.process(name, async ({ remote }) => {
        const listener = (): void => void heard.push(name);
        await remote(listeners).add(listener);
        if (name === "c") await remote(listeners).delete(listener);
      });
    }
    await sleep(100);
    world.pause("a", 500);
    world.crash("b");
    for (const listener of listeners) listener();
    expect(heard).toEqual([]);
    await sleep(1_000);
    expect(heard).toEqual(["a"]);
  }));

it("stops a callback in an object of options when its process dies", () =>
  inWorld(async (world) => {
    const broker = { run: ({ each }: { each: () => void }) => void setInterval(each, 400) };
    let calls = 0;
    world.process("a", ({ remote }) => remote(broker).run({ each: () => void calls++ }));
    await sleep(500);
    world.crash("a");
    await sleep(1_000);
    expect(calls).toBe(1);
  }));

it.each([
  ["throws", () => JSON.parse("{")],
  ["rejects", () => Promise.reject(new Error("A bug."))],
  ["exits", () => process.exit(1)],
])("ends only the process of a listener that %s", (_, listener) =>
  inProcess(async ({ remote }, world) => {
    const bus = new EventEmitter();
    world.process("subscriber", () => remote(bus).on("news", listener));
    await sleep(100);
    await remote(bus).emit("news");
    expect(world.exitOf("subscriber")?.code).toBe(1);
  }),
);

it("fails the run after an unhandled rejection in a fake", () =>
  expect(
    inProcess(({ remote }) => remote(() => void Promise.reject(new Error("In the fake.")))()),
  ).rejects.toThrow("In the fake."));

it("refuses a class, whose instances no fault could affect", () => {
  class Client {}
  return expect(
    inProcess(({ remote }) => Reflect.construct(remote(Client) as unknown as typeof Client, [])),
  ).rejects.toThrow(
    /^remote\(\) got the class Client, which was called with new at remote\.test\.ts:\d+\. Pass an instance/,
  );
});
