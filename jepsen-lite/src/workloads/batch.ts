/**
 * Calls of mixed kinds that one session issues in the same turn, and that the client therefore sends as a batch. Some
 * calls are aborted or time out early. Each call has its own key or lease, so the final read shows what each one did.
 */
import { type Cluster, type Lease, QuorateError } from "quorate";
import {
  illegalStep,
  isOk,
  type Operation,
  operationsOf,
  requireFinalRead,
  resultOf,
  type Violation,
} from "../checkers/operations.ts";
import type { History } from "../history.ts";
import { uniqueValues, type Worker, type WorkerContext, type Workload } from "../workload.ts";

/**
 * `create` is a put whose condition is true, and `conflict` is a put whose condition is false. `miss` deletes a key
 * that never existed.
 */
const kinds = ["put", "create", "conflict", "transaction", "delete", "miss", "acquire", "release"] as const;

/** `id` names the key or lease. A `delete` or `release` has the id of an earlier call that succeeded. */
type Call = {
  readonly kind: (typeof kinds)[number];
  readonly id: number;
  readonly timeoutMs: number;
  /** If set, the call is aborted after this time. 0 aborts it in the same turn. */
  readonly abortMs?: number;
  /** Omitted until the call has ended. */
  readonly outcome?: "ok" | "none" | "unknown";
  /** The revision of a write, or the term of a lease. */
  readonly revision?: number;
  readonly error?: string;
};
type Stored = [id: number, modRevision: number, version: number];

const prefix = "batch/";
/** Longer than most faults, so that the batch is retried until it has results. */
const longTimeoutMs = 8_000;

async function readAll({ kv }: Cluster): Promise<Stored[]> {
  const stored: Stored[] = [];
  for await (const { entries } of kv.pages({ prefix })) {
    for (const { value, modRevision, version } of entries) {
      stored.push([value as number, modRevision, version]);
    }
  }
  return stored;
}

function abortSignal(abortMs: number | undefined): AbortSignal | undefined {
  if (abortMs !== 0) return abortMs === undefined ? undefined : AbortSignal.timeout(abortMs);
  const aborter = new AbortController();
  queueMicrotask(() => aborter.abort());
  return aborter.signal;
}

function openWorker({ client, random, worker, observe }: WorkerContext): Worker {
  const { kv } = client;
  const unique = uniqueValues(worker);
  const written: number[] = [];
  const held = new Map<number, Lease>();

  async function run({ kind, id, timeoutMs, abortMs }: Call): Promise<Partial<Call>> {
    const key = prefix + id;
    const options = { timeoutMs, signal: abortSignal(abortMs) };
    if (kind === "acquire") {
      const lease = await client.lease.tryAcquire(key, options);
      if (lease === undefined) return { outcome: "none" };
      held.set(id, lease);
      return { revision: lease.term };
    }
    if (kind === "release") {
      const lease = held.get(id);
      held.delete(id);
      await lease?.release(options);
      return {};
    }
    if (kind === "miss") return (await kv.delete(key, options)) ? { error: "DELETED" } : {};
    if (kind === "delete") {
      if (random.happens(0.5)) return (await kv.delete(key, options)) ? {} : { error: "NOT_DELETED" };
      // Only a transaction returns the revision of a delete.
      const { results, revision } = await kv.txn({ then: [{ delete: key }] }, options);
      return results[0]?.deleted ? { revision } : { error: "NOT_DELETED" };
    }
    const condition = { put: {}, create: { ifAbsent: true }, conflict: { ifRevision: 1 } } as const;
    const { revision } = await (kind === "transaction"
      ? kv.txn({ then: [{ put: key, value: id }] }, options)
      : kv.put(key, id, { ...options, ...condition[kind] }));
    written.push(id);
    return { revision };
  }

  async function settle(call: Call): Promise<Call> {
    try {
      return { ...call, outcome: "ok", ...(await run(call)) };
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      const isPlanned = error.code === "CONFLICT" || (error.code === "ABORTED" && call.abortMs !== undefined);
      if (!isPlanned) observe("error", error.code);
      return { ...call, outcome: error.outcome, error: error.code };
    }
  }

  function nextCall(releasable: number[]): Call {
    const kind = releasable.length > 0 && random.happens(0.5) ? "release" : random.pick(kinds);
    const id = kind === "delete" ? written.pop() : kind === "release" ? releasable.pop() : unique();
    if (id === undefined) return nextCall(releasable);
    const timeoutMs = random.happens(0.1) ? random.pick([2, 20, 200]) : longTimeoutMs;
    return { kind, id, timeoutMs, ...(random.happens(0.15) && { abortMs: random.pick([0, 2, 20, 200]) }) };
  }

  return {
    next() {
      const releasable = [...held.keys()];
      return { f: "calls", value: Array.from({ length: 2 + random.below(5) }, () => nextCall(releasable)) };
    },
    async invoke({ f, value }) {
      if (f === "final-read") return { type: "ok", value: await readAll(client) };
      const calls = await Promise.all((value as Call[]).map(settle));
      // Only a call with a revision shows that the cluster has a quorum. The checker uses the outcome of each call.
      return { type: calls.some(({ revision }) => revision !== undefined) ? "ok" : "info", value: calls };
    },
    final: () => [{ f: "final-read", value: null }],
  };
}

