/** Mistakes in the code of a machine with a small state, and correct code that resembles them. */

import { randomUUID } from "node:crypto";
import { isDeepStrictEqual } from "node:util";
import { silentLogger } from "@quorate/base";
import { type AnyMachineDefinition, defineMachine, type MachineDefinition } from "@quorate/client";
import { createMachineHost } from "@quorate/kv";
import { join } from "@quorate/node";
import { loadMachines } from "@quorate/node/internal";
import { type Command, type CommandResult, encodeProposal } from "@quorate/protocol";
import { asIndex, asTerm } from "@quorate/raft";
import { virtualCluster } from "@quorate/sim";
import { afterEach, beforeEach, describe, expect, expectTypeOf, it, vi } from "vitest";
import { toMessage } from "../../harness/notices.ts";
import { virtualClock } from "../../harness/virtualClock.ts";

type Code = Omit<AnyMachineDefinition, "name">;
type Apply = AnyMachineDefinition["apply"];

beforeEach(() => void vi.spyOn(process, "emitWarning").mockImplementation(() => {}));
afterEach(() => void vi.restoreAllMocks());

function textOf(result: CommandResult | { kind: "refused" } | undefined): string | undefined {
  return result?.kind === "machineResult" ? Buffer.from(result.data).toString() : undefined;
}

/** Each reading of the supervisor's clock takes `readingMs`, which gives the checks a cost. */
async function replica(definition: Code, readingMs = 0) {
  let nowMs = 0;
  const time = { nowMs: () => (nowMs += readingMs) };
  const code = await loadMachines([{ name: "m", ...definition }], silentLogger, time);
  const host = createMachineHost(undefined, code);
  const clock = virtualClock();
  host.runs.start(() => undefined as never, clock);
  const run = host.runs.get("m")!;
  await run.caughtUp();
  return {
    host,
    clock,
    warnings: () => code.get("m")?.warnings().map(toMessage).join(),
    halt: () => run.halt?.code,
    query: (name: string, argument: unknown = 0) =>
      textOf(run.query(0, name, [Buffer.from(JSON.stringify(argument))])?.[0]),
    propose(value: unknown = 1) {
      const given = {
        name: "m",
        version: 1,
        maxResultBytes: 1_024,
        data: Buffer.from(JSON.stringify(value)),
      };
      const command: Command = { kind: "machineCommand", ...given };
      const data = encodeProposal({ origin: { kind: "anonymous" }, command });
      return textOf(host.machine.apply({ index: asIndex(1), term: asTerm(1), kind: "command", data }));
    },
  };
}

