/** A command that fails changes nothing, from cluster version 2 on. */

import { inspect } from "node:util";
import { silentLogger, type WorkQueue } from "@quorate/base";
import type { AnyMachineDefinition } from "@quorate/client";
import { createMachineHost } from "@quorate/kv";
import { loadMachines } from "@quorate/node/internal";
import { encodeProposal, type MachineResult } from "@quorate/protocol";
import { asIndex, asTerm } from "@quorate/raft";
import { describe, expect, it, vi } from "vitest";
import { virtualClock } from "../../harness/virtualClock.ts";

type Code = Omit<AnyMachineDefinition, "name">;

const show = (state: unknown): string => inspect(state, { depth: null, maxArrayLength: null });

/** Without a definition, the node lacks the code. */
async function replica(definition: Code | undefined, version = 2) {
  const machines = definition === undefined ? [] : [{ name: "m", queries: { show }, ...definition }];
  const code = await loadMachines(machines, silentLogger, { nowMs: () => 0 });
  const loads = code.has("m") ? vi.spyOn(code.get("m")!, "start").mock.calls : [];
  const host = createMachineHost(undefined, code);
  const raise = () => Object.assign(host.store, { version: 2, release: "0.2.0" });
  if (version === 2) raise();
  const tasks: (() => boolean)[] = [];
  host.runs.start(() => ({ repeat: (task) => void tasks.push(task) }) as WorkQueue, virtualClock());
  const work = (): void => {
    while (tasks.length > 0) if (!tasks[0]?.()) tasks.shift();
  };
  const store = (value: unknown): MachineResult => {
    const given = { name: "m", version: 1, maxResultBytes: 256, data: Buffer.from(JSON.stringify(value)) };
    const data = encodeProposal({
      origin: { kind: "anonymous" },
      command: { kind: "machineCommand", ...given },
    });
    return host.machine.apply({ index: asIndex(1), term: asTerm(1), kind: "command", data }) as MachineResult;
  };
  return {
    host,
    loads,
    raise,
    work,
    store,
    propose(value: unknown) {
      const result = store(value);
      work();
      return { text: Buffer.from(result.data).toString(), isUndone: result.isUndone };
    },
    state(): string {
      work();
      const result = host.runs.get("m")?.query(0, "show", new Uint8Array());
      return JSON.parse(Buffer.from((result as MachineResult).data).toString());
    },
    install(chunks: Iterable<Uint8Array>): void {
      const restoration = host.machine.restore();
      for (const chunk of chunks) restoration.add(chunk);
      restoration.finish();
    },
  };
}

describe("a command that throws", () => {
  const initial = () => ({
    list: [3, 1, 2],
    map: new Map<unknown, { n: number }>([
      ["a", { n: 1 }],
      ["b", { n: 2 }],
    ]),
    set: new Set<unknown>([1, 2]),
    record: { a: 1, b: 2 } as Record<string, unknown>,
    at: new Date(5),
    bytes: Uint8Array.of(1),
    // Neither the sample of the state nor its top levels reach the innermost object.
    deep: Array.from({ length: 60 }).reduce<Deep>((next) => ({ next, n: 0 }), { n: 0 }),
  });
  type Deep = { next?: Deep; n: number; set?: Set<object> };
  type Change = (state: ReturnType<typeof initial>) => unknown;
  const innermost = (deep: Deep): Deep => (deep.next === undefined ? deep : innermost(deep.next));

  /** Returns how often the state was loaded for a command that was not the first to throw. */
  async function loadsToUndo(change: Change, prepare: Change = () => {}): Promise<number> {
    const apply = (state: ReturnType<typeof initial>, kind: string): void => {
      if (kind === "prepare") return void prepare(state);
      try {
        change(state);
      } catch {
        // Only a view of the state gets here.
      }
      throw new Error("No.");
    };
    const one = await replica({ initial, apply });
    one.propose("prepare");
    const expected = initial();
    prepare(expected);
    expect(one.propose("first")).toEqual({ text: "No.", isUndone: true });
    const before = one.loads.length;
    expect(one.propose("second")).toEqual({ text: "No.", isUndone: true });
    expect(one.state()).toBe(show(expected));
    return one.loads.length - before;
  }

  it.each<Change>([
    () => {},
    ({ map }) => map.get("a")!.n--,
    ({ map }) => map.set("a", { n: 5 }).set("c", map.get("b")!).get("c")!.n++,
    ({ set, map }) => set.add(1).add(3).add(map.get("a")),
    ({ list }) => [list.push(4, 5), list.sort(), list.unshift(0)],
    ({ record }) => Object.assign(record, { a: undefined, c: [], 1: 1 }),
    ({ record, list }) => Object.assign(record, { list }).list.push(1),
    ({ deep }) => innermost(deep).n++,
  ])("is undone without a rebuild: %s", async (change) => {
    expect(await loadsToUndo(change)).toBe(0);
  });

  it.each<[Change, Change?]>([
    [({ map }) => map.delete("a")],
    [({ set }) => set.clear()],
    [({ list }) => list.shift()],
    [({ list }) => Object.assign(list, { length: 0 })],
    [({ record }) => delete record.a],
    [({ record }) => Object.freeze(record)],
    [({ record }) => Reflect.set(record, "__proto__", { c: 1 })],
    [({ at }) => at.setTime(0)],
    [({ bytes }) => bytes.fill(0)],
    [({ list }) => Array.from({ length: 600 }, () => list.push(1))],
    [({ map }) => Map.prototype.clear.call(map)],
    [({ deep }) => structuredClone(deep) && innermost(deep).n++],
    [
      ({ deep }) => innermost(deep).set?.add({}),
      ({ deep }) => Object.assign(innermost(deep), { set: new Set() }),
    ],
  ])("is undone by a rebuild: %s", async (change, prepare) => {
    expect(await loadsToUndo(change, prepare)).toBeGreaterThan(0);
  });

  it("is undone by a rebuild if it fails in another way on a view", async () => {
    const apply = (state: ReturnType<typeof initial>): void => {
      Set.prototype.has.call(state.set, 1);
      throw new Error(`No ${innermost(state.deep).n++}.`);
    };
    const one = await replica({ initial, apply });
    expect([one.propose(1).text, one.propose(2).text, one.state()]).toEqual([
      "No 0.",
      "No 0.",
      show(initial()),
    ]);
  });
});

