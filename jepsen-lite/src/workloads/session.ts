/**
 * Session-attached keys. A key must exist exactly as long as its session. Sessions end when a worker closes its
 * connection, when a fault lets them expire, and when the cluster is restored.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { Cluster } from "quorate";
import {
  eventsOf,
  groupBy,
  illegalStep,
  isOk,
  type Operation,
  operationsOf,
  requireFinalRead,
  resultOf,
  step,
  type Violation,
} from "../checkers/operations.ts";
import type { History } from "../history.ts";
import { uniqueValues, type Worker, type WorkerContext, type Workload } from "../workload.ts";

type Attachment = { readonly key: number; readonly session: number | null };
/** The attached keys, and the sessions that were open before and after the keys were read. */
type Listing = { readonly before: number[]; readonly keys: Attachment[]; readonly after: number[] };

const prefix = "session/";
/** Several session TTLs, so that the sessions of killed clients can expire. */
const expiryTimeoutMs = 15_000;

function openWorker(context: WorkerContext): Worker {
  const { client, random } = context;
  const unique = uniqueValues(context.worker);
  let owner: Cluster | undefined;
  const sessions = async () => (await client.sessions.list()).map(({ session }) => session);
  const keys = async (): Promise<Attachment[]> =>
    (await client.kv.list({ prefix })).entries.map(({ value, session }) => ({
      key: value as number,
      session,
    }));
  return {
    next() {
      if (owner === undefined || random.happens(0.3)) return { f: "attach", value: { key: unique() } };
      return { f: random.happens(0.1) ? "close" : "read", value: null };
    },
    async invoke({ f, value }) {
      if (f === "read") {
        return {
          type: "ok",
          value: { before: await sessions(), keys: await keys(), after: await sessions() },
        };
      }
      if (f === "attach") {
        const { key } = value as Attachment;
        owner ??= await context.connect();
        await owner.kv.put(prefix + key, key, { attached: true });
        return { type: "ok", value: { key, session: owner.metrics().sessions.open[0]?.id ?? null } };
      }
      await owner?.close();
      owner = undefined;
      if (f === "close") return { type: "ok" };
      const deadline = context.now() + expiryTimeoutMs;
      for (; ; await sleep(100)) {
        const remaining = await keys();
        if (remaining.length === 0 || context.now() > deadline) return { type: "ok", value: remaining };
      }
    },
    final: () => [{ f: "final-read", value: null }],
  };
}

function* violations(history: History): Iterable<Violation> {
  const attaches = operationsOf<Attachment>(history, "attach");
  const byKey = new Map(attaches.map((attach) => [attach.value.key, attach]));
  const bySession = groupBy(attaches.filter(isOk), ({ value }) => value.session);
  const restores = eventsOf(history, "restore");
  const restoredBetween = (from: number, to: number) => restores.some(({ time }) => time > from && time < to);
  const violation = (key: number, read: Operation, problem: string): Violation => {
    const message = `Key ${key} ${problem}.`;
    const attach = byKey.get(key);
    const steps = attach === undefined ? [] : [step(attach, "The only write of this key.")];
    return { message, steps: [...steps, illegalStep(read, message, "read keys and sessions")] };
  };
  for (const read of operationsOf<Listing>(history, "read").filter(isOk)) {
    const { before, keys, after } = read.value;
    // Session ids are comparable only within one cluster.
    const precedes = (attach: Operation) =>
      isOk(attach) && attach.end < read.start && !restoredBetween(attach.start, read.end);
    for (const { value } of after.flatMap((id) => bySession.get(id) ?? []).filter(precedes)) {
      if (keys.some(({ key, session }) => key === value.key && session === value.session)) continue;
      yield violation(value.key, read, `is missing from the open session ${value.session}`);
    }
    for (const { key, session } of keys) {
      const attach = byKey.get(key);
      if (attach === undefined || attach.type === "fail") {
        yield violation(key, read, "exists, but its write failed or was never invoked");
      } else if (restoredBetween(attach.end, read.start)) {
        yield violation(key, read, "survived a restore, which ends all sessions");
      } else if (session === null || (precedes(attach) && !before.includes(session))) {
        yield violation(key, read, "exists without an open session");
      }
    }
  }
  for (const read of operationsOf<Attachment[]>(history, "final-read").filter(isOk)) {
    for (const { key } of read.value) yield violation(key, read, "still exists after its owner has stopped");
  }
}

export const session: Workload = {
  description: "keys that must exist exactly as long as their session",
  required: ["attach", "read"],
  toleratesRollback: true,
  open: openWorker,
  check(history) {
    const summary = `${operationsOf(history, "attach").filter(isOk).length} keys lived as long as their sessions.`;
    return [requireFinalRead(history, resultOf("attached keys", violations(history), summary))];
  },
};
