/** A command that fails changes nothing, from cluster version 2 on. */

import { inspect, isDeepStrictEqual } from "node:util";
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
  const snapshots: Uint8Array[][] = [];
  const takeSnapshot = () => tasks.push(() => !snapshots.push([...host.machine.view().chunks()]));
  host.runs.start(
    () => ({ repeat: (task) => void tasks.push(task) }) as WorkQueue,
    virtualClock(),
    takeSnapshot,
  );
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
    snapshots,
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
      const result = host.runs.get("m")?.query(0, "show", [new Uint8Array()])?.[0];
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
  });
  type Change = (state: ReturnType<typeof initial>) => unknown;

  it.each<Change>([
    () => {},
    ({ map }) => map.get("a")!.n--,
    ({ map }) => [map.delete("a"), map.set("a", { n: 5 })],
    ({ set }) => set.clear(),
    ({ list }) => [list.push(4, 5), list.sort(), list.shift()],
    ({ record }) => [delete record.a, Object.freeze(record)],
    ({ record }) => Reflect.set(record, "__proto__", { c: 1 }),
    ({ at, bytes }) => [at.setTime(0), bytes.fill(0)],
    // On a proxy of the state, this would take another path.
    ({ set, list }) => isDeepStrictEqual(set, new Set([1, 2])) && list.pop(),
  ])("changes nothing: %s", async (change) => {
    const apply: Change = (state) => {
      change(state);
      throw new Error("No.");
    };
    const one = await replica({ initial, apply });
    for (const command of [1, 2]) expect(one.propose(command)).toEqual({ text: "No.", isUndone: true });
    expect(one.state()).toBe(show(initial()));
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

describe("a series of commands that throw", () => {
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

  it("causes a snapshot of a large state, so that a restart does not repeat the rebuilds", async () => {
    const large = {
      ...list,
      initial: () => Array.from({ length: 100 }, (_, at) => String(at).repeat(20_000)),
    };
    const one = await replica(large);
    for (let count = 0; count < 30 && one.snapshots.length === 0; count += 1) one.propose("throw");
    expect(one.snapshots).toHaveLength(1);
    const restarted = await replica(large);
    restarted.install(one.snapshots[0]!);
    expect(restarted.propose(1).text).toBe("101");
    expect(restarted.loads).toHaveLength(1);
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
