import { describe, expect, it } from "vitest";
import { type Outcome as ScenarioOutcome, scenarios } from "../../packages/cli/src/demo/scenarios.ts";
import { type TimelineEvent, timelineLines } from "../../packages/cli/src/demo/timeline.ts";

const story: TimelineEvent[] = [
  { scheduler: "A", atMs: 0, kind: "leads", term: 17 },
  { scheduler: "A", atMs: 300, kind: "accepted" },
  { scheduler: "A", atMs: 500, kind: "frozen" },
  { scheduler: "B", atMs: 2_000, kind: "leads", term: 21 },
  { scheduler: "B", atMs: 2_300, kind: "accepted" },
  { scheduler: "A", atMs: 2_500, kind: "woken" },
  { scheduler: "A", atMs: 2_700, kind: "refused" },
  { scheduler: "A", atMs: 2_800, kind: "ended" },
  { scheduler: "B", atMs: 2_999, kind: "accepted" },
];

describe("the timeline", () => {
  it("shows lease holders, freezes, and accepted and refused writes", () => {
    expect(timelineLines(story, ["A", "B", "C"], 42)).toEqual([
      "            0 s       1 s       2 s",
      "A term 17   ━━━━━zzzzzzzzzzzzzzzzzzzz╌╌╌",
      "  writes       ✓                       ✗",
      "B term 21                       ━━━━━━━━━━",
      "  writes                           ✓     ✓",
      "C",
    ]);
  });

  it("fits the width and prefers a refused write if two writes share a column", () => {
    const crowded = story.map((event) => ({ ...event, atMs: event.atMs * 100 }));
    for (const width of [32, 60, 100]) {
      for (const line of timelineLines(crowded, ["A", "B"], width)) {
        expect(line.length).toBeLessThanOrEqual(width);
      }
    }
    const both: TimelineEvent[] = [
      { scheduler: "A", atMs: 10, kind: "refused" },
      { scheduler: "A", atMs: 11, kind: "accepted" },
      { scheduler: "A", atMs: 1_000, kind: "accepted" },
    ];
    expect(timelineLines(both, ["A"], 42)[2]).toMatch(/^ {2}writes {4}✗ +✓$/);
  });
});

describe("the demo scenarios", () => {
  const expected: ScenarioOutcome = {
    customers: 12,
    totals: { charges: 12, charged: 12, chargedTwice: 0, writers: ["A", "B"], termsRise: true },
    payments: { taken: 12, requested: 13 },
    events: [{ scheduler: "A", atMs: 1, kind: "refused" }],
  };
  const last = scenarios.at(-1);

  it("accept the totals of a correct fenced run", () => {
    expect(last?.mismatches(expected)).toEqual([]);
  });

  it.each<[string, Partial<ScenarioOutcome>]>([
    ["one charge too many", { totals: { ...expected.totals, charges: 13, chargedTwice: 1 } }],
    ["a missed customer", { totals: { ...expected.totals, charges: 11, charged: 11 } }],
    ["a write with a stale term", { totals: { ...expected.totals, termsRise: false } }],
    ["a missing takeover", { totals: { ...expected.totals, writers: ["A"] } }],
    ["a payment too many", { payments: { taken: 13, requested: 13 } }],
    ["a missing payment retry", { payments: { taken: 12, requested: 12 } }],
    ["a missing rejection", { events: [] }],
  ])("detect %s", (_title, wrong) => {
    expect(last?.mismatches({ ...expected, ...wrong })).not.toEqual([]);
  });

  it("reject fenced totals in the unfenced scenarios", () => {
    for (const scenario of scenarios.slice(0, -1)) expect(scenario.mismatches(expected)).not.toEqual([]);
  });
});