const list: Code = {
  initial: () => [],
  apply(items: unknown[], item) {
    items.push(item);
    if (item === "throw") throw new Error("No.");
    if (item === "date") return { at: [new Date(0)] };
    return item === "large" ? "x".repeat(300) : item === "map" ? new Map() : items.length;
  },
};

it.each(["large", "map"])("undoes a command whose result is invalid: %s", async (item) => {
  const one = await replica(list);
  expect([item, 1, item].map((each) => one.propose(each).isUndone)).toEqual([true, undefined, true]);
  expect(one.state()).toBe(show([1]));
});

describe("a command from before cluster version 2", () => {
  it("keeps its partial changes on every node, also on one that gets the code after the raise", async () => {
    const full = await replica(list, 1);
    const lacking = await replica(undefined, 1);
    for (const one of [full, lacking]) {
      for (const item of ["throw", 1]) expect(one.propose(item).isUndone).toBeUndefined();
      one.raise();
      for (const item of ["throw", 2, "throw"]) one.propose(item);
    }
    for (const { host } of [full, lacking]) {
      const later = await replica(list);
      later.install(host.machine.view().chunks());
      expect([full.state(), later.state()]).toEqual(Array(2).fill(show(["throw", 1, 2])));
    }
  });

  it("converts its result with toJSON(), as a node of 0.1.0 does", async () => {
    expect((await replica(list, 1)).propose("date").text).toBe('{"at":["1970-01-01T00:00:00.000Z"]}');
  });
});

describe("a series of commands that each need a rebuild", () => {
  it("is replayed with a number of calls that is linear in its length", async () => {
    let calls = 0;
    const apply = (state: { n?: number }, isBad: boolean): void => {
      calls += 1;
      state.n = (state.n ?? 0) + 1;
      if (isBad && delete state.n) throw new Error("No.");
    };
    const one = await replica({ initial: () => ({}), apply });
    for (let count = 0; count < 400; count += 1) one.store(count % 2 === 1);
    expect(one.state()).toBe(show({ n: 200 }));
    expect(calls).toBeLessThan(400 * 6);
  });

  it("is refused once many commands wait for a rebuild", async () => {
    const one = await replica({ ...list, initial: () => Array(20_000).fill(0) });
    const run = one.host.runs.get("m")!;
    const first = one.store("throw");
    for (let count = 0; count < 300; count += 1) one.store(1);
    const steps = run.runTo(Infinity);
    expect(run.isBehind).toBe(false);
    while (!first.isUndone) steps.next();
    expect(run.isBehind).toBe(true);
    one.work();
    expect(run.isBehind).toBe(false);
  });
});