describe("an apply that returns the next state", () => {
  it.each<[object, Apply]>([
    [{ n: 0, name: "a" }, (state, by) => ({ ...state, n: state.n + by })],
    [{ n: 0 }, ({ n }, by) => ({ n: n + by })],
    [{ user: null }, (state) => ({ ...state, user: "ann" })],
    [{ at: new Date(0), todos: [] }, (state) => ({ ...state, todos: [...state.todos, randomUUID()] })],
    [{}, (state, key) => ({ ...state, [key]: true })],
    [{}, (state, key) => Object.assign(structuredClone(state), { [key]: true })],
    [[], (state, item) => [...state, item]],
    [[0, 0], (state, item) => [item, ...state]],
    [new Map(), (state, key) => new Map(state).set(key, 1)],
    [new Set(), (state, key) => new Set([...state, key])],
    [{ n: 0, names: new Map() }, (state) => ({ ...state, n: 1 })],
    [{ list: Array(40_000).fill(0) }, (state) => ({ list: [...state.list, 1] })],
  ])("fails each command, also after a snapshot (%#)", async (initial, apply) => {
    const one = await replica({ initial: () => initial, apply });
    expect(one.propose()).toMatch("Change the state in place");
    const restoration = one.host.machine.restore();
    for (const chunk of one.host.machine.view().chunks()) restoration.add(chunk);
    restoration.finish();
    expect(one.propose()).toMatch("Change the state in place");
  });

  it("fails one kind of command among others that change the state in place", async () => {
    const apply: Apply = (state, item) => (item === 0 ? { ...state, todos: [] } : state.todos.push(item));
    const one = await replica({ initial: () => ({ todos: [] }), apply });
    expect([one.propose(1), one.propose(0)]).toEqual(["1", expect.stringMatching("in place")]);
  });

  it.each<[object, Apply]>([
    [{ jobs: [] }, ({ jobs }, job) => ({ jobs: job === 0 ? jobs.splice(0) && 0 : jobs.push(job) })],
    [{ jobs: [] }, ({ jobs }, job) => ({ jobs: job === 0 ? jobs.splice(0) : [jobs.push(job)] })],
    [{ names: new Set() }, ({ names }) => ({ names: [...names] })],
    [{ votes: new Map([["a", 1]]) }, ({ votes }) => ({ votes: Object.fromEntries(votes) })],
    [{ owner: undefined }, ({ owner }) => ({ owner: owner ?? null })],
    [{}, (state) => ({ ok: true, ...state })],
    [{ n: 0 }, (state, by) => Object.assign(state, { n: by })],
    [{ n: 0 }, (state, by) => ({ ...Object.assign(state, { n: by }) })],
    [{ n: 0 }, (state) => ({ ...state })],
    [{ n: 0 }, (state) => ({ ok: false, ...state })],
    [{ n: 0 }, ({ n }, by) => ({ ok: false, n: n + by })],
    [{ n: 0 }, (state, by) => [{ ...state }, Object.assign(state, { n: by })][0]],
    [{}, () => ({ ok: false })],
    [{}, (state, key) => (key === 0 ? { ok: delete state[1] } : { ...Object.assign(state, { [key]: 1 }) })],
    [[], () => [false, "refused"]],
    [[], (state, item) => (item === 0 ? state.splice(0) : state.push(item))],
    [[1, 2], (state, item) => state.filter((each: number) => each !== item)],
  ])("is not mistaken for correct code (%#)", async (initial, apply) => {
    const one = await replica({ initial: () => initial, apply });
    const plain = structuredClone(initial);
    for (const command of [0, 1, 0, 1]) {
      expect(one.propose(command)).toBe(JSON.stringify(apply(plain, command, { index: 1, version: 1 })));
    }
    await one.clock.pass(5_000);
    expect(one.warnings()).toBe("");
  });

  it("is a type error if the state is a primitive, or if the result cannot be JSON", () => {
    type Defined<Result> = MachineDefinition<object, number, Result, unknown>;
    type Accepted<Result> = Parameters<typeof defineMachine<object, number, Result, unknown>>[0];
    expectTypeOf<ReturnType<Parameters<typeof defineMachine>[0]["initial"]>>().toEqualTypeOf<object>();
    expectTypeOf<Defined<Map<number, number>>>().not.toExtend<Accepted<Map<number, number>>>();
    expectTypeOf<Defined<Promise<number>>>().not.toExtend<Accepted<Promise<number>>>();
    defineMachine({ name: "m", initial: () => [], apply: (_, text: string) => JSON.parse(text) });
    defineMachine({ name: "m", initial: () => [], apply: () => expect.unreachable() });
  });
});

