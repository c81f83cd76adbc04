/**
 * Finds the jobs that need an operator. The dashboard and the metric `quorate_job_alarm` both use these definitions.
 * The node looks for alarms only while one of them asks.
 */

import type { Clock } from "@quorate/base";
import { type Metric, type Suspension, scheduleKey, suspendedPrefix } from "@quorate/client/internal";
import { getQueue, listPairs, listQueues, peekMessages, type StoreState } from "@quorate/kv/machine";
import {
  type ByteString,
  maxLeaseNameBytes,
  recipeKey,
  type StoredKeyValue,
  textOfByteString,
} from "@quorate/protocol";
import type { Steps } from "@quorate/raft";
import { maxStateBytes, type Schedule, scheduleOf } from "./scheduleMetrics.ts";
import { countOf, parseJson, selectNames, textOf } from "./userData.ts";

export interface Alarm {
  readonly kind: "schedule" | "queue" | "lead" | "shards";
  readonly name: string;
  /** The lease of suspended work. */
  readonly lease?: string;
  readonly problem: "failing" | "overdue" | "deadLetters" | "suspended";
  /** Contains no data of the job except its name, so the `monitor` role may read it. */
  readonly message: string;
  /** Requires read permission for the job. */
  readonly error?: string;
}

interface SuspendedWork extends Pick<Suspension, "name" | "attempts" | "reason"> {
  readonly lease: string;
  readonly shard: string | undefined;
}

interface Alarms {
  readonly alarms: readonly (Alarm & { readonly key: ByteString })[];
  readonly total: number;
  readonly isComplete: boolean;
}

/** One kind of job. The key of a job is the name for which a user needs read permission. */
interface Source {
  readonly root: ByteString;
  firstFrom(store: StoreState, from: ByteString): ByteString | undefined;
  alarms(store: StoreState, key: ByteString, nowMs: number): readonly Alarm[];
}

export const queueRoot: ByteString = recipeKey("queue", "");
const shardLease = new RegExp(`^${recipeKey("shards", "([^#]*)", "shard/(.*)")}$`, "s");
const overdueMs = 60_000;
/** The number of jobs of each kind that a pass checks. */
const maxJobs = 25_000;
/** The cost that one request may add to a pass. Finding a job costs 1, and so does each KiB that is parsed. */
const budget = 5_000;
const findingsPerStep = 100;
/** The pause between two passes grows with the number of jobs, so that an open page costs little. */
const pause = { minMs: 500, perJobMs: 1.5, maxMs: 15_000 };
/** The result of a pass that started longer ago counts as incomplete. */
const maxAgeMs = 60_000;

export function scheduleAlarms(
  store: StoreState,
  { key, name, state, isPaused }: Schedule,
  nowMs: number,
): Alarm[] {
  if (isPaused) return [];
  const alarm = (problem: Alarm["problem"], text: string): Alarm => ({
    kind: "schedule",
    name,
    problem,
    message: `The schedule ${JSON.stringify(name)} ${text}.`,
  });
  const alarms: Alarm[] = [];
  const failures = state.consecutiveFailures;
  if (failures > 0) {
    const text = failures === 1 ? "failed in its last run" : `failed in its last ${failures} runs`;
    alarms.push({ ...alarm("failing", text), error: textOf(state.lastRun?.error) });
  }
  if (state.nextMs === null) return alarms;
  const { grants = [], past = [] } = store.leases.get(key) ?? {};
  // Report a missing runner before the next run is due, because the operator can then still prevent the delay.
  const isAbandoned = grants.length === 0 && nowMs - (past.at(-1)?.toMs ?? 0) > overdueMs;
  if (nowMs - state.nextMs > overdueMs)
    alarms.push(alarm("overdue", grants.length === 0 ? "is overdue and has no runner" : "is overdue"));
  else if (isAbandoned) alarms.push(alarm("overdue", "has no runner"));
  return alarms;
}

function firstKey(store: StoreState, from: ByteString): ByteString | undefined {
  return listPairs(store, { from, to: "" }, { limit: 1, reverse: false, keysOnly: true }).pairs[0]?.key;
}

export function firstQueueKey(store: StoreState, from: ByteString): ByteString | undefined {
  if (!from.startsWith(queueRoot)) return undefined;
  const [queue] = listQueues(store, { prefix: "", from: from.slice(queueRoot.length), limit: 1 }).queues;
  return queue && queueRoot + queue.name;
}

function queueAlarms(store: StoreState, key: ByteString): Alarm[] {
  const { dead, name: stored } = getQueue(store, key.slice(queueRoot.length));
  if (dead === 0) return [];
  const name = textOfByteString(stored);
  const [oldest] = peekMessages(store, { name: stored, state: "dead", from: 0, limit: 1 }).messages;
  const message = `The queue ${JSON.stringify(name)} has ${dead === 1 ? "a dead letter" : `${dead} dead letters`}.`;
  const error = textOf(textOfByteString(oldest?.reason ?? ""));
  return [{ kind: "queue", name, problem: "deadLetters", message, error }];
}

