import { healthyProfile, minimize, readSchedule, type Schedule, simulate, writeSchedule } from "@quorate/sim";
import { describe, expect, it } from "vitest";

const schedule: Schedule = {
  version: 1,
  seed: 4,
  nodes: 3,
  layer: "raft",
  profile: healthyProfile,
  durationMs: 1_500,
  faults: [
    { atMs: 700, fault: { kind: "pause", node: "n1", timersFirst: true, forMs: 300 } },
    { atMs: 900, fault: { kind: "crash", node: "n2", silent: true, whenWriting: false, forMs: 200 } },
  ],
  operations: [{ atMs: 600, operation: { kind: "write", node: "n1", timeoutMs: 500 } }],
};

describe("a schedule file", () => {
  it("round-trips, with one event per line", () => {
    const text = writeSchedule(schedule);
    expect(readSchedule(text)).toEqual(schedule);
    expect(text.split("\n").filter((line) => line.includes('"atMs"'))).toHaveLength(3);
  });

  it.each([
    ["{", /my.json is not valid JSON/],
    ["[]", /must be an object/],
    [{ version: 2 }, /"version": 1, but has 2/],
    [{ seed: -1 }, /seed must be an integer from 0/],
    [{ nodes: 9 }, /nodes must be an integer from 1 to 7, but is 9/],
    [{ layer: "disk" }, /layer must be one of store, raft, but is "disk"/],
    [{ profile: { readShare: 2 } }, /profile.readShare must be a number from 0 to 1/],
    [{ profile: { link: {} } }, /profile.link.minDelayMs is missing/],
    [
      { faults: [{ atMs: 1, fault: { kind: "flood" } }] },
      /faults\[0\].fault.kind must be one of crash, .*"flood"/,
    ],
    [
      { faults: [{ atMs: 1, fault: { kind: "wipe", node: "x", forMs: 1 } }] },
      /node must be one of n1, n2, n3/,
    ],
    [
      { operations: [{ atMs: 1, operation: { kind: "get", client: 9, key: "k" } }] },
      /client must be an integer from 0 to 2/,
    ],
    [
      { faults: [{ atMs: 1, fault: { kind: "partition", groups: [["n1"], ["n1"]], forMs: 1 } }] },
      /n1 is in two groups/,
    ],
    [{ durationMs: 800 }, /An event at 900 ms would not run/],
    [{ color: 1 }, /Unknown option color/],
  ])("is rejected with a specific message: %j", (change, message) => {
    const text = typeof change === "string" ? change : JSON.stringify({ ...schedule, ...change });
    expect(() => readSchedule(text, "my.json")).toThrow(message);
  });

  it("accepts a partition as groups", async () => {
    const fault = { kind: "partition", groups: [["n1"], ["n2"], ["n3"]], forMs: 900 };
    const text = JSON.stringify({ ...schedule, profile: "healthy", faults: [{ atMs: 590, fault }] });
    const { probes, violations } = await simulate({ schedule: readSchedule(text) });
    expect([probes.get("leader deposed by check-quorum"), violations]).toEqual([1, []]);
  });

  it("replays exactly the listed faults and operations", async () => {
    const result = await simulate({ schedule });
    expect(result.violations).toEqual([]);
    expect(result.schedule.faults).toEqual(schedule.faults);
    expect(result.schedule.operations).toEqual(schedule.operations);
  });
});

describe("minimize", () => {
  const violation = { invariant: "liveness", atMs: 2_000, message: "b crashed" } as const;
  const fails = async ({ faults }: Schedule): Promise<typeof violation | undefined> =>
    faults.some(({ fault }) => fault.kind === "crash" && fault.node === "n2") ? violation : undefined;

  it("keeps only the events that cause the violation", async () => {
    const found = await minimize(schedule, fails);
    expect(found?.isComplete).toBe(true);
    expect(found?.violation).toEqual(violation);
    expect(found?.schedule.faults.map(({ fault }) => fault.kind)).toEqual(["crash"]);
    expect(found?.schedule.faults[0]?.fault.forMs).toBe(1);
    expect(found?.schedule.operations).toEqual([]);
    expect(found?.schedule.nodes).toBe(2);
  });

  it("shrinks a violation that any removal hides, unless the timing changes too", async () => {
    const operation = { kind: "read", node: "n1", timeoutMs: 100 } as const;
    const many = Array.from({ length: 50 }, (_, atMs) => ({ atMs, operation }));
    const found = await minimize({ ...schedule, operations: many }, async ({ operations = [] }) =>
      operations.length === many.length || operations.some(({ atMs }) => atMs > 200) ? violation : undefined,
    );
    expect(found?.schedule.operations).toHaveLength(1);
  });

  it("returns undefined if the schedule has no violation", async () => {
    expect(await minimize(schedule, async () => undefined)).toBeUndefined();
  });

  it("does not accept a smaller schedule with a different violation", async () => {
    const other = { ...violation, invariant: "commit rule" } as const;
    const found = await minimize(schedule, async (tried) => (tried === schedule ? violation : other));
    expect(found?.schedule).toEqual(schedule);
  });

  it("returns its best result at maxRuns or on abort", async () => {
    expect((await minimize(schedule, fails, { maxRuns: 3 }))?.runs).toBe(3);
    const found = await minimize(schedule, fails, { signal: AbortSignal.abort() });
    expect(found).toMatchObject({ runs: 1, isComplete: false, schedule });
  });
});
