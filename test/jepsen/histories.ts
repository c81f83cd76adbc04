/** Builds small histories for the tests of the jepsen-lite checkers and report. */
import type { FaultEvent, HistoryEvent } from "@quorate/jepsen-lite/history";
import type { Json } from "quorate";

let lastProcess = 0;

/** Returns an operation of a new process. By default it succeeds after 5 ms. */
export function op(
  time: number,
  f: string,
  value: Json,
  completion: { type?: "fail" | "info"; time?: number; error?: string } = {},
): HistoryEvent[] {
  const event = {
    kind: "operation",
    process: ++lastProcess,
    client: "c1",
    workload: "register",
    f,
    value,
  } as const;
  return [
    { ...event, type: "invoke", time },
    { ...event, type: "ok", time: time + 5, ...completion },
  ];
}

export function observe(time: number, f: string, value: Json, worker = 1): HistoryEvent {
  return { kind: "observation", time, client: `c${worker}`, worker, workload: "lock", f, value };
}

export function fault(time: number, endTime: number): FaultEvent {
  return { kind: "fault", time, endTime, nemesis: "kill-leader", targets: ["n1"], effect: "n1 exited" };
}

export function historyOf(...events: (HistoryEvent | HistoryEvent[])[]): HistoryEvent[] {
  return events.flat().sort((a, b) => a.time - b.time);
}

/** Returns a valid register run with one outage of 2,035 ms. Register 0 ends with the value 901. */
export function validRun(durationMs = 10_000): HistoryEvent[] {
  const operations = Array.from({ length: durationMs / 100 }, (_, round) => round * 100)
    .filter((time) => time < 3_000 || time >= 5_000)
    .flatMap((time) => {
      const key = Math.floor(time / 1_000);
      return [
        ...op(time, "write", [key, time]),
        ...op(time + 30, "cas", [key, [time, time + 1]]),
        ...op(time + 65, "read", [key, time + 1]),
      ];
    });
  const nodes = ["n1", "n2", "n3"];
  return historyOf(
    {
      kind: "run",
      time: 0,
      startedAt: "2026-01-01T00:00:00.000Z",
      database: "quorate",
      seed: 1,
      nodes,
      workloads: ["register"],
      nemeses: ["kill-leader"],
      recoveryBoundMs: 500,
      command: "pnpm jepsen --seed 1",
    },
    { kind: "phase", time: 0, phase: "main" },
    { kind: "leader", time: 0, leader: "n1", term: 1 },
    operations,
    fault(3_000, 5_000),
    { kind: "exit", time: 3_000, name: "n1", code: null, signal: "SIGKILL", expected: true },
    { kind: "leader", time: 5_000, leader: "n2", term: 2 },
    { kind: "phase", time: durationMs - 1_000, phase: "recovery" },
    { kind: "phase", time: durationMs, phase: "final" },
    nodes.map((node) => ({ kind: "replica", time: durationMs, node, revision: 9, hash: "abc" })),
    { kind: "phase", time: durationMs, phase: "end" },
  );
}
