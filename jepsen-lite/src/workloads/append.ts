/**
 * Transactions that read and append to lists, in the format of Elle's list-append test. Each transaction uses one
 * group of lists. If the group is linearizable as a single object, the transactions are strictly serializable.
 */
import { noResponse } from "@quorate/sim-cluster/linearizability";
import type { Cluster } from "quorate";
import { checkLinearizable, RotatingKey, type Specification } from "../checkers/linearizable.ts";
import { isOk, operationsOf } from "../checkers/operations.ts";
import { appendListModel, type ListValue } from "../models/appendList.ts";
import { type Completion, uniqueValues, type Workload } from "../workload.ts";

type Action = ["append", key: number, value: number] | ["r", key: number, values: number[] | null];
type Lists = Readonly<Record<number, readonly ListValue[]>>;

const groupSize = 3;
const list = appendListModel();

const groupOf = (actions: Action[]): number => Math.floor(actions[0]![1] / groupSize);
const keysOf = (group: number): number[] =>
  Array.from({ length: groupSize }, (_, i) => group * groupSize + i);

function abbreviate(values: readonly ListValue[]): string {
  return `[${values.length > 3 ? `${values.length - 3} more, ` : ""}${values.slice(-3).join(", ")}]`;
}

const specification: Specification<Action[], Lists, Action[], true> = {
  model: {
    name: "group of lists",
    initial: {},
    key: (lists) => JSON.stringify(lists),
    isRead: (actions) => actions.every(([f]) => f === "r"),
    step(before, actions) {
      const lists = { ...before };
      for (const [f, key, value] of actions) {
        const state = lists[key] ?? list.initial;
        if (f === "append") {
          lists[key] = list.step(state, { kind: "append", value }, noResponse)!;
        } else if (value !== null && !list.step(state, { kind: "read" }, { kind: "list", values: value })) {
          return undefined;
        }
      }
      return lists;
    },
  },
  describe: (lists) =>
    Object.entries(lists)
      .map(([key, values]) => `list ${key} is ${abbreviate(values)}`)
      .join(", ") || "the lists are empty",
  translate: ({ type, value: actions }) => ({
    object: `lists ${keysOf(groupOf(actions)).join(", ")}`,
    input: actions,
    output: type === "ok" ? true : undefined,
    text: actions
      .map(([f, key, value]) =>
        f === "append"
          ? `append ${value} to list ${key}`
          : `read list ${key} → ${value ? abbreviate(value) : "?"}`,
      )
      .join("; "),
  }),
};

/** Reads the group, and commits the appends only if no list that the transaction uses has changed. */
async function transact({ kv }: Cluster, actions: Action[]): Promise<Completion> {
  const prefix = `append/${groupOf(actions)}/`;
  const { entries } = await kv.list({ prefix });
  const entryOf = (key: number) => entries.find((entry) => entry.key === prefix + key);
  const written = new Map<number, number[]>();
  const completed = actions.map(([f, key, value]): Action => {
    const values = written.get(key) ?? (entryOf(key)?.value as number[] | undefined) ?? [];
    if (f === "r") return [f, key, values];
    written.set(key, [...values, value]);
    return [f, key, value];
  });
  if (written.size === 0) return { type: "ok", value: completed };
  const { succeeded } = await kv.txn({
    if: actions.map(([, key]) => ({ key: prefix + key, modRevision: entryOf(key)?.modRevision ?? 0 })),
    then: [...written].map(([key, value]) => ({ put: prefix + key, value })),
  });
  return succeeded ? { type: "ok", value: completed } : { type: "fail", error: "conflict" };
}

export const append: Workload = {
  description: "transactions that read and append to several lists",
  required: ["txn"],
  open(context) {
    const { random } = context;
    const groups = new RotatingKey();
    const unique = uniqueValues(context.worker);
    const action = (key: number): Action =>
      random.happens(0.5) ? ["append", key, unique()] : ["r", key, null];
    return {
      next() {
        const keys = keysOf(groups.at(context.now()));
        return {
          f: "txn",
          value: Array.from({ length: random.between(1, 3) }, () => action(random.pick(keys))),
        };
      },
      invoke: ({ value }) => transact(context.client, value as Action[]),
      final: () =>
        [...groups.used].map((group) => ({ f: "txn", value: keysOf(group).map((key) => ["r", key, null]) })),
    };
  },
  check(history) {
    const operations = operationsOf<Action[]>(history);
    const actions = operations.filter(isOk).flatMap(({ value }) => value);
    const read = new Set(actions.flatMap(([f, , values]) => (f === "r" ? values : [])));
    // Skip transactions with an unknown outcome whose appends were never read. They can always be ordered last.
    const relevant = operations.filter(
      ({ type, value }) =>
        type !== "info" || value.some(([f, , element]) => f === "append" && read.has(element)),
    );
    return [{ ...checkLinearizable(specification, relevant), checker: "strict serializability" }];
  },
};
