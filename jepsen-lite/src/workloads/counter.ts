/**
 * Counters that expose duplicated writes. A counter is the version of a key, so every put increments it. The client
 * retries a put whose response was lost, and the cluster must apply it only once. Values are `[key, count]`.
 */
import {
  type CounterInput,
  type CounterOutput,
  sessionCounterModel,
} from "@quorate/sim-cluster/linearizability";
import { checkLinearizable, RotatingKey, type Specification } from "../checkers/linearizable.ts";
import { operationsOf } from "../checkers/operations.ts";
import type { Workload } from "../workload.ts";

type Value = [key: number, count: number | null];

/** Longer than most faults, because an increment with an unknown outcome can hide a duplicate. */
export const incrementTimeoutMs = 8_000;

export const counterSpecification: Specification<Value, number, CounterInput, CounterOutput> = {
  model: sessionCounterModel(),
  describe: (count) => `the counter is ${count}`,
  translate: ({ f, value: [key, count] }) => ({
    object: `counter ${key}`,
    input: { kind: f === "read" ? "read" : "increment" },
    output: count === null ? undefined : { kind: "value", value: count },
    text: count === null ? f : `${f} → ${count}`,
  }),
};

export const counter: Workload = {
  description: "increments that the client retries and that must apply exactly once",
  required: ["increment", "read"],
  open(context) {
    const { kv } = context.client;
    const keys = new RotatingKey();
    return {
      next: () => ({
        f: context.random.happens(0.75) ? "increment" : "read",
        value: [keys.at(context.now()), null],
      }),
      async invoke({ f, value }) {
        const [key] = value as Value;
        const name = `counter/${key}`;
        if (f === "read") return { type: "ok", value: [key, (await kv.get(name))?.version ?? 0] };
        const { results } = await kv.txn(
          { then: [{ get: name }, { put: name, value: "" }] },
          { timeoutMs: incrementTimeoutMs },
        );
        return { type: "ok", value: [key, (results[0]?.entry?.version ?? 0) + 1] };
      },
      final: () => [...keys.used].map((key) => ({ f: "read", value: [key, null] })),
    };
  },
  check: (history) => [checkLinearizable(counterSpecification, operationsOf(history))],
};
