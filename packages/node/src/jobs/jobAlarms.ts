/**
 * Finds the jobs that need an operator. The dashboard, `quorate status` and the metrics all use these definitions.
 * The node looks for alarms only while one of them asks.
 */

import { type Clock, propertiesOf, type Steps, shellArguments, showTime } from "@quorate/base";
import { describeWait, gauge, type Metric } from "@quorate/client/internal";
import type { Guard, MachineHost } from "@quorate/kv";
import { countBehindDead, listPairs, peekMessages, type StoreState } from "@quorate/kv/machine";
import {
  attemptsIn,
  attemptsPrefix,
  type ByteString,
  formatMessageId,
  isAhead,
  maxLeaseNameBytes,
  mayRead,
  type ResponseBody,
  recipeKey,
  type ScheduleState,
  scheduleKey,
  slowDeliveryKey,
  slowHandlerMs,
  textOfByteString,
  waitIn,
  waitsPrefix,
} from "@quorate/protocol";
import { maxStateBytes, type Schedule, scheduleOf } from "./scheduleMetrics.ts";
import { parseJson, selectNames, textOf } from "./userData.ts";

export interface Alarm {
  readonly kind: "schedule" | "queue" | "lead" | "shards";
  readonly name: string;
  readonly problem: "failing" | "overdue" | "ahead" | "deadLetters" | "backlog" | "slow" | "waiting";
  /** Contains no data of the job except its name and the id of a run or message, so the `monitor` role may read it. */
  readonly message: string;
  /** Requires read permission for the job. */
  readonly error?: string | undefined;
}

interface Alarms {
  readonly alarms: readonly Alarm[];
  readonly total: number;
  readonly isComplete: boolean;
}

/** One kind of job. The key of a job is the name for which a user needs read permission. */
interface Source {
  readonly root: ByteString;
  firstFrom(host: MachineHost, from: ByteString, nowMs: number): ByteString | undefined;
  alarms(host: MachineHost, key: ByteString, nowMs: number): readonly Alarm[];
}

export const queueRoot: ByteString = recipeKey("queue", "");
const shardLease = new RegExp(`^${recipeKey("shards", "([^#]*)", "shard/(.*)")}$`, "s");
const scheduleOrQueue = new RegExp(`^${recipeKey("(schedule|queue)", "([^#]*)")}#?$`, "s");
const runIdSuffix = /^@(manual-\d{1,16}|[\dT:.-]{23}Z)$/;
const overdueMs = 60_000;
/** The age of a ready message that raises an alarm. Without workers, `overdueMs` applies. */
const backlogMs = 900_000;
/** The number of jobs of each kind that a pass checks. */
const maxJobs = 25_000;
/** The cost that one request may add to a pass. Finding a job costs 1, and so does each KiB that is parsed. */
const budget = 5_000;
/** Bounds the count of the messages behind the dead letters of one queue. */
const maxCountedMessages = 10_000;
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
    const runs = failures === 1 ? "run" : `${failures} runs`;
    const isLatest = state.lastRun?.status !== "completed";
    const text = isLatest ? `failed in its last ${runs}` : "still has a failed run";
    alarms.push({
      ...alarm("failing", text + retryAdvice(name, state)),
      error: textOf(state.lastRun?.error, 500),
    });
  }
  if (isAhead(state, nowMs)) {
    const text =
      `skips all occurrences until ${showTime(state.cursorMs)}, because a runner's clock has shown that time. ` +
      'Correct the clocks, and run "quorate schedule rewind --all"';
    alarms.push(alarm("ahead", text));
  }
  if (state.nextMs === null) return alarms;
  const { grants = [], past = [] } = store.leases.get(key) ?? {};
  // Report a missing runner before the next run is due, because the operator can then still prevent the delay.
  // The cursor of a new schedule is the time of its creation.
  const isAbandoned =
    grants.length === 0 && nowMs - Math.max(past.at(-1)?.toMs ?? 0, state.cursorMs) > overdueMs;
  if (nowMs - state.nextMs > overdueMs) {
    alarms.push(alarm("overdue", grants.length === 0 ? "is overdue and has no runner" : "is overdue"));
  } else if (isAbandoned) {
    alarms.push(alarm("overdue", "has no runner"));
  }
  return alarms;
}

