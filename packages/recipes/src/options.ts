/** The options of the recipes' calls. */

import {
  boolean,
  callback,
  integer,
  number,
  type OptionSet,
  oneOf,
  optionSet,
  required,
  type Schema,
  satisfying,
  text,
  unchecked,
} from "@quorate/base/options";
import type { LeaseOptions, RequestOptions } from "@quorate/client-base";
import {
  atMs,
  type CheckOptions,
  candidacy,
  declareOptions,
  fenced,
  healthOptions,
  holder,
  leasing,
  limit,
  limited,
  listing,
  type OptionsByCall,
  observe,
  request,
  signal,
  timed,
  write,
} from "@quorate/client-base/internal";
import {
  maxKeyTtlMs,
  maxLeaseCapacity,
  maxRequestTimeoutMs,
  maxSessionTtlMs,
  maxTransactionOps,
} from "@quorate/protocol";
import type { BarrierSetOptions, DoubleBarrierOptions } from "./api/barrier.ts";
import type { GroupJoinOptions, GroupWatchOptions } from "./api/group.ts";
import type {
  DelayOptions,
  NackOptions,
  ProcessOptions,
  QueueOptions,
  ReceiveOptions,
  RedriveOptions,
  SendOptions,
} from "./api/queue.ts";
import type {
  ElectionOptions,
  LeadOptions,
  OnceOptions,
  SemaphoreOptions,
  StopOptions,
  WorkOptions,
} from "./api/recipes.ts";
import type { RetryOptions, ScheduleListOptions, ScheduleOptions, TriggerOptions } from "./api/schedule.ts";
import type { ShardRunOptions, ShardsOptions } from "./api/shards.ts";

export const maxShardsPerWorker = 2_000;
const maxHistoryLimit = 10_000;

function orInfinity(kind: "a number" | "an integer", min: number, max: number): Schema<number> {
  const isKind = kind === "a number" ? Number.isFinite : Number.isInteger;
  return satisfying(
    `${kind} from ${min} to ${max}, or Infinity`,
    (value) => value === Infinity || (isKind(value) && Number(value) >= min && Number(value) <= max),
  );
}

const electionMs = number(1, Number.MAX_SAFE_INTEGER);
const limitMs = (min: number): Schema<number> => orInfinity("a number", min, maxRequestTimeoutMs);
const retentionMs = orInfinity("an integer", 1, maxKeyTtlMs);
const delayMs = integer(0, maxKeyTtlMs);
export const visibilityTimeoutMs: Schema<number> = integer(100, maxKeyTtlMs);
/** A job acquires its lease in the background, which needs four renewals per TTL, at most one per millisecond. */
const jobTtlMs = orInfinity("an integer", 4, maxSessionTtlMs);

const work = { exitOnLossMs: number(0) };
const supervised = {
  ...work,
  ...signal,
  runTimeoutMs: limitMs(1),
  healthCheck: healthOptions,
  maxAttempts: satisfying<number>(
    "a positive integer, or Infinity",
    (count) => count === Infinity || (Number.isInteger(count) && Number(count) > 0),
  ),
  retryDelayMs: integer(1, 86_400_000),
  onError: callback,
};

const none = optionSet<object>({});
const wait = optionSet<RequestOptions>({ ...signal, timeoutMs: number(1, maxRequestTimeoutMs) });
const lease = optionSet<LeaseOptions>(leasing);
const run = optionSet<LeaseOptions & WorkOptions>({ ...leasing, ...work });
const receive = optionSet<ReceiveOptions>({
  ...signal,
  timeoutMs: satisfying(
    `a positive number up to ${maxKeyTtlMs}`,
    (ms) => typeof ms === "number" && ms > 0 && ms <= maxKeyTtlMs,
  ),
  visibilityTimeoutMs,
});
export const stopOptions: OptionSet<StopOptions> = optionSet<StopOptions>({
  ...signal,
  timeoutMs: limitMs(0),
});

