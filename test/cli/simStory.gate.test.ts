/** Compares the printed story of a run with the trace, the recording and the schedule of a second, untold run. */
import { RunRecorder, simulate } from "@quorate/sim";
import {
  partitionSchedule,
  type ReplayOptions,
  type SimulationOptions,
  simulateWithStory,
} from "@quorate/sim/internal";
import { expect, it } from "vitest";
import { storyLines } from "../../packages/cli/src/sim/report.ts";
import { describePartition, type Path } from "../../packages/sim-cluster/src/faults/fault.ts";
import {
  intervalKinds,
  outcomes,
  type RunRecording,
  roles,
} from "../../packages/sim-cluster/src/viewer/browser/recording.ts";

const seconds = (ms: number): string => (ms / 1_000).toFixed(2);

/** Returns the rows of the printed table, as objects whose keys are its headings. */
function parse(lines: readonly string[]): Record<string, string>[] {
  const [header = "", ...rows] = lines.slice(0, lines.indexOf(""));
  const columns = [...header.matchAll(/\S+/g)];
  return rows.map((row) =>
    Object.fromEntries(
      columns.map(({ 0: name, index }, at) => [name, row.slice(index, columns[at + 1]?.index).trim()]),
    ),
  );
}

/** Counts the recorded calls of a column that ended from `fromMs` to before `toMs`, with any outcome by default. */
function callsOf(
  recording: RunRecording,
  column: string,
  fromMs: number,
  toMs: number,
  outcome?: "ok",
): number {
  const { nodes, operations, strings } = recording;
  return operations.endMs.filter((endMs, row) => {
    const client = strings[operations.client[row]!]!;
    const isInColumn = (nodes.includes(client) ? client : "remote") === column;
    const hasOutcome = outcome === undefined || outcomes[operations.outcome[row]!] === outcome;
    return isInColumn && hasOutcome && endMs >= fromMs && endMs < toMs;
  }).length;
}

async function tell(options: SimulationOptions | ReplayOptions) {
  const { story, traceHash } = await simulateWithStory(options);
  const recorder = new RunRecorder({ messages: false });
  const trace: string[] = [];
  const run = await simulate({ ...options, recorder, onLine: (line) => trace.push(line) });
  expect([run.violations, run.traceHash]).toEqual([[], traceHash]);
  const lines = storyLines(story);
  return { lines, rows: parse(lines), story, trace, schedule: run.schedule, recording: recorder.recording() };
}

it("tells every fault, healing, election, holder and call of a random run, on one screen", async () => {
  const { lines, recording, rows, schedule, story, trace } = await tell({
    seed: 8,
    nodes: 5,
    profile: "partitions",
  });
  const { durationMs: endMs, faults } = schedule;
  const timesOf = (pattern: RegExp) => rows.flatMap(({ TIME, EVENT }) => (pattern.test(EVENT!) ? TIME : []));
  expect(lines.length).toBeLessThan(45);
  expect(rows.at(-1)?.TIME).toBe(seconds(endMs));

  expect(timesOf(/^partition .* ms$/)).toEqual(faults.map(({ atMs }) => seconds(atMs)));
  const healings = faults.map(({ atMs, fault }) => atMs + fault.forMs).filter((ms) => ms < endMs);
  expect(healings.length).toBeGreaterThan(3);
  expect(timesOf(/ heals$/)).toEqual(healings.sort((one, other) => one - other).map(seconds));

  const { atMs, node, role, term } = recording.states;
  const isElection = (row: number) =>
    roles[role[row]!] === "leader" &&
    !role.some((other, at) => at < row && other === role[row] && term[at] === term[row]);
  const elections = atMs.flatMap((ms, row) =>
    ms < endMs && isElection(row)
      ? `${seconds(ms)} ${recording.nodes[node[row]!]} is elected in Raft term ${term[row]}`
      : [],
  );
  expect(elections.length).toBeGreaterThan(1);
  expect(rows.map(({ TIME, EVENT }) => `${TIME} ${EVENT}`).filter((row) => /elected/.test(row))).toEqual(
    elections,
  );

  // At each grant in the trace, the last holder that the story has named is the new one.
  const grants = trace
    .map((line) => /([\d.]+) +(l\d+) +acquires lease (.*) with/.exec(line))
    .filter((match) => match && Number(match[1]) < endMs);
  expect(new Set(grants.map((match) => match?.[2])).size).toBeGreaterThan(2);
  for (const [, ms, holder, names] of grants as RegExpExecArray[]) {
    for (const name of names!.split(" and ")) {
      const told = story.findLast(
        ({ atMs, text }) => atMs <= Number(ms) + 0.001 && new RegExp(`acquires .*\\b${name}\\b`).test(text),
      );
      expect(told?.text).toMatch(new RegExp(`^${holder} `));
    }
  }

  for (const column of [...recording.nodes, "remote"]) {
    for (const [at, row] of rows.slice(0, -1).entries()) {
      const [succeeded, ended] = (row[column] || "0/0").split("/").map(Number);
      const fromMs = story[at]!.atMs;
      const toMs = story[at + 1]!.atMs;
      for (const [count, outcome] of [[ended], [succeeded, "ok"]] as const) {
        // A call that ends in the same instant as an event may belong to either line.
        expect(count).toBeGreaterThanOrEqual(callsOf(recording, column, fromMs + 0.001, toMs, outcome));
        expect(count).toBeLessThanOrEqual(callsOf(recording, column, fromMs, toMs + 0.001, outcome));
      }
    }
  }
});

