/** Passes junk to the exported functions of every public entry point, and to the objects that need no cluster. */

import { setTimeout as delay } from "node:timers/promises";
import { propertiesOf } from "@quorate/base";
import * as sim from "@quorate/sim";
import * as property from "@quorate/sim/property";
import fc from "fast-check";
import * as quorate from "quorate";
import * as fencing from "quorate/fencing";
import * as sql from "quorate/fencing/sql";
import { expect, it } from "vitest";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";
import { anything, type Calls, made, optional, type Scope, walk } from "./walk.ts";

const work = (): number => 1;
const o = {};
const deadline = (): Promise<void> => delay(20_000, undefined, { ref: false });

function covers<T extends object>(
  title: string,
  make: () => T | Promise<T>,
  calls: NoInfer<Calls<T>>,
  use: NonNullable<Scope<T>["use"]> = () => {},
): void {
  it(`${title} fails only with a QuorateError`, async () => {
    expect(
      await walk<T>({ calls, open: async (body) => body({ target: await make(), deadline, use }) }),
    ).toEqual([]);
  });
}

const machine = { name: "m", initial: () => ({}), apply: work, queries: { q: work } };
const endpoints = ["ws://127.0.0.1:1"];
const metrics = made(() => quorate.connect({ endpoints }).metrics());

covers(
  "quorate",
  () => quorate,
  {
    connect: { each: [[{ endpoints, tls: o }], [{ env: { QUORATE_ENDPOINTS: endpoints[0] } }]] },
    join: [{ id: "a", isolation: "inline", machines: [made(() => machine)], snapshots: o, autopilot: o }],
    defineMachine: [machine],
    parseSequencer: ["a:exclusive:1"],
    prometheusText: [metrics],
    shared: ["junk", made(() => quorate.connect), o],
  },
  (result) => (result as { close?(): unknown } | undefined)?.close?.(),
);

it("the client of a node fails only with a QuorateError", async () => {
  const problems = await walk<Pick<quorate.NodeCluster, "close">>({
    // `close` can be a signal handler, so it ignores an argument that is not an object.
    calls: { close: { each: [[anything(undefined)]] } },
    async open(body) {
      await using node = await quorate.join({ id: "a", isolation: "inline" });
      await body({ target: { close: node.close }, deadline });
    },
  });
  expect(problems).toEqual([]);
});

const store = { read: async () => 0, write: async () => {} };
covers("quorate/fencing", () => fencing, {
  fileTermStore: ["term"],
  termFrom: [fencing.termHeaders(1)],
  termHeaders: [1],
  termRefusal: [anything(1)],
});
covers("FencedResource", () => fencing.FencedResource, { open: [{ resource: "a", store }] });
covers("a fenced resource", () => fencing.FencedResource.open({ resource: "a", store }), {
  run: [1, work, o],
});
covers("a term file", () => fencing.fileTermStore(`${temporaryDirectory()}/term`), { read: [], write: [1] });
covers("a term file without a directory", () => fencing.fileTermStore("/dev/null/term"), {
  read: [],
  write: [1],
});

covers("quorate/fencing/sql", () => sql, { sqlFence: ["mysql", o] });
const connection = { query: () => [{ term: 1 }] };
const operation = { resource: "a", term: 1 };
const update = { table: "a", key: { id: anything(1) }, set: { a: anything(1) }, term: 1, fence: "f" };
for (const dialect of ["postgresql", "mysql"] as const) {
  covers(`a fence for ${dialect}`, () => sql.sqlFence(dialect), {
    guard: [connection, operation],
    transaction: [connection, operation, optional(work)],
    updateRow: [connection, update],
  });
}

const world = { seed: 1, nodes: 1, layer: "raft" } as const;
const profile = made(() => sim.healthyProfile);
const schedule = { ...world, version: 1, durationMs: 0, checksLiveness: false, profile, faults: [] };
const model = made(() => sim.registerModel());
const history = [made(() => ({ client: "a", input: { kind: "get" }, calledAt: 1, end: { kind: "failed" } }))];
const recorder = new sim.RunRecorder();
const finished = await sim.simulate({ ...world, durationMs: 0, checksLiveness: false, recorder });
const recording = made(() => recorder.recording());
const withMachine = {
  schedule: made(() => ({ ...finished.schedule, operations: [] })),
  machine: { machine },
};

