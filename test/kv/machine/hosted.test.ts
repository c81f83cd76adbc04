/** Application-defined machines inside the store's state machine. */

import { inspect } from "node:util";
import { silentLogger, systemClock } from "@quorate/base";
import { type AnyMachineDefinition, defineMachine } from "@quorate/client";
import { createMachineHost, type MachineHost } from "@quorate/kv";
import { comparableDigest } from "@quorate/kv/machine";
import { join } from "@quorate/node";
import { MachineRunner } from "@quorate/node/internal";
import { type Command, encodeProposal, type Origin } from "@quorate/protocol";
import { asIndex, asTerm } from "@quorate/raft";
import { describe, expect, expectTypeOf, it } from "vitest";
import { QueryGuard } from "../../../packages/node/src/machineCode/queryGuard.ts";
import { loadMachines } from "../../../packages/node/src/machineCode/runner.ts";
import { toMessage } from "../../harness/notices.ts";

const list = defineMachine({
  name: "list",
  initial: () => ({ items: [] as string[] }),
  apply({ items }, item: string) {
    items.push(item);
    if (item === "throw") throw new Error("Bad item.");
    return items.length;
  },
  queries: { all: ({ items }) => items, at: ({ items }, at: number) => items[at] },
});

async function hostWith(...machines: AnyMachineDefinition[]): Promise<MachineHost> {
  const host = createMachineHost(undefined, await loadMachines(machines, silentLogger, systemClock()));
  run(host, { kind: "anonymous" }, { kind: "openSession", ttlMs: 5_000 });
  return host;
}

function run({ machine }: MachineHost, origin: Origin, command: Command): string {
  const data = encodeProposal({ origin, command });
  const result = machine.apply({ index: asIndex(1), term: asTerm(1), kind: "command", data });
  return result.kind === "machineResult" ? Buffer.from(result.data).toString() : result.kind;
}

function push(host: MachineHost, sequence: number, version = 1, item = "x"): string {
  const data = Buffer.from(`"${item}"`);
  const origin = { kind: "session", session: 1, sequence, ackedBelow: 1 } as const;
  return run(host, origin, { kind: "machineCommand", name: "list", version, maxResultBytes: 256, data });
}

function install(from: MachineHost, to: MachineHost, meanwhile?: () => void): MachineHost {
  const view = from.machine.view();
  const restoration = to.machine.restore();
  meanwhile?.();
  for (const chunk of view.chunks()) restoration.add(chunk);
  restoration.finish();
  return to;
}