it("shows when each node was really down, although some crashes come late or never", async () => {
  const { recording, rows, schedule } = await tell({
    seed: 1,
    nodes: 5,
    profile: "crashes",
    layer: "raft",
    durationMs: 4_000,
  });
  const { endMs, kind, node, startMs } = recording.intervals;
  const downs = startMs.flatMap((fromMs, row) => {
    if (intervalKinds[kind[row]!] !== "down" || fromMs >= schedule.durationMs) return [];
    const hasEnded = endMs[row]! >= 0 && endMs[row]! < schedule.durationMs;
    return `${seconds(fromMs)} ${recording.nodes[node[row]!]} is down${hasEnded ? ` for ${Math.round(endMs[row]! - fromMs)} ms` : ""}`;
  });
  expect(downs.length).toBeGreaterThan(5);
  expect(
    rows
      .map(({ TIME, EVENT }) => `${TIME} ${EVENT}`)
      .filter((row) => / is down|killed at|during a write/.test(row)),
  ).toEqual(downs);
});

it("shows that the minority of a scripted partition serves nothing, and loses its lease", async () => {
  const sides = [
    ["n1", "n2"],
    ["n3", "n4", "n5"],
  ];
  const { rows } = await tell({
    schedule: partitionSchedule(1, { sides, atMs: 2_000, healMs: 5_000 }, 6_000),
  });
  const events = rows.map(({ EVENT }) => EVENT!);
  const during = rows.slice(
    events.findIndex((event) => /^partition/.test(event)),
    events.findIndex((event) => /heals$/.test(event)),
  );
  const succeeded = (node: string) =>
    during.reduce((sum, row) => sum + Number.parseInt(row[node] || "0", 10), 0);
  expect(sides.map((side) => side.map((node) => succeeded(node) > 0))).toEqual([
    [false, false],
    [true, true, true],
  ]);
  const [, first, lost, second] =
    /l1 acquires .*? (\d+).*l1 loses .*? (\d+).*l2 acquires .*? (\d+)/.exec(events.join()) ?? [];
  expect(lost).toBe(first);
  expect(Number(second)).toBeGreaterThan(Number(first));
});

it.each([
  ["halves", "12 21 13 31", "n1 | n2 n3"],
  ["leader out only", "21 31", "one way from n2 n3 to n1"],
  ["bridge", "12 21", "n1 | n2 (others reach both)"],
  ["chain", "13 31 14 41 24 42", "that leaves the chain n1-n2 n2-n3 n3-n4"],
  [undefined, "12 23", "n1↛n2 n2↛n3"],
] as const)("describes the cuts of the shape %s", (shape, paths, text) => {
  const cuts = paths.split(" ").map(([from, to]): Path => [`n${from}`, `n${to}`]);
  expect(describePartition({ kind: "partition", ...(shape && { shape }), cuts, forMs: 1 })).toBe(text);
});