/** Checks a call's result on its own. */
function resultProblem({ kind, outcome, error }: Call): string | undefined {
  if (error === "NOT_DELETED") return "did not find its key";
  if (error === "DELETED") return "found a key that nobody wrote";
  if (error === "PROTOCOL_MISMATCH") return "received the result of another kind of call";
  if (kind === "conflict") return outcome === "ok" ? "succeeded although its condition was false" : undefined;
  return error === "CONFLICT" ? "was refused although it had no false condition" : undefined;
}

/** Compares a write, and the delete of its key if there was one, with the final state of the key. */
function stateProblem(
  write: Call,
  deletion: Call | undefined,
  stored: Stored | undefined,
): string | undefined {
  if (stored === undefined) {
    const mayBeDeleted = deletion !== undefined && deletion.outcome !== "none";
    return write.outcome === "ok" && !mayBeDeleted ? "was acknowledged, but its key is missing" : undefined;
  }
  const [, revision, version] = stored;
  if (write.outcome === "none" || write.kind === "conflict") return "took effect although it failed";
  if (deletion?.outcome === "ok") return "left a key that survived its delete";
  if (version > 1) return "took effect more than once";
  return (write.revision ?? revision) === revision ? undefined : `took effect at revision ${revision}`;
}

function* violations(history: History): Iterable<Violation> {
  const calls = operationsOf<Call[]>(history, "calls").flatMap((operation) =>
    operation.value.map((call) => ({ call, operation })),
  );
  const deletions = new Map(calls.flatMap(({ call }) => (call.kind === "delete" ? [[call.id, call]] : [])));
  const reads = operationsOf<Stored[]>(history, "final-read")
    .filter(isOk)
    .map(({ value }) => new Map(value.map((stored) => [stored[0], stored])));
  const revisions = new Set<number>();
  for (const { call, operation } of calls) {
    const { kind, id, revision } = call;
    const problems = [resultProblem(call)];
    if (revision !== undefined && revisions.has(revision)) {
      problems.push("shares its revision with another call");
    }
    if (revision !== undefined) revisions.add(revision);
    if (!["delete", "miss", "acquire", "release"].includes(kind)) {
      problems.push(...reads.map((read) => stateProblem(call, deletions.get(id), read.get(id))));
    }
    for (const problem of problems) if (problem !== undefined) yield violation(operation, call, problem);
  }
}

function violation(operation: Operation, call: Call, problem: string): Violation {
  const message = `The ${call.kind} of ${prefix}${call.id} ${problem}.`;
  return { message, steps: [illegalStep(operation, message, JSON.stringify(call))] };
}

export const batch: Workload = {
  description: "concurrent calls of one session, each of which must get its own result",
  required: ["calls"],
  expectedErrors: ["GRACE_PERIOD"],
  open: openWorker,
  check(history) {
    const calls = operationsOf<Call[]>(history, "calls").flatMap(({ value }) => value);
    const summary = `The results of ${calls.length} calls match their effects.`;
    return [requireFinalRead(history, resultOf("own results", violations(history), summary))];
  },
};
