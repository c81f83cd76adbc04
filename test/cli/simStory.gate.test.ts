/** Compares the printed story of a run with the trace, the recording and the schedule of a second run. */

import { RunRecorder, simulate } from "@quorate/sim";
import {
  partitionSchedule,
  type ReplayOptions,
  type Schedule,
  type SimulationOptions,
} from "@quorate/sim/internal";
import { expect, it } from "vitest";
import { storyLines } from "../../packages/cli/src/sim/report.ts";
import { runSeed } from "../../packages/cli/src/sim/seedRun.ts";
import { describePartition } from "../../packages/sim-cluster/src/faults/describe.ts";
import type { Path } from "../../packages/sim-cluster/src/faults/fault.ts";
import {
  intervalKinds,
  outcomes,
  type RunRecording,
  roles,
} from "../../packages/sim-cluster/src/viewer/browser/recording.ts";
import { fullTag } from "../harness/settings.ts";

const full = { tags: [fullTag] };
const fiveNodes = ["n1", "n2", "n3", "n4", "n5"];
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
  const outcome = await runSeed(options);
  const { story, traceHash } = outcome;
  const recorder = new RunRecorder({ messages: false });
  const trace: string[] = [];
  const run = await simulate({ ...options, recorder, onLine: (line) => trace.push(line) });
  expect([run.violations, run.traceHash]).toEqual([[], traceHash]);
  const lines = storyLines(outcome);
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
  expect(lines.length).toBeLessThan(60);
  expect(rows.at(-1)?.TIME).toBe(seconds(endMs));
  expect(recording.lines.slice(0, story.length)).toEqual(story.map(({ calls: _, ...line }) => line));
  expect(recording.lines.flatMap(({ kind, text }) => (kind === "phase" ? text.split(":")[0] : []))).toEqual([
    "the safety phase ends",
    "liveness phase",
    "convergence phase",
  ]);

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
    const hasEnded = endMs[row]! >= 0;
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

/** Runs only the safety phase of `--links`, whose first leader is n5. `earlier` adds faults. */
async function linksStory(links: string, ...earlier: Schedule["faults"]) {
  const partition = { nodes: fiveNodes, links: links.split(",").map((link) => link.split("-")) };
  const schedule = partitionSchedule(1, { ...partition, atMs: 2_000, healMs: 5_000 }, 5_500);
  const faults = [...earlier, ...schedule.faults];
  const { outageMs, story } = await runSeed({ schedule: { ...schedule, faults, checksLiveness: false } });
  const texts = story.map(({ text }) => text);
  expect(texts[1]).toBe("n5 is elected in Raft term 1");
  return {
    outageMs,
    texts,
    during: story.flatMap(({ atMs, text }) => (atMs > 2_000 && atMs < 5_000 ? text : [])),
  };
}

it("tells why a leader without a quorum is replaced, and no outage", full, async () => {
  const { during, outageMs } = await linksStory("n1-n2,n1-n3,n1-n4,n1-n5");
  expect(during.slice(0, 3)).toEqual([
    "votes for n2 n3 n4 are refused by n1: the voter hears from a leader",
    "n5 steps down: it hears from no quorum",
    "n1 is elected in Raft term 2",
  ]);
  expect(outageMs).toBe(0);
});

it("tells the refusals of a constrained election in one line, and its outage", async () => {
  const lag = { atMs: 1_500, fault: { kind: "partition", groups: [["n1"]], forMs: 500 } } as const;
  const { during, outageMs, texts } = await linksStory("n1-n2,n1-n3,n1-n4", lag);
  expect(during.filter((text) => /behind/.test(text))).toEqual([
    expect.stringMatching(
      /^votes for n1 are refused by n2 n3 n4.*log is behind \(\d\d times in 2\d{3} ms\)$/,
    ),
  ]);
  expect(during.length).toBeLessThan(7);
  expect(outageMs).toBeGreaterThan(2_900);
  expect(texts).toContain(`outage: no read or write has succeeded in the last ${outageMs} ms`);
});

it("tells the entries that a replaced leader and its follower overwrite", full, async () => {
  const { texts } = await linksStory("n1-n2,n1-n3,n2-n3,n4-n5");
  expect(texts.filter((text) => /overwrites/.test(text)).sort()).toEqual([
    expect.stringMatching(/^n4 overwrites entry \d+ of Raft term 1/),
    expect.stringMatching(/^n5 overwrites entry \d+ of Raft term 1(, and \d+ more)?$/),
  ]);
});

it.each([
  [{ kind: "transfer", target: "n1", times: 1, forMs: 10 }, "it has learned of Raft term 2"],
  [
    { kind: "member", steps: [{ action: "demote", node: "n5" }], crashAt: "never", forMs: 10 },
    "it is no longer a voter",
  ],
] as const)("tells why a leader steps down after %j", full, async (fault, reason) => {
  const faults = [{ atMs: 1_000, fault }];
  const base = partitionSchedule(1, { sides: [fiveNodes], atMs: 1_000, healMs: 1_001 }, 1_300);
  const { story } = await runSeed({ schedule: { ...base, faults, checksLiveness: false } });
  expect(story.flatMap(({ text }) => (/steps down/.test(text) ? text : []))).toEqual([
    `n5 steps down: ${reason}`,
  ]);
});

it.each([
  [3, "12 21 13 31", "n1 | n2 n3"],
  [4, "12 21 13 31", "that cuts only n1-n2,n1-n3"],
  [3, "21 31", "one way from n2 n3 to n1"],
  [5, "15 51", "that cuts only n1-n5"],
  [4, "23 32 24 42 34 43", "that leaves only n1-n2,n1-n3,n1-n4"],
  [3, "12 21 13 31 23 32", "that leaves only the links of clients"],
  [3, "12 23", "n1↛n2 n2↛n3"],
  [0, "15 51", "that cuts only n1-n5"],
])("describes the cuts among %d nodes: %s", (count, paths, text) => {
  const cuts = paths.split(" ").map(([from, to]): Path => [`n${from}`, `n${to}`]);
  const nodes = count === 0 ? undefined : fiveNodes.slice(0, count).map((name) => ({ name }));
  // A schedule file gives every list of cuts this shape by default.
  const shape = nodes && { shape: "halves" as const };
  expect(describePartition({ kind: "partition", ...shape, cuts, forMs: 1 }, nodes)).toBe(text);
});