/** Names a run only if a runner could have written its id, because any client with write access can write the state. */
function retryAdvice(name: string, { lastRun, failedRuns }: ScheduleState): string {
  const id = (lastRun?.status === "failed" ? lastRun : failedRuns?.at(-1))?.id ?? "";
  if (!id.startsWith(name) || !runIdSuffix.test(id.slice(name.length))) return "";
  const words = shellArguments(name, id);
  return `. A trigger would start over under a new id, so continue the run instead (quorate schedule retry ${words})`;
}

function firstKey({ store }: MachineHost, from: ByteString): ByteString | undefined {
  return listPairs(store, { from, to: "" }, { limit: 1, reverse: false, keysOnly: true }).pairs[0]?.key;
}

export function firstQueueKey(
  { queues }: MachineHost,
  from: ByteString,
  nowMs: number,
): ByteString | undefined {
  const name = from.startsWith(queueRoot) ? queues.firstName(from.slice(queueRoot.length), nowMs) : undefined;
  return name && queueRoot + name;
}

function queueAlarms({ store, queues }: MachineHost, key: ByteString, nowMs: number): Alarm[] {
  const queue = queues.report(key.slice(queueRoot.length), nowMs);
  const { dead, workers, oldestReadyAgeMs: ageMs } = queue;
  const name = textOfByteString(queue.name);
  const alarms: Alarm[] = [];
  const raise = (problem: Alarm["problem"], text: string, error: ByteString): void => {
    const message = `The queue ${JSON.stringify(name)} has ${text}.`;
    alarms.push({ kind: "queue", name, problem, message, error: textOfByteString(error) });
  };
  const [oldest] = peekMessages(store, { name: queue.name, state: "dead", from: 0, limit: 1 }).messages;
  if (oldest) {
    const command = `quorate queue peek ${shellArguments(name)} dead`;
    raise("deadLetters", `${describeDeadLetters(store, queue.name, dead)} (${command})`, oldest.reason);
  }
  const slowId = slowMessageOf(store, queue.name);
  if (slowId !== undefined) {
    const text = `a handler that has run for ${slowHandlerMs / 60_000} min or more, with the message ${slowId}`;
    raise("slow", text, "");
  }
  const backlog = `a backlog of ${Math.floor(ageMs / 60_000)} min${workers > 0 ? "" : " and no workers"}`;
  if (queues.backlogMs(queue, nowMs) > (workers > 0 ? backlogMs : overdueMs)) {
    raise("backlog", backlog, queue.lastError);
  }
  return alarms;
}

function describeDeadLetters(store: StoreState, name: ByteString, dead: number): string {
  const [letters, them] = dead === 1 ? ["a dead letter", "it"] : [`${dead} dead letters`, "them"];
  const { count, isExact } = countBehindDead(store, name, maxCountedMessages);
  if (count === 0) return letters;
  const waiting = count === 1 ? "1 message waits" : `${count} messages wait`;
  return `${letters}, and ${isExact ? "" : "at least "}${waiting} behind ${them}`;
}

/** Returns the id of the message that a worker has reported as slow, as long as that delivery lasts. */
function slowMessageOf({ pairs, queues }: StoreState, name: ByteString): string | undefined {
  const pair = pairs.get(slowDeliveryKey(name));
  const { id, term } = propertiesOf(pair && parseJson(pair.value, maxStateBytes));
  const message = typeof id === "number" ? queues.byName.get(name)?.messages.inFlight.get(id) : undefined;
  return message !== undefined && message.delivery?.term === term ? formatMessageId(message.id) : undefined;
}

/** Takes the job from the key, because the writer of the value could claim to be any other job. */
function jobOf(
  key: ByteString,
  root: ByteString,
): Pick<Alarm, "kind" | "name"> & { readonly subject: string } {
  const job = textOfByteString(key.slice(root.length).slice(0, maxLeaseNameBytes));
  const [, set, shard] = shardLease.exec(job) ?? [];
  if (set !== undefined) {
    return { kind: "shards", name: set, subject: `shard ${JSON.stringify(shard)} of ${JSON.stringify(set)}` };
  }
  const [, kind, name = job] = scheduleOrQueue.exec(job) ?? [];
  if (kind === "schedule" || kind === "queue") {
    return { kind, name, subject: `the ${kind} ${JSON.stringify(name)}` };
  }
  return { kind: "lead", name, subject: `the leader of ${JSON.stringify(name)}` };
}