/** `cluster.lock` has no options. Pass the options of a lock to `acquire`, `tryAcquire` or `run`. */
export const recipeOptions: OptionsByCall = {
  "cluster.election": optionSet<ElectionOptions>({
    ...candidacy,
    ttlMs: electionMs,
    renewDeadlineMs: electionMs,
    renewIntervalMs: electionMs,
  }),
  "election.lead": optionSet<LeadOptions>({ ...supervised, rejoin: boolean }),
  "election.campaign": request,
  "election.candidates": listing,
  "election.leader": request,
  "election.watch": observe,
  "election.proclaim": request,
  "election.resign": request,
  "cluster.lock": none,
  "lock.acquire": lease,
  "lock.tryAcquire": lease,
  "lock.run": run,
  "cluster.readWriteLock": none,
  "cluster.semaphore": optionSet<SemaphoreOptions>({ capacity: required(integer(1, maxLeaseCapacity)) }),
  "semaphore.acquire": lease,
  "semaphore.tryAcquire": lease,
  "semaphore.run": run,
  "cluster.shards": optionSet<ShardsOptions>({
    keys: unchecked,
    ttlMs: jobTtlMs,
    holder,
    concurrency: integer(1, maxShardsPerWorker),
  }),
  "shards.run": optionSet<ShardRunOptions>({
    ...supervised,
    handoverTimeoutMs: integer(1, maxRequestTimeoutMs),
  }),
  "shards.close": stopOptions,
  "shards.setKeys": write,
  "shards.addKeys": write,
  "shards.removeKeys": write,
  "shards.status": request,
  "shards.remove": write,
  "cluster.once": optionSet<Partial<OnceOptions>>({ ...timed, retentionMs }),
  "cluster.schedule": optionSet<ScheduleOptions>({
    ...supervised,
    ttlMs: jobTtlMs,
    holder,
    timeZone: unchecked,
    missed: oneOf(["latest", "all", "skip"]),
    maxDelayMs: number(100),
    overlap: oneOf(["wait", "skip", "cancel", "allow"]),
    historyLimit: integer(1, maxHistoryLimit),
  }),
  "cluster.listSchedules": optionSet<ScheduleListOptions>({ ...limited, prefix: text }),
  "schedule.info": request,
  "schedule.history": listing,
  "schedule.trigger": optionSet<TriggerOptions>({
    ...fenced,
    wait: boolean,
    force: boolean,
    scheduledMs: atMs,
  }),
  "schedule.retry": optionSet<RetryOptions>({ ...fenced, wait: boolean, force: boolean }),
  "schedule.pause": write,
  "schedule.resume": write,
  "schedule.rewind": write,
  "schedule.cancel": write,
  "schedule.close": stopOptions,
  "schedule.remove": write,
  "run.checkpoint": request,
  "run.lastCheckpoint": request,
  "group.join": optionSet<GroupJoinOptions>({
    ...wait.entries,
    id: unchecked,
    data: unchecked,
    healthCheck: healthOptions,
    holder,
    onError: callback,
  }),
  "group.members": request,
  "group.watch": optionSet<GroupWatchOptions>({ ...signal, onError: callback }),
  "registration.update": wait,
  "registration.leave": wait,
  "barrier.set": optionSet<BarrierSetOptions>({ ...fenced, attached: boolean }),
  "barrier.remove": write,
  "barrier.isSet": request,
  "barrier.wait": wait,
  "cluster.doubleBarrier": optionSet<DoubleBarrierOptions>({
    parties: required(integer(1, maxTransactionOps)),
  }),
  "doubleBarrier.enter": wait,
  "participant.leave": wait,
  "cluster.queue": optionSet<QueueOptions>({
    visibilityTimeoutMs,
    maxAttempts: limit,
    maxMessages: integer(1),
    holder: text,
    deduplicationWindowMs: integer(1, maxKeyTtlMs),
    deadLetterRetentionMs: retentionMs,
  }),
  "queue.send": optionSet<SendOptions>({
    ...fenced,
    delayMs,
    atMs,
    deduplicationId: text,
    replace: boolean,
    orderingKey: text,
  }),
  "queue.process": optionSet<ProcessOptions>({
    ...signal,
    concurrency: integer(1, 10_000),
    runTimeoutMs: limitMs(1),
    healthCheck: healthOptions,
    retryDelayMs: integer(0, 86_400_000),
    onError: callback,
  }),
  "queue.close": stopOptions,
  "worker.close": stopOptions,
  "queue.receive": receive,
  "queue.tryReceive": receive,
  "queue.receiveMany": receive,
  "queue.get": request,
  "queue.cancel": write,
  "queue.pause": write,
  "queue.resume": write,
  "queue.stats": request,
  "queue.peek": listing,
  "queue.redrive": optionSet<RedriveOptions>({ ...fenced, id: text }),
  "queue.purge": write,
  "message.extend": request,
  "message.ack": request,
  "message.nack": optionSet<NackOptions>({ ...timed, delayMs, reason: text }),
  "message.fail": request,
  "message.release": optionSet<DelayOptions>({ ...timed, delayMs }),
};

export const checkOptions: CheckOptions = declareOptions(recipeOptions);
