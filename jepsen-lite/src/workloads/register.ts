/**
 * Compare-and-set registers. Values have the format of Jepsen's independent registers: `[key, value]` for `read` and
 * `write`, and `[key, [expected, value]]` for `cas`. No value is written twice.
 */
import {
  type RegisterInput,
  type RegisterOutput,
  type RegisterState,
  registerModel,
} from "@quorate/sim-cluster/linearizability";
import { checkLinearizable, RotatingKey, type Specification } from "../checkers/linearizable.ts";
import { operationsOf } from "../checkers/operations.ts";
import { uniqueValues, type Worker, type WorkerContext, type Workload } from "../workload.ts";

/** The operations that a database must provide to run this workload. */
export interface Registers {
  read(key: string): Promise<number | null>;
  write(key: string, value: number): Promise<unknown>;
  /** Returns false if the register does not contain `expected`. */
  cas(key: string, expected: number, value: number): Promise<boolean>;
}

type Value = [key: number, argument: number | null | [expected: number, value: number]];

const specification: Specification<Value, RegisterState, RegisterInput, RegisterOutput> = {
  model: registerModel({ initial: null }),
  describe: ({ value }) => (value === null ? "the register is empty" : `the register contains ${value}`),
  translate({ f, type, error, value: [key, value] }) {
    const object = `register ${key}`;
    const done = type === "ok" ? ({ kind: "done" } as const) : undefined;
    if (Array.isArray(value)) {
      return {
        object,
        input: { kind: "cas", expected: value[0], value: value[1] },
        output: error === "mismatch" ? { kind: "refused" } : done,
        text: `replace ${value[0]} with ${value[1]}`,
      };
    }
    if (f === "write") return { object, input: { kind: "put", value }, output: done, text: `write ${value}` };
    return {
      object,
      input: { kind: "get" },
      output: done && { kind: "value", value },
      text: `read → ${value ?? "empty"}`,
    };
  },
};

function openWorker(registers: Registers, context: WorkerContext<unknown>): Worker {
  const { random } = context;
  const keys = new RotatingKey();
  const unique = uniqueValues(context.worker);
  let lastSeen = 0;
  let readsUntil = 0;
  return {
    next() {
      const key = keys.at(context.now());
      if (context.now() < readsUntil || random.happens(0.3)) return { f: "read", value: [key, null] };
      return random.happens(0.4)
        ? { f: "write", value: [key, unique()] }
        : { f: "cas", value: [key, [lastSeen, unique()]] };
    },
    async invoke({ f, value }) {
      // Add periods without writes. A worker that is blocked writing to an isolated node could not see stale reads.
      if (context.now() > readsUntil + 3_000) readsUntil = context.now() + random.below(4_000);
      const [key, argument] = value as Value;
      const name = `register/${key}`;
      if (f === "read") {
        const read = await registers.read(name);
        lastSeen = read ?? 0;
        return { type: "ok", value: [key, read] };
      }
      if (!Array.isArray(argument)) await registers.write(name, argument as number);
      else if (!(await registers.cas(name, ...argument))) return { type: "fail", error: "mismatch" };
      lastSeen = Array.isArray(argument) ? argument[1] : (argument as number);
      return { type: "ok" };
    },
    final: () => [...keys.used].map((key) => ({ f: "read", value: [key, null] })),
  };
}

/** Creates the workload for any database. */
export function registerWorkload<Client>(registersOf: (client: Client) => Registers): Workload<Client> {
  return {
    description: "reads, writes and compare-and-set operations on registers",
    required: ["read", "write", "cas"],
    open: (context) => openWorker(registersOf(context.client), context),
    check: (history) => [checkLinearizable(specification, operationsOf(history))],
  };
}

export const register: Workload = registerWorkload(({ kv }) => ({
  read: async (key) => ((await kv.get(key))?.value as number | undefined) ?? null,
  write: (key, value) => kv.put(key, value),
  cas: async (key, expected, value) =>
    (
      await kv.txn({
        if: [
          { key, is: ">", version: 0 },
          { key, value: expected },
        ],
        then: [{ put: key, value }],
      })
    ).succeeded,
}));