describe("a machine that is not deterministic", () => {
  let outside = 0;
  const initial = (): unknown[] => [];

  it.each<[string, Apply]>([
    ["an id in the state", (state) => state.push(randomUUID())],
    ["a random result", () => Math.random()],
    ["a counter outside the state", (state) => state.push(outside++)],
    ["an exception in one call", () => JSON.parse(outside++ % 2 === 0 ? "{" : "1")],
  ])("halts at a command with %s, even after many other commands", async (_what, apply) => {
    const one = await replica({
      initial,
      apply: (state, isNew, context) => isNew && apply(state, 0, context),
    });
    for (let count = 0; count < 40; count += 1) expect(one.propose(false)).toBe("false");
    expect(one.propose(true)).toMatch(/^apply\(\) is not deterministic/);
    expect(one.propose(false)).toMatch('This node halted the machine "m"');
    expect(one.warnings()).toMatch('The machine "m" can lose writes. apply() is not deterministic');
    expect(process.emitWarning).toHaveBeenCalledExactlyOnceWith(one.warnings(), {
      code: "QUORATE_MACHINE_STATE_CHANGED",
    });
  });

  it.each<[string, Code]>([
    ["apply", { initial, apply: (state) => state.push(outside) }],
    ["initial", { initial: () => [outside], apply: (state) => state.push(1) }],
  ])(
    "is reported by a replay if %s reads a clock that has not moved between two calls",
    async (_what, code) => {
      const one = await replica(code);
      expect(one.propose()).toMatch(/^\d$/);
      outside += 1;
      await one.clock.pass(5_000);
      expect(one.warnings()).toMatch("initial() or apply() is not deterministic.");
      expect(one.halt()).toBe("MACHINE_DIVERGED");
      expect(one.host.store.machines.get("m")).toMatchObject({
        base: { offset: 0 },
        commands: [{ index: 1 }],
      });
    },
  );

  it("is halted without any command, although a query might have changed the state", async () => {
    const queries = { copy: (state: number[]) => structuredClone(state).length };
    const one = await replica({ initial: () => [outside++], apply() {}, queries });
    expect(one.query("copy")).toBe("1");
    await one.clock.pass(5_000);
    expect([one.halt(), one.query("copy")]).toEqual(["MACHINE_DIVERGED", undefined]);
  });

  it("is reported by a replay if the node had no time to check the command", async () => {
    const one = await replica({ initial, apply: (state, isNew) => isNew && state.push(randomUUID()) }, 50);
    one.propose(false);
    await one.clock.pass(5_000);
    for (let count = 0; count < 3; count += 1) one.propose(false);
    expect([one.propose(true), one.warnings()]).toEqual(["1", ""]);
    await one.clock.pass(300_000);
    expect(one.warnings()).toMatch("is not deterministic");
  });

  const shop = defineMachine({ name: "shop", initial, apply: (state) => state.push(outside++) });

  it("rejects the first command on one node, which is then ready but not healthy", async () => {
    await using cluster = await join({ id: "a", machines: [shop] });
    await expect(cluster.machine(shop).propose(1)).rejects.toMatchObject({
      code: "STATE_MACHINE_FAILED",
      outcome: "unknown",
      message: expect.stringContaining("new ids in the command"),
    });
    const problems = [{ code: "MACHINE_DIVERGED", message: expect.stringContaining("Correct the code") }];
    expect(await cluster.health()).toMatchObject({ isHealthy: false, problems });
    expect(cluster.node.isReady).toBe(true);
  });

  it("is reported by each of three nodes", () =>
    virtualCluster({ machines: [shop] }, async (world) => {
      const client = world.connect("client");
      await expect(client.machine(shop).propose(1)).rejects.toThrow("not deterministic");
      await world.sleep(500);
      const codes = (await client.status()).nodes.map(({ warnings }) => warnings.map(({ code }) => code));
      expect(codes).toEqual(Array(3).fill(["MACHINE_DIVERGED", "MACHINE_STATE_CHANGED"]));
    }));
});

describe("a query", () => {
  const initial = () => ({
    list: [2, 1],
    map: new Map([["k", { n: 1 }]]),
    set: new Set([[1]]),
    at: new Date(5),
    values: Float64Array.of(2, 1),
  });
  type Query = (state: ReturnType<typeof initial>) => unknown;
  const all: Query = (state) => isDeepStrictEqual(state, initial());

  it.each<Query>([
    all,
    (state) => structuredClone(state).list.sort(),
    ({ set }) => [...set].map((item) => Set.prototype.has.call(set, item)),
  ])("reads plain data: %s", async (query) => {
    const one = await replica({ initial, apply() {}, queries: { query } });
    expect([one.query("query"), one.warnings()]).toEqual([JSON.stringify(query(initial())), ""]);
  });

  it.each<Query>([
    ({ list }) => list.sort(),
    ({ list }) => Object.freeze(list),
    ({ map }) => map.clear(),
    ({ map }) => [...map].map(([, value]) => value.n++),
    ({ set }) => set.forEach((item) => void item.pop()),
    ({ at }) => at.setTime(0),
    ({ values }) => values.sort().length,
    ({ list }) => {
      try {
        return list.pop();
      } catch {
        return "caught";
      }
    },
  ])("is refused if it changes the state: %s", async (query) => {
    const one = await replica({ initial, apply() {}, queries: { query, all } });
    expect([one.query("query"), one.query("all")]).toEqual([expect.stringMatching("cannot change"), "true"]);
    expect(one.warnings()).toBe("");
  });

  it("is refused and undone if it changes the state after a call that needs plain data", async () => {
    const query: Query = (state) => structuredClone(state) && state.list.pop();
    const one = await replica({ initial, apply() {}, queries: { query, all } });
    expect([one.query("query"), one.query("all")]).toEqual([expect.stringMatching("cannot change"), "true"]);
    expect(one.warnings()).toMatch('The query "query" changed the state');
  });

  it("is refused if it changes one record of a large state", async () => {
    const one = await replica({
      initial: () => new Map(Array.from({ length: 1_500 }, (_, key) => [key, [1, 2]])),
      apply: (bids, key) => bids.get(key).shift(),
      queries: { best: (bids: Map<number, number[]>, key: number) => bids.get(key)?.reverse()[0] },
    });
    expect([one.query("best", 700), one.propose(700)]).toEqual([expect.stringMatching("cannot change"), "1"]);
  });
});