covers("@quorate/sim", () => sim, {
  postgres: ["postgres://localhost/postgres"],
  redis: [],
  virtualCluster: [{ nodes: 1, link: o, profile: o }, work],
  simulate: {
    each: [[{ ...world, durationMs: 0, checksLiveness: false, profile: o }], [{ schedule }], [withMachine]],
  },
  assertNoViolation: [made(() => finished)],
  readSchedule: [made(() => JSON.stringify({ ...schedule, profile: {} })), "a file"],
  writeSchedule: [schedule],
  firstViolation: [schedule, made(() => undefined)],
  minimize: [schedule, optional(async () => undefined), o],
  renderPage: [recording],
  checkLinearizability: [model, history, o],
  assertLinearizable: [model, history, o],
  registerModel: [{ initial: anything(1) }],
  keyValueModel: [],
});

covers("a recorder", () => ({ create: (options?: object) => new sim.RunRecorder(options) }), { create: [o] });
covers<Pick<sim.RunRecorder, "recording">>("an unused recorder", () => new sim.RunRecorder(), {
  recording: [],
});
covers("an operation recorder", () => new sim.OperationRecorder(), {
  call: [anything("a"), anything(1)],
  operations: [],
  settled: [],
});

const commands = made(() => fc.nat());
const changing = made(() => ({ ...machine, initial: () => [], apply: (list: number[]) => list.push(1) }));
covers(
  "@quorate/sim/property",
  () => property,
  {
    checkSafety: [{ machine: changing, commands, nodes: 1, runs: 1, durationMs: 10, maxFaults: 0 }],
    checkService: [{ replica: work, nodes: 1, replay: "1/1", timeline: false }],
    schedules: [{ nodes: [1], faults: ["crash"], commands }],
  },
  (result) =>
    "generate" in propertiesOf(result) && fc.sample(result as fc.Arbitrary<unknown>, { seed: 1, numRuns: 2 }),
);

type World = Omit<sim.VirtualWorld, "afterEvent" | "mustStop" | "impairmentOf">;

function stopped(target: World): string {
  if (target.stateOf("n1") !== "down") target.crash("n1");
  return "n1";
}

it("a virtual world fails only with a QuorateError", async () => {
  const problems = await walk<World>({
    open: (body) =>
      sim.virtualCluster({ nodes: 1, seed: 1, timeline: false }, (target) =>
        body({ target, deadline: () => target.sleep(1_000) }),
      ),
    calls: {
      connect: ["a", o],
      node: ["n1"],
      sleep: [1],
      until: [() => true],
      always: ["a", () => true],
      outside: [work],
      pause: ["n1", 1],
      suspend: ["n1", 1],
      resume: ["n1"],
      crash: ["n1", o],
      process: ["a", work, o],
      stop: ["n1", o],
      exitOf: ["n1"],
      clockOf: ["n1"],
      remote: [{}, o],
      host: ["api.example", () => new Response()],
      failRemote: [{}, "outage", 1],
      stateOf: ["n1"],
      start: [made(stopped)],
      partition: { each: [[["n1"]]] },
      links: { each: [[]] },
      cut: ["n1", "n1"],
      inject: [{ kind: "pause", node: "n1", forMs: 1 }],
      heal: [made((target: World) => target.cut("n1", "n1"))],
      stopFaults: [],
      startFaults: [],
      setClockRate: ["n1", 1],
      bumpClock: ["n1", 1],
      setWallClock: ["n1", 1],
      note: ["a"],
    },
  });
  // This call is meant to wait, because the condition never holds.
  const waits = /^until: 0 = \[Function.* hangs$/;
  expect(problems.filter((problem) => !waits.test(problem))).toEqual([]);
});
