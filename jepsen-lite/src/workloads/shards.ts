/** Workers leave and rejoin a shard set. A shard's owner reads the checkpoint, then saves its own token there. */
import { fenceErrors } from "@quorate/sim-cluster/errors";
import type { Shard } from "quorate";
import { checkMutualExclusion } from "../checkers/leases.ts";
import {
  groupBy,
  illegalStep,
  isOk,
  type Operation,
  operationsOf,
  resultOf,
  step,
  type Violation,
} from "../checkers/operations.ts";
import type { Completion, Worker, WorkerContext, Workload } from "../workload.ts";

type Checkpoint = Operation<{ readonly key: string; readonly token: number; readonly read: number }>;

const keys = Array.from({ length: 12 }, (_, at) => `s${at}`);
const timeoutMs = 3_000;
/** The session TTL of the clients. */
const ttlMs = 4_000;

function openWorker(context: WorkerContext): Worker {
  const owned = new Set<Shard>();
  let stop: AbortController | undefined;
  let running: Promise<unknown> = Promise.resolve();

  function recordDeadline(shard: Shard): void {
    // The clock is read first, so a pause at any point can only shorten the recorded period.
    const from = context.now();
    const until = from + shard.remainingMs();
    if (until > from) context.observe("lease-valid", { key: shard.key, token: shard.term, from, until });
  }

  function own(shard: Shard): Promise<void> {
    owned.add(shard);
    recordDeadline(shard);
    return new Promise((resolve) => {
      shard.signal.addEventListener("abort", () => {
        owned.delete(shard);
        context.observe("lease-ended", { key: shard.key, token: shard.term });
        resolve();
      });
    });
  }

  async function checkpoint(): Promise<Completion> {
    if (owned.size === 0) return { type: "fail", error: "no shard" };
    for (const shard of owned) recordDeadline(shard);
    const shard = context.random.pick([...owned]);
    const read = Number((await shard.lastCheckpoint({ timeoutMs })) ?? 0);
    await shard.checkpoint(shard.term, { timeoutMs });
    return { type: "ok", value: { key: shard.key, token: shard.term, read } };
  }

  return {
    next() {
      if (stop === undefined) return { f: "join", value: {} };
      return { f: context.random.happens(0.02) ? "leave" : "checkpoint", value: {} };
    },
    async invoke({ f }) {
      if (f === "checkpoint") return checkpoint();
      stop?.abort();
      stop = f === "join" ? new AbortController() : undefined;
      // A rejection is deliberately left unhandled, so that it ends the process and makes the run invalid.
      if (stop !== undefined) {
        running = Promise.all([running, context.client.shards("shards").run(own, { signal: stop.signal })]);
      }
      if (f === "finish") await running;
      return { type: "ok" };
    },
    final: () => [{ f: "finish", value: {} }],
  };
}

function* staleCheckpoints(all: readonly Checkpoint[]): Iterable<Violation> {
  for (const [key, checkpoints] of groupBy(all, ({ value }) => value.key)) {
    for (const later of checkpoints) {
      const oldest = Math.min(later.value.token, later.value.read);
      const earlier = checkpoints.find(({ end, value }) => end < later.start && value.token > oldest);
      if (earlier === undefined) continue;
      yield {
        message: `The checkpoint of shard ${key} went back from token ${earlier.value.token} to ${oldest}.`,
        steps: [
          step(earlier, "The newer checkpoint."),
          illegalStep(later, "Reads or writes an older token."),
        ],
      };
    }
  }
}

export const shards: Workload = {
  description: "workers that divide a set of shards and write fenced checkpoints",
  required: ["checkpoint"],
  expectedErrors: fenceErrors,
  setup: (client) => client.shards("shards").setKeys(keys),
  open: openWorker,
  check(history) {
    const written = operationsOf<Checkpoint["value"]>(history, "checkpoint").filter(isOk);
    return [
      checkMutualExclusion(history, 1, ttlMs),
      resultOf("checkpoints", staleCheckpoints(written), `${written.length} checkpoints never go back.`),
    ];
  },
};