function attemptAlarms({ store }: MachineHost, key: ByteString): Alarm[] {
  const pair = store.pairs.get(key);
  const { failures, crashes, reason } = attemptsIn(pair && parseJson(pair.value, maxStateBytes));
  // One crash is an ordinary failover.
  if (failures < 1 && crashes < 2) return [];
  const { subject, ...job } = jobOf(key, attemptsPrefix);
  const message = `The work of ${subject} is failing.`;
  return [{ ...job, problem: "failing", message, error: textOf(reason, 500) }];
}

function waitAlarms({ store }: MachineHost, key: ByteString): Alarm[] {
  const pair = store.pairs.get(key);
  const wait = waitIn(pair && parseJson(pair.value, maxStateBytes));
  if (wait === undefined) return [];
  const { subject, ...job } = jobOf(key, waitsPrefix);
  const work = job.kind === "queue" ? "A message" : "The work";
  return [{ ...job, problem: "waiting", message: `${work} of ${subject} ${describeWait(wait)}` }];
}

const sources: readonly Source[] = [
  { root: waitsPrefix, firstFrom: firstKey, alarms: waitAlarms },
  { root: attemptsPrefix, firstFrom: firstKey, alarms: attemptAlarms },
  { root: queueRoot, firstFrom: firstQueueKey, alarms: queueAlarms },
  {
    root: scheduleKey(""),
    firstFrom: firstKey,
    alarms({ store }, key, nowMs) {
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
  readonly #host: MachineHost;
  readonly #clock: Clock;
  #findings = new Map<ByteString, Finding>();
  #pass: Generator<unknown, void> | undefined;
  #nextPassMs = -Infinity;
  /** The start of the last pass that checked every job. */
  #checkedMs = -Infinity;

  constructor({ host, clock }: { readonly host: MachineHost; readonly clock: Clock }) {
    this.#host = host;
    this.#clock = clock;
  }

  /** Answers the request `listAlarms`. */
  *list(guard: Guard): Steps<ResponseBody> {
    const { alarms, total, isComplete } = yield* this.read(100, guard);
    const texts = alarms.map(({ message, error }) => (error ? `${message} ${error}` : message));
    if (total > texts.length) texts.push(`And ${total - texts.length} more.`);
    return { kind: "alarms", alarms: texts, isComplete };
  }

  /** Returns about `limit` alarms of the jobs that the caller may read, and their total. A monitor gets all alarms. */
  *read(limit: number, guard?: Guard): Steps<Alarms> {
    const isReadable = (key: string) => guard?.lacks([mayRead(key)]) === undefined;
    const isShown = (key: string) => guard?.lacks("monitor") === undefined || isReadable(key);
    yield* this.#advance();
    const alarms: (Alarm & { readonly key: ByteString })[] = [];
    let total = 0;
    let seen = 0;
    let examined = 0;
    for (const [key, { source, count }] of this.#findings) {
      seen += 1;
      if (seen % findingsPerStep === 0) yield;
      if (!isShown(key)) continue;
      if (examined === limit) {
        total += count;
        continue;
      }
      examined += 1;
      const current = source.alarms(this.#host, key, this.#clock.wallMs());
      total += current.length;
      alarms.push(...current.map((alarm) => ({ ...alarm, key })));
      yield;
    }
    // Check again, because a permission may have been revoked between two steps.
    const shown = alarms
      .filter(({ key }) => isShown(key))
      .map(({ key, error, ...alarm }) => ({ ...alarm, error: isReadable(key) ? error : undefined }));
    return { alarms: shown, total, isComplete: this.#clock.nowMs() - this.#checkedMs < maxAgeMs };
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
      const firstFrom = (from: ByteString) => source.firstFrom(this.#host, from, this.#clock.wallMs());
      const keys = yield* selectNames(this.#host.store, [source.root], maxJobs, firstFrom);
      isComplete &&= keys.length < maxJobs;
      pauseMs += keys.length * pause.perJobMs;
      for (const key of keys) {
        const { store } = this.#host;
        const finding = { source, count: source.alarms(this.#host, key, this.#clock.wallMs()).length };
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
  // Several shards of one set can fail, and Prometheus rejects duplicate series.
  const distinct = new Map(alarms.map((alarm) => [`${alarm.kind} ${alarm.problem} ${alarm.name}`, alarm]));
  return gauge(
    "job_alarm",
    "1 for each job that is failing, overdue, ahead, slow or waiting, or has dead letters or an old backlog",
    [...distinct.values()].map(({ kind, name, problem }) => ({
      labels: { kind, name, problem },
      value: 1,
    })),
  );
}
