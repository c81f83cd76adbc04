import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import type { RunRecording } from "../../packages/sim-cluster/src/viewer/browser/recording.ts";
import { rowCount } from "../harness/simulated/recordings.ts";
import { operateFor } from "../harness/simulated/scenarios.ts";
import {
  openSimulation,
  RunRecorder,
  renderPage,
  runFor,
  type Simulation,
  simulate,
} from "../harness/simulated/simulator.ts";

const everyCut = [
  ["n1", "n2"],
  ["n2", "n1"],
  ["n1", "n3"],
  ["n3", "n1"],
] as const;

async function partitionedRun(
  maxEvents?: number,
): Promise<{ simulation: Simulation; recording: RunRecording }> {
  const recorder = new RunRecorder(maxEvents === undefined ? {} : { maxEvents });
  const simulation = openSimulation({ seed: 11, nodes: 3, profile: "healthy", recorder });
  const { cluster, nemesis } = simulation;
  cluster.startAll();
  await runFor(simulation, 5_000, () => cluster.leader() !== undefined);
  nemesis.inject({ kind: "partition", shape: "isolated", cuts: everyCut, forMs: 700 });
  await operateFor(simulation, 1_000, 50);
  nemesis.inject({ kind: "crash", node: "n2", silent: false, whenWriting: false, forMs: 300 });
  nemesis.inject({ kind: "pause", node: "n3", timersFirst: true, forMs: 200 });
  await runFor(simulation, 1_000);
  return { simulation, recording: recorder.recording() };
}

/** The rows of a table as objects. */
function rowsOf<Column extends string>(
  table: Readonly<Record<Column, readonly number[]>>,
): Record<Column, number>[] {
  const names = Object.keys(table) as Column[];
  const [first] = names;
  if (first === undefined) return [];
  return table[first].map(
    (_, at) => Object.fromEntries(names.map((name) => [name, table[name][at]])) as Record<Column, number>,
  );
}

describe("a recorded run", () => {
  it("contains roles, messages, faults, indexes and operations in time order", async () => {
    const { simulation, recording } = await partitionedRun();
    expect(recording.nodes).toEqual(["n1", "n2", "n3"]);
    const states = rowsOf(recording.states);
    expect(states.map(({ atMs }) => atMs)).toEqual(states.map(({ atMs }) => atMs).sort((x, y) => x - y));
    for (const [node, host] of simulation.cluster.hosts.entries()) {
      const last = states.findLast((row) => row.node === node);
      const state = host.member?.state;
      expect([last?.term, last?.commit, last?.applied, last?.last]).toEqual([
        state?.currentTerm,
        state?.commitIndex,
        state?.appliedIndex,
        state?.log.lastIndex,
      ]);
    }
    const messages = rowsOf(recording.messages);
    const arrived = messages.filter(({ arrivedMs }) => arrivedMs >= 0);
    expect(arrived.length).toBeGreaterThan(100);
    expect(arrived.every(({ sentMs, arrivedMs }) => arrivedMs >= sentMs)).toBe(true);
    const ended = rowsOf(recording.operations).filter(({ endMs }) => endMs >= 0);
    const { acknowledged, failed, unknown, reads, readsFailed } = simulation.workload.stats;
    expect(ended.length).toBe(acknowledged + failed + unknown + reads + readsFailed);
    expect(recording.faults.map(({ message }) => message.split(" ")[0])).toEqual(["partition", "n2", "n3"]);
  });

  it("contains the start and end of each cut, crash and pause", async () => {
    const { recording } = await partitionedRun();
    const spans = rowsOf(recording.intervals).map(({ kind, node, other, startMs, endMs }) => [
      kind,
      recording.nodes[node],
      recording.nodes[other],
      endMs - startMs,
    ]);
    expect(spans).toEqual([
      ...everyCut.map(([from, to]) => [2, from, to, 700]),
      [0, "n2", undefined, 300],
      [1, "n3", undefined, 200],
    ]);
  });

  it("has the same trace hash as an unrecorded run", async () => {
    const options = { seed: 21, nodes: 3, durationMs: 1_000 };
    const recorder = new RunRecorder();
    const recorded = await simulate({ ...options, recorder });
    const plain = await simulate(options);
    expect(recorded.traceHash).toBe(plain.traceHash);
    expect(recorded.events).toBe(plain.events);
    expect(rowCount(recorder.recording())).toBeGreaterThan(300);
  });

  it("is truncated to its newest events, with a notice and the initial state of each node", async () => {
    const { recording } = await partitionedRun(300);
    const { cutBeforeMs = 0 } = recording;
    expect(cutBeforeMs).toBeGreaterThan(0);
    const { states, messages, operations } = recording;
    expect(states.atMs.length + messages.sentMs.length + operations.startMs.length).toBeLessThanOrEqual(303);
    expect(Math.min(...states.atMs, ...messages.sentMs)).toBeGreaterThanOrEqual(cutBeforeMs);
    expect(new Set(states.node).size).toBe(3);
    expect(renderPage(recording)).toContain("are omitted");
  });

  it("rejects a limit that is too small, and a second run", async () => {
    expect(() => new RunRecorder({ maxEvents: 5 })).toThrow(/at least 100/);
    const options = { seed: 1, nodes: 1, recorder: new RunRecorder() };
    openSimulation(options);
    expect(() => openSimulation(options)).toThrow(/one run/);
  });
});