describe("a hosted machine", () => {
  it("fails a command that is nested more deeply than a client allows, and keeps running", async () => {
    const apply = (_: object, command: unknown) => JSON.stringify(command).length;
    const host = await hostWith({ ...list, apply } as never);
    const results = [1_000, 1_001, 100_000].map((depth) => {
      const data = Buffer.from(`${"[".repeat(depth)}"\\"["${"]".repeat(depth)}`);
      const origin = { kind: "session", session: 1, sequence: depth, ackedBelow: depth } as const;
      return run(host, origin, {
        kind: "machineCommand",
        name: "list",
        version: 1,
        maxResultBytes: 256,
        data,
      });
    });
    expect(results).toEqual(["2005", ...Array(2).fill("The value is nested more than 1000 levels deep.")]);
  });

  it("restores its state and stored results as of the snapshot's view", async () => {
    const host = await hostWith(list);
    expect([push(host, 1, 1, "x".repeat(200_000)), push(host, 2), push(host, 1)]).toEqual(["1", "2", "1"]);
    const copy = install(host, await hostWith(list), () => push(host, 3));
    expect([push(copy, 2), push(copy, 4)]).toEqual(["2", "3"]);
  });

  it.each([
    ["no machine", []],
    ["another machine", [{ ...list, name: "other" }]],
    ["an older version", [list]],
  ])("loses nothing on a node with %s", async (_what, machines) => {
    const current = { ...list, version: 2 };
    const full = await hostWith(current);
    push(full, 1);
    const lacking = install(full, await hostWith(...machines));
    expect([push(full, 2, 2), push(full, 3, 2)]).toEqual(["2", "3"]);
    for (const result of [push(lacking, 2, 2), push(lacking, 3, 2)]) expect(result).toMatch("lacks");
    expect(comparableDigest(lacking.store)).toEqual(comparableDigest(full.store));
    const upgraded = install(install(lacking, await hostWith(...machines)), await hostWith(current));
    expect([push(upgraded, 4, 2), push(upgraded, 3, 2), push(upgraded, 2, 2)]).toEqual(["4", "3", "2"]);
    expect(push(install(upgraded, lacking), 5, 2)).toMatch("lacks");
  });

  it("is restored exactly from its commands if its state cannot be saved", async () => {
    const growing = {
      ...list,
      apply: (state: { items: string[] }, item: string) =>
        item === "freeze" ? Object.freeze(state.items).length : state.items.push(item),
    };
    const host = await hostWith(growing);
    expect([push(host, 1), push(host, 2, 1, "freeze")]).toEqual(["1", "1"]);
    const copy = install(host, await hostWith(growing));
    for (const one of [host, copy]) expect(push(one, 3)).toMatch("not extensible");
  });

  it("tries an interrupted command again from the state before it", async () => {
    let isFirstTry = true;
    const apply = ({ items }: { items: string[] }, item: string): number => {
      items.push(item);
      if (item !== "pause" || !isFirstTry) return items.length;
      isFirstTry = false;
      throw new Error("Wrapped.", { cause: new RangeError("Maximum call stack size exceeded") });
    };
    const host = await hostWith({ ...list, apply });
    expect([push(host, 1), push(host, 2, 1, "pause"), push(host, 3)]).toEqual(["1", "2", "3"]);
  });

  it("uses only a whole image from the current leader", async () => {
    const leader = await hostWith(list);
    const lacking = await hostWith();
    for (const host of [leader, lacking]) push(host, 1);
    leader.machine.view();
    const { offset = 0, pieces: [saved = new Uint8Array()] = [] } =
      leader.store.machines.get("list")?.base ?? {};
    const send = (leaderTerm: number, pieceOffset: number, end?: number): number | undefined => {
      const piece = {
        name: "list",
        offset,
        bytes: saved.length,
        pieceOffset,
        data: saved.subarray(pieceOffset, end),
      };
      run(lacking, { kind: "anonymous" }, { kind: "machineImage", leaderTerm, ...piece });
      return lacking.store.machines.get("list")?.commands.length;
    };
    push(lacking, 2);
    expect([send(1, 5), send(2, 0), send(1, 0, 5), send(1, 5)]).toEqual([2, 2, 2, 1]);
    expect(push(install(lacking, await hostWith(list)), 3)).toBe("3");
  });
});

