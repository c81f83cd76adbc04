/**
 * Counters in an application-defined machine. Each worker keeps trying the next version of the machine, and keeps using
 * the previous one, as the replicas of an application do during a deployment. Values are
 * `[key, count, version of the command, version whose behaviour the node applied]`.
 */
import { defineMachine, type MachineDefinition, QuorateError } from "quorate";
import { checkLinearizable, RotatingKey } from "../checkers/linearizable.ts";
import {
  isOk,
  observationsOf,
  operationsOf,
  resultOf,
  step,
  type Violation,
} from "../checkers/operations.ts";
import type { History } from "../history.ts";
import type { Workload } from "../workload.ts";
import { counterSpecification, incrementTimeoutMs } from "./counter.ts";

type Value = [key: number, count: number | null, version: number, applied?: number];

type State = { counts: Map<number, number>; sumOfVersions: number };
type Queries = { count(state: State, key: number): number; all(state: State): unknown };
type CountersMachine = MachineDefinition<State, number, { count: number; applied: number }, Queries>;

/** Each version behaves differently, so a node that applied a command with older code would diverge. */
export function countersMachine(version: number): CountersMachine {
  return defineMachine({
    name: "counters",
    version,
    initial: (): State => ({ counts: new Map(), sumOfVersions: 0 }),
    apply(state, key: number, context) {
      const count = (state.counts.get(key) ?? 0) + 1;
      const applied = Math.min(version, context.version);
      state.counts.set(key, count);
      state.sumOfVersions += applied;
      return { count, applied };
    },
    queries: {
      count: ({ counts }, key: number) => counts.get(key) ?? 0,
      all: ({ counts, sumOfVersions }) => [[...counts], sumOfVersions],
    },
  });
}

export const machine: Workload = {
  description: "increments in an application-defined machine, with current, newer and older versions",
  required: ["increment", "read"],
  expectedErrors: ["UNSUPPORTED_VERSION", "UPGRADE_PENDING"],
  open(context) {
    const { client, random } = context;
    const keys = new RotatingKey();
    let current = 1;
    return {
      next() {
        const key = keys.at(context.now());
        if (random.happens(0.25)) return { f: "read", value: [key, null, 1] };
        return { f: "increment", value: [key, null, Math.max(1, current + random.pick([-1, 0, 0, 0, 1]))] };
      },
      async invoke({ f, value }) {
        const [key, , version] = value as Value;
        const counters = client.machine(countersMachine(version));
        if (f === "read") return { type: "ok", value: [key, await counters.query("count", key), version] };
        try {
          const { count, applied } = await counters.propose(key, { timeoutMs: incrementTimeoutMs });
          current = Math.max(current, version);
          return { type: "ok", value: [key, count, version, applied] };
        } catch (error) {
          const isOutdated = error instanceof QuorateError && error.code === "UNSUPPORTED_VERSION";
          if (isOutdated) current = Math.max(current, version + 1);
          throw error;
        }
      },
      final: () => [...keys.used].map((key) => ({ f: "read", value: [key, null, 1] })),
    };
  },
  check: (history) => [
    checkLinearizable(counterSpecification, operationsOf(history)),
    resultOf(
      "versions",
      versionViolations(history),
      "Each command had its code on a majority, and none was outdated.",
    ),
  ],
};

/** A deployment records `majority` just before it starts the node that gives a new version a majority. */
function* versionViolations(history: History): Iterable<Violation> {
  const majorities = observationsOf<number>(history, "majority");
  const accepted = operationsOf<Value>(history, "increment").filter(isOk);
  /** The first command of each version to complete. */
  const firsts = new Map(accepted.toSorted((a, b) => b.end - a.end).map((each) => [each.value[2], each]));
  for (const operation of accepted) {
    const [, , version, applied] = operation.value;
    const newer = [...firsts.values()].find(({ value, end }) => value[2] > version && end < operation.start);
    const steps = [step(operation, `This command has version ${version}.`)];
    if (applied !== version) {
      yield {
        message: `A command of version ${version} was applied by the code of version ${applied}.`,
        steps,
      };
    } else if (
      version > 1 &&
      !majorities.some(({ value, time }) => value >= version && time <= operation.end)
    ) {
      yield {
        message: `A command of version ${version} was accepted before a majority had its code.`,
        steps,
      };
    } else if (newer !== undefined) {
      yield {
        message: `A command of version ${version} was accepted after one of version ${newer.value[2]}.`,
        steps,
      };
    }
  }
}
