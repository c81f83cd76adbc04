/** The checkers that apply to every run. They also reject a run that tested too little to prove anything. */
import { faultErrors } from "@quorate/sim-cluster/errors";
import { errorCodes } from "quorate";
import type { CheckResult, History, PhaseEvent, RunEvent, Verdict } from "../history.ts";
import { workloads } from "../workloads/index.ts";
import {
  eventsOf,
  isOk,
  type Operation,
  observationsOf,
  operationsOf,
  resultOf,
  seconds,
  type Violation,
} from "./operations.ts";

const minSuccessesPerFunction = 3;
const minSuccessRatio = 0.1;

/** Returns the `run` event. Throws if there is none. */
export function runOf(history: History): RunEvent {
  const [run] = eventsOf(history, "run");
  if (run === undefined) throw new Error('Invalid history: the "run" event is missing.');
  return run;
}

/** Runs the checkers of each workload and the general checkers. Throws if the history is malformed. */
export function checkHistory(history: History): Verdict {
  const run = runOf(history);
  const operations = operationsOf(history);
  const generated = beforeFinalReads(history, operations);
  const progress = operations.filter(
    (operation) => isOk(operation) && workloads[operation.workload]?.required.includes(operation.f),
  );
  const results = [
    ...run.workloads.flatMap((name) => checkWorkload(history, name)),
    resultOf("process exits", unexpectedExits(history), "No process exited unexpectedly."),
    resultOf("run completion", runErrors(history), "Every step of the run succeeded."),
    resultOf("error codes", unexpectedErrors(history), "A fault or the call explains every error."),
    checkReplicas(history),
    checkConvergence(history, progress),
    resultOf("successful operations", tooFewSuccesses(run, generated), "Every workload made progress."),
    resultOf("nemesis effects", ineffectiveNemeses(history), "Every nemesis had an effect."),
  ];
  const count = (type: string): number => operations.filter((operation) => operation.type === type).length;
  return {
    valid: results.every((result) => result.valid === true),
    results,
    statistics: {
      ok: count("ok"),
      fail: count("fail"),
      info: count("info"),
      faults: eventsOf(history, "fault").length,
      longestOutageMs: longestOutage(history, generated, progress),
    },
  };
}

function checkWorkload(history: History, name: string): CheckResult[] {
  const workload = workloads[name];
  if (workload === undefined) return [{ checker: name, valid: "unknown", summary: "Unknown workload." }];
  return workload
    .check(history.filter((event) => !("workload" in event) || event.workload === name))
    .map((result) => ({ ...result, checker: `${name}: ${result.checker}` }));
}

function phaseTime(history: History, phase: PhaseEvent["phase"]): number | undefined {
  return eventsOf(history, "phase").find((event) => event.phase === phase)?.time;
}

export function beforeFinalReads(history: History, operations: readonly Operation[]): Operation[] {
  const final = phaseTime(history, "final") ?? Infinity;
  return operations.filter(({ start }) => start < final);
}

function* unexpectedExits(history: History): Iterable<Violation> {
  for (const { name, time, code, signal, expected, log = "" } of eventsOf(history, "exit")) {
    const message = `${name} exited unexpectedly at ${seconds(time)} with ${signal ?? `code ${code}`}.`;
    if (!expected) yield { message: `${message}\n${log}`.trim() };
  }
}

function* runErrors(history: History): Iterable<Violation> {
  for (const { time, message } of eventsOf(history, "error")) {
    yield { message: `At ${seconds(time)}: ${message}` };
  }
  if (phaseTime(history, "end") === undefined) {
    yield { message: "The history ends before the end of the run." };
  }
}

function* unexpectedErrors(history: History): Iterable<Violation> {
  const observed = observationsOf<string>(history, "error").map((each) => ({ ...each, error: each.value }));
  for (const { workload, f, time, error } of [...eventsOf(history, "operation"), ...observed]) {
    // A workload can also give a reason of its own, such as "insufficient funds".
    const code = errorCodes.find((each) => each === error);
    if (code === undefined || faultErrors.includes(code)) continue;
    if (workloads[workload]?.expectedErrors?.includes(code)) continue;
    yield { message: `At ${seconds(time)}, ${workload} got ${code} in "${f}", which no fault explains.` };
  }
}

function checkReplicas(history: History): CheckResult {
  const checker = "replica hashes";
  const replicas = eventsOf(history, "replica");
  const states = replicas.map(({ hash, revision }) =>
    hash === null ? "no response" : `hash ${hash.slice(0, 16)} at revision ${revision}`,
  );
  const listing = replicas.map(({ node }, index) => `${node}: ${states[index]}`).join("; ");
  if (replicas.length < 2 || replicas.some(({ hash }) => hash === null)) {
    return { checker, valid: "unknown", summary: `Some hashes are missing (${listing || "none recorded"}).` };
  }
  const valid = new Set(replicas.map(({ hash, revision }) => `${hash} ${revision}`)).size === 1;
  const summary = valid ? `${replicas.length} nodes have ${states[0]}.` : `The nodes differ (${listing}).`;
  return { checker, valid, summary };
}

function checkConvergence(history: History, progress: readonly Operation[]): CheckResult {
  const checker = "recovery";
  const run = runOf(history);
  const healed = phaseTime(history, "recovery");
  if (healed === undefined) return { checker, valid: "unknown", summary: "The run has no recovery phase." };
  const delayOf = (name: string): number =>
    progress
      .filter(({ workload, end }) => workload === name && end >= healed)
      .reduce((delay, { end }) => Math.min(delay, end - healed), Infinity);
  const bound = seconds(run.recoveryBoundMs);
  const late = run.workloads
    .filter((name) => delayOf(name) > run.recoveryBoundMs)
    .map((name) => ({ message: `No ${name} operation succeeded within ${bound} after the last fault.` }));
  const slowest = seconds(Math.max(...run.workloads.map(delayOf)));
  return resultOf(
    checker,
    late,
    `Every workload succeeded within ${slowest} after the faults (bound: ${bound}).`,
  );
}

function* tooFewSuccesses(run: RunEvent, generated: readonly Operation[]): Iterable<Violation> {
  for (const name of run.workloads) {
    const attempts = generated.filter(({ workload }) => workload === name);
    const successes = attempts.filter(isOk);
    if (successes.length < attempts.length * minSuccessRatio) {
      yield { message: `Only ${successes.length} of ${attempts.length} ${name} operations succeeded.` };
    }
    for (const f of workloads[name]?.required ?? []) {
      const count = successes.filter((operation) => operation.f === f).length;
      if (count >= minSuccessesPerFunction) continue;
      yield {
        message: `Only ${count} "${f}" operations of ${name} succeeded (minimum: ${minSuccessesPerFunction}).`,
      };
    }
  }
}

function* ineffectiveNemeses(history: History): Iterable<Violation> {
  const effective = eventsOf(history, "fault").filter(({ effect }) => effect !== null);
  const missing = runOf(history).nemeses.filter((name) => !effective.some(({ nemesis }) => nemesis === name));
  if (missing.length > 0) {
    yield { message: `These nemeses did not run or had no observed effect: ${missing.join(", ")}.` };
  }
}

function longestOutage(
  history: History,
  generated: readonly Operation[],
  progress: readonly Operation[],
): number {
  const to = generated.at(-1)?.start ?? 0;
  const from = phaseTime(history, "main") ?? to;
  const successes = progress.map(({ end }) => end).filter((time) => time > from && time < to);
  const times = [...successes.sort((a, b) => a - b), to];
  return Math.round(times.reduce((longest, time, i) => Math.max(longest, time - (times[i - 1] ?? from)), 0));
}