describe("cluster.machine()", () => {
  it("has typed commands and queries, and survives an exception", async () => {
    await using cluster = await join({ id: "a", machines: [list] });
    const client = cluster.machine(list);
    expectTypeOf(client.propose).parameter(0).toEqualTypeOf<string>();
    expectTypeOf(client.propose).returns.resolves.toEqualTypeOf<number>();
    expectTypeOf(await client.query("all")).toEqualTypeOf<string[]>();
    expect(await client.query("at", 0)).toBeUndefined();
    await expect(client.propose("throw")).rejects.toMatchObject({
      code: "STATE_MACHINE_FAILED",
      outcome: "none",
      message: 'The machine "list" failed: Bad item.',
    });
    expect(await client.propose("b")).toBe(1);
    await expect(client.query("toString" as "all")).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
    await expect(client.propose("c", { x: 1 } as never)).rejects.toThrow("Unknown option x");
    await expect(client.query("at", 0, { x: 1 } as never)).rejects.toThrow("Unknown option x");
    const newer = cluster.machine({ ...list, version: 2 });
    await expect(newer.propose("c")).rejects.toMatchObject({ code: "UPGRADE_PENDING", outcome: "none" });
    expect(await client.query("all")).toEqual(["b"]);
  });

  it("logs only some of a flood of failing commands", async () => {
    const messages: string[] = [];
    const logger = { ...silentLogger, error: (_: object, message: string) => void messages.push(message) };
    await using cluster = await join({ id: "a", machines: [list], logger, isolation: "inline" });
    await Promise.allSettled(Array.from({ length: 100 }, () => cluster.machine(list).propose("throw")));
    expect(messages).toEqual(Array(20).fill("A machine failed to apply a command."));
  });

  it.each(["initial", "apply", "query"])("warns of a promise that %s leaves to reject", async (culprit) => {
    const audit = async (caller: string): Promise<void> => {
      await Promise.resolve();
      if (caller === culprit) throw new Error("No audit.");
    };
    const machine = defineMachine({
      name: "m",
      initial: () => [void audit("initial")],
      apply: () => void audit("apply"),
      queries: { read: () => void audit("query") },
    });
    const listeners = () => [process.listeners("uncaughtException"), process.listeners("unhandledRejection")];
    const before = listeners();
    await using cluster = await join({ id: "a", machines: [machine] });
    await cluster.machine(machine).propose(undefined);
    await cluster.machine(machine).query("read");
    expect((await cluster.status()).nodes[0]?.warnings.map(toMessage).join()).toMatch(
      /"m" started asynchronous.*No audit/,
    );
    expect(listeners()).toEqual(before);
  });

  it("warns while its state cannot be saved", async () => {
    const machine = defineMachine({
      name: "m",
      initial: (): unknown[] => [],
      apply: (state, isPlain: boolean) => void state.splice(0, 1, isPlain ? 1 : Buffer.of(1)),
    });
    await using cluster = await join({ id: "a", machines: [machine] });
    const warnings = async () =>
      (await cluster.status()).nodes
        .flatMap((node) => node.warnings)
        .map(toMessage)
        .join();
    await cluster.machine(machine).propose(false);
    await cluster.snapshot();
    expect(await warnings()).toMatch(/Cannot save the machine "m".*Buffer/);
    await cluster.machine(machine).propose(true);
    await cluster.snapshot();
    expect(await warnings()).not.toContain("Cannot save");
  });

  it.each([
    [() => "x".repeat(5_000), "at most 4096"],
    [() => Promise.reject(new Error("late")), "instance of Promise"],
  ])("reports an invalid result (%#)", async (apply, message) => {
    const machine: AnyMachineDefinition = { ...list, apply };
    await using cluster = await join({ id: "a", machines: [machine] });
    await expect(cluster.machine(machine).propose("a")).rejects.toThrow(message);
  });

  it.each([
    [[list, list], "used twice"],
    [[{ ...list, apply: async () => 1 }], "apply must be a synchronous function"],
    [[{ ...list, initial: () => 0 }], "must be an object"],
    [[{ ...list, initial: () => [new Map([[1, new (class Account {})()]])] }], "instance of Account"],
    [[{ ...list, initial: () => Object.create({ admin: true }) }], "replaced prototype"],
    [["./list.js"], '"./list.js" is not a URL. Convert a path with pathToFileURL()'],
    [[{ default: list }], "Expected a machine definition, but got a module. Pass its default property"],
    [[{ ...list, minVersion: 2 }], "minVersion must be"],
    [[{ ...list, timeoutMs: 0 }], "timeoutMs must be"],
    [Array(33).fill(list), "the limit is 32"],
  ])("needs valid machines in join() (%#)", async (machines, message) => {
    await expect(join({ id: "a", machines })).rejects.toThrow(message);
  });
});

