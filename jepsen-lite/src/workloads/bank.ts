/** Transfers between accounts. Every read must show the same total and no negative balance, even after a restore. */
import type { Cluster } from "quorate";
import {
  illegalStep,
  isOk,
  type Operation,
  operationsOf,
  resultOf,
  type Violation,
} from "../checkers/operations.ts";
import type { Completion, Workload } from "../workload.ts";

type Transfer = { readonly from: number; readonly to: number; readonly amount: number };
type Balances = Readonly<Record<string, number>>;

const prefix = "bank/";
const accounts = [0, 1, 2, 3, 4];
const total = 100;

async function transfer({ kv }: Cluster, { from, to, amount }: Transfer): Promise<Completion> {
  const [source, target] = await Promise.all([kv.get(prefix + from), kv.get(prefix + to)]);
  if (source === undefined || target === undefined) return { type: "fail", error: "missing account" };
  if ((source.value as number) < amount) return { type: "fail", error: "insufficient funds" };
  const { succeeded } = await kv.txn({
    if: [source, target].map(({ key, modRevision }) => ({ key, modRevision })),
    then: [
      { put: source.key, value: (source.value as number) - amount },
      { put: target.key, value: (target.value as number) + amount },
    ],
  });
  return succeeded ? { type: "ok" } : { type: "fail", error: "conflict" };
}

function* wrongBalances(reads: readonly Operation<Balances>[]): Iterable<Violation> {
  const rule = `There must be ${accounts.length} non-negative balances with a total of ${total}.`;
  for (const read of reads) {
    const balances = Object.values(read.value);
    const sum = balances.reduce((a, b) => a + b, 0);
    if (sum === total && balances.length === accounts.length && Math.min(...balances) >= 0) continue;
    yield {
      message: `A read returned the balances [${balances.join(", ")}] with a total of ${sum}. ${rule}`,
      steps: [illegalStep(read, rule)],
    };
  }
}

export const bank: Workload = {
  description: "transfers between accounts whose total must not change",
  required: ["transfer", "read"],
  toleratesRollback: true,
  async setup({ kv }) {
    for (const account of accounts) await kv.put(prefix + account, total / accounts.length);
  },
  open: ({ client, random }) => ({
    next() {
      if (random.happens(0.4)) return { f: "read", value: null };
      const [from, to] = random.shuffled(accounts);
      return { f: "transfer", value: { from, to, amount: random.between(1, 10) } };
    },
    async invoke({ f, value }) {
      if (f === "transfer") return transfer(client, value as Transfer);
      const { entries } = await client.kv.list({ prefix });
      const balances = entries.map((entry) => [entry.key.slice(prefix.length), entry.value]);
      return { type: "ok", value: Object.fromEntries(balances) };
    },
    final: () => [{ f: "read", value: null }],
  }),
  check(history) {
    const reads = operationsOf<Balances>(history, "read").filter(isOk);
    return [
      resultOf("constant total", wrongBalances(reads), `${reads.length} reads show a total of ${total}.`),
    ];
  },
};