/** Takes the name from the key, because the writer of the value could claim to be any other job. */
export function suspensionOf({ key, value }: StoredKeyValue): SuspendedWork {
  const lease = textOfByteString(
    key.slice(suspendedPrefix.length, suspendedPrefix.length + maxLeaseNameBytes),
  );
  const [, name = lease, shard] = shardLease.exec(lease) ?? [];
  const { attempts, reason }: Suspension = Object(parseJson(value, maxStateBytes));
  return { lease, name, shard, attempts: countOf(attempts), reason: textOf(reason, 1_024) };
}

function suspensionAlarms(store: StoreState, key: ByteString): Alarm[] {
  const pair = store.pairs.get(key);
  if (pair === undefined) return [];
  const { lease, name, shard, reason } = suspensionOf(pair);
  const subject = shard === undefined ? "the leader" : `shard ${JSON.stringify(shard)}`;
  const message = `The work of ${subject} of ${JSON.stringify(name)} is suspended, because it keeps failing.`;
  const kind = shard === undefined ? "lead" : "shards";
  return [{ kind, name, lease, problem: "suspended", message, error: textOf(reason) }];
}

const sources: readonly Source[] = [
  { root: suspendedPrefix, firstFrom: firstKey, alarms: suspensionAlarms },
  { root: queueRoot, firstFrom: firstQueueKey, alarms: queueAlarms },
  {
    root: scheduleKey(""),
    firstFrom: firstKey,
    alarms(store, key, nowMs) {
      const pair = store.pairs.get(key);
      const schedule = pair && scheduleOf(store, pair);
      return schedule === undefined ? [] : scheduleAlarms(store, schedule, nowMs);
    },
  },
];

interface Finding {
  readonly source: Source;
  readonly count: number;
}

/**
 * Checks the jobs in passes. Each request continues the current pass by a fixed amount, so that no request parses
 * every job. A pass only selects jobs. Their alarms are read again for each response.
 */
export class AlarmScan {
  readonly #host: { readonly store: StoreState };
  readonly #clock: Clock;
  #findings = new Map<ByteString, Finding>();
  #pass: Generator<unknown, void> | undefined;
  #nextPassMs = Number.NEGATIVE_INFINITY;
  /** The start of the last pass that checked every job. */
  #checkedMs = Number.NEGATIVE_INFINITY;

  constructor({ host, clock }: { readonly host: { readonly store: StoreState }; readonly clock: Clock }) {
    this.#host = host;
    this.#clock = clock;
  }

  /** Returns about `limit` alarms of the jobs that `isShown` accepts, and the number of all alarms of those jobs. */
  *read(limit: number, isShown: (key: ByteString) => boolean = () => true): Steps<Alarms> {
    yield* this.#advance();
    const alarms: (Alarm & { readonly key: ByteString })[] = [];
    let total = 0;
    let [seen, examined] = [0, 0];
    for (const [key, { source, count }] of this.#findings) {
      seen += 1;
      if (seen % findingsPerStep === 0) yield;
      if (!isShown(key)) continue;
      if (examined === limit) {
        total += count;
        continue;
      }
      examined += 1;
      const current = source.alarms(this.#host.store, key, this.#clock.wallMs());
      total += current.length;
      alarms.push(...current.map((alarm) => ({ ...alarm, key })));
      yield;
    }
    return { alarms, total, isComplete: this.#clock.nowMs() - this.#checkedMs < maxAgeMs };
  }

  *#advance(): Steps {
    if (this.#clock.nowMs() >= this.#nextPassMs) this.#pass ??= this.#check();
    for (let spent = 0; spent < budget && this.#pass !== undefined; yield) {
      const step = this.#pass.next();
      if (step.done) this.#pass = undefined;
      else spent += Number(step.value ?? 1);
    }
  }

  *#check(): Generator<unknown, void> {
    const found = new Map<ByteString, Finding>();
    const startedMs = this.#clock.nowMs();
    let pauseMs = pause.minMs;
    let isComplete = true;
    for (const source of sources) {
      const firstFrom = (from: ByteString) => source.firstFrom(this.#host.store, from);
      const keys = yield* selectNames(this.#host.store, [source.root], maxJobs, firstFrom);
      isComplete &&= keys.length < maxJobs;
      pauseMs += keys.length * pause.perJobMs;
      for (const key of keys) {
        const { store } = this.#host;
        const finding = { source, count: source.alarms(store, key, this.#clock.wallMs()).length };
        if (finding.count > 0) for (const each of [found, this.#findings]) each.set(key, finding);
        yield Math.ceil(Math.min(maxStateBytes, store.pairs.get(key)?.value.length ?? 1) / 1_024) || 1;
      }
    }
    this.#findings = found;
    if (isComplete) this.#checkedMs = startedMs;
    this.#nextPassMs = this.#clock.nowMs() + Math.min(pauseMs, pause.maxMs);
  }
}

export function alarmMetric(alarms: readonly Alarm[]): Metric {
  // Several shards of one set can be suspended, and Prometheus rejects duplicate series.
  const distinct = new Map(alarms.map((alarm) => [`${alarm.kind} ${alarm.problem} ${alarm.name}`, alarm]));
  return {
    name: "job_alarm",
    kind: "gauge",
    help: "1 for each job that is failing, overdue or suspended, or has dead letters",
    samples: [...distinct.values()].map(({ kind, name, problem }) => ({
      labels: { kind, name, problem },
      value: 1,
    })),
  };
}