describe("a saved state", () => {
  function reloaded<State>(state: State): State {
    return new MachineRunner({ name: "m", initial: () => state, apply: () => {} }).state as State;
  }

  it.each([false, true])("can be a long linked list (with an index: %s)", (hasIndex) => {
    type Link = { next: Link | null };
    const links: Link[] = [];
    while (links.length < 20_000) links.push({ next: links.at(-1) ?? null });
    const { head } = reloaded({ head: links.at(-1) ?? null, index: hasIndex ? links : [] });
    let length = 0;
    for (let link = head; link !== null; link = link.next) length += 1;
    expect(length).toBe(links.length);
  });

  it.each<[string, unknown]>([
    ["frozen", Object.freeze({})],
    ["frozen", Object.seal([])],
    ["accessor", Object.defineProperty({}, "x", { get: () => 1, enumerable: true, configurable: true })],
    ["hidden", Object.defineProperty({}, "x", { value: 1, writable: true, configurable: true })],
    ["read-only", Object.defineProperty([], "length", { writable: false })],
    ["Symbol(x)", { [Symbol("x")]: 1 }],
    ["Map with properties", Object.assign(new Map(), { x: 1 })],
    ["Date with properties", Object.assign(new Date(0), { x: 1 })],
    ["Uint8Array with properties", Object.assign(Uint8Array.of(1), { x: 1 })],
    ["instance of Map", new { Map: class extends Map {} }.Map()],
    ["instance of Set", Object.create(Set.prototype)],
    ["hidden", Object.defineProperty(Array(300).fill(1), "x", { value: 1 })],
    ["accessor", Object.defineProperty(Array(300).fill(1), 7, { get: () => 1 })],
    ["Symbol(y)", Object.assign(Array(300).fill(1), { [Symbol("y")]: 1 })],
    ["instance of ArrayBuffer", ((bytes) => [bytes, bytes.buffer])(Uint8Array.of(1))],
    ["Proxy", new Proxy({}, {})],
    ["function", () => {}],
  ])("is refused if it contains something that would change (%s)", (message, value) => {
    expect(() => reloaded([value])).toThrow(message);
    expect(() => reloaded([value, value])).toThrow(message);
  });

  it("keeps shared references, cycles, order and unusual keys", () => {
    const shared = Object.assign(JSON.parse('{"__proto__":[1]}'), {
      at: new Date(5),
      bytes: Uint8Array.of(1),
    });
    const map = new Map<unknown, unknown>().set(2, shared).set(shared, [0]).set(1, null);
    const state = {
      shared,
      map,
      set: new Set([shared, 1n]),
      list: Object.assign(Array(3), { 1: shared, map }),
    };
    shared.root = state;
    const copy = reloaded(state);
    expect(inspect(copy, { depth: 9 })).toBe(inspect(state, { depth: 9 }));
    expect(copy.map.get(2)).toBe(copy.shared);
    expect(copy.shared.root).toBe(copy);
  });
});

describe("a query", () => {
  const initial = () => ({
    list: [2, 1],
    map: new Map([["k", { n: 1 }]]),
    set: new Set([[1]]),
    at: new Date(5),
  });
  type Query = (state: ReturnType<typeof initial>) => unknown;
  const ask = (query: Query): unknown => {
    return new QueryGuard(initial()).run((state) => JSON.parse(JSON.stringify(query(state as never))), true);
  };

  it("reads collections", () => {
    const query: Query = ({ list, map, set, at }) => [
      [list.map(String), [...list].sort(), at.getTime()],
      [[...map], map.size, map.get("k"), [...set].map((item) => set.has(item))],
    ];
    expect(ask(query)).toEqual(query(initial()));
  });

  it.each<Query>([
    ({ list }) => list.sort(),
    ({ map }) => map.clear(),
    (state) => Object.getOwnPropertyDescriptor(state, "list")?.value.pop(),
    ({ map }) => Object.assign(map.get("k") ?? {}, { n: 2 }),
    ({ map }) => [...map].map(([, value]) => value.n++),
    ({ set }) => set.forEach((item) => void item.pop()),
  ])("cannot change the state: %s", (query) => {
    expect(() => ask(query)).toThrow("A query cannot change the state");
  });
});