describe("the HTML viewer", () => {
  it("is a self-contained file that embeds the recording unchanged", async () => {
    const { recording } = await partitionedRun();
    const page = renderPage(recording);
    expect(page).not.toMatch(/(?:src|href)="(?!data:)/);
    expect(page).not.toMatch(/^(?:import|export) /m);
    expect(page).toContain("default-src 'none'");
    const data = /<script type="application\/json" id="recording">(.*)<\/script>/.exec(page)?.[1] ?? "";
    expect(JSON.parse(data)).toEqual(recording);
    expect(page.length).toBeLessThan(100_000 + 100 * rowCount(recording));
  });

  it("includes each script file once", async () => {
    const folder = join(
      import.meta.dirname,
      "..",
      "..",
      "packages",
      "sim-cluster",
      "src",
      "viewer",
      "browser",
    );
    const page = renderPage((await partitionedRun()).recording);
    for (const file of readdirSync(folder).filter((name) => name.endsWith(".ts"))) {
      const source = readFileSync(join(folder, file), "utf8");
      for (const [, kind, name] of source.matchAll(/^export (const|function|class) (\w+)/gm)) {
        expect(page.split(new RegExp(`^${kind} ${name}\\b`, "m")), `${kind} ${name} of ${file}`).toHaveLength(
          2,
        );
      }
    }
  });

  it("escapes text from the run", async () => {
    const { recording } = await partitionedRun();
    const violation = { atMs: 1, invariant: "<b>bold</b>", message: "</script><script>alert(1)</script>" };
    const page = renderPage({ ...recording, violations: [violation] });
    expect(page).not.toContain("alert(1)</script>");
    expect(page).not.toContain("<b>bold");
    expect(page).toContain("&lt;b&gt;bold&lt;/b&gt; was violated");
    expect(page.match(/<script/g)).toHaveLength(2);
  });

  it.each(["always", "eventually"])("names a violated %s condition by its message", async (invariant) => {
    const { recording } = await partitionedRun();
    const page = renderPage({ ...recording, violations: [{ atMs: 1, invariant, message: "bills < 2" }] });
    expect(page).toContain("“bills &lt; 2” was violated");
  });

  it("labels faults, and reports the same counts as the simulation", async () => {
    const recorder = new RunRecorder();
    const fault = { kind: "pause", node: "n1", timersFirst: true, forMs: 10 } as const;
    const { events } = await simulate({
      recorder,
      schedule: {
        version: 1,
        seed: 1,
        nodes: 3,
        layer: "raft",
        profile: { spares: 2 },
        durationMs: 200,
        checksLiveness: false,
        faults: [{ atMs: 100, fault }],
      },
    });
    const page = renderPage(recorder.recording());
    expect(page).toContain('"label":"pause n1"');
    expect(page).toContain("<b>3</b> nodes + <b>2</b> spares<");
    expect(page).toContain(`<b>${events.toLocaleString("en")}</b> events<`);
    expect(page).toContain("<b>1</b> fault<");
  });
});
