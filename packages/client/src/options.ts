/**
 * Validates the names and primitive types of the options of every client call. The calls themselves check the ranges of
 * the values.
 *
 * The compiler checks each list of names against its options type. A test compares the lists with the reference
 * documentation.
 */

import { invariant, type OptionNames, QuorateError, rejectUnknownOptions } from "@quorate/base";
import { defaultSessionTtlMs, isFiniteTtl, maxRequestTimeoutMs, maxSessionTtlMs } from "@quorate/protocol";
import type { AddUserOptions, Permissions } from "./api/access.ts";
import type { BarrierSetOptions, DoubleBarrierOptions } from "./api/barrier.ts";
import type { CacheOptions } from "./api/cache.ts";
import type {
  ClientOptions,
  ConnectOptions,
  MemberChangeOptions,
  SessionCloseOptions,
  SessionListOptions,
  TransferOptions,
} from "./api/cluster.ts";
import type { CounterWriteOptions } from "./api/counter.ts";
import type { GroupJoinOptions } from "./api/group.ts";
import type {
  IncrementOptions,
  ListOptions,
  PagesOptions,
  PutOptions,
  ReadOptions,
  SequentialPutOptions,
  UpdateOptions,
  WriteOptions,
} from "./api/kv.ts";
import type {
  AcquireOptions,
  BreakOptions,
  CandidateOptions,
  LeaseHistoryOptions,
  LeaseListOptions,
  LeaseOptions,
} from "./api/lease.ts";
import type { DelayOptions, PeekOptions, QueueOptions, ReceiveOptions, SendOptions } from "./api/queue.ts";
import type { ElectionOptions, LeadOptions, OnceOptions, WorkOptions } from "./api/recipes.ts";
import type { HistoryOptions, ScheduleOptions } from "./api/schedule.ts";
import type { ShardRunOptions, ShardsOptions } from "./api/shards.ts";
import type { RequestOptions, Value } from "./api/types.ts";
import type { WatchOptions } from "./api/watch.ts";
import { copyValue } from "./encoding.ts";

const request: OptionNames<RequestOptions> = { signal: true, timeoutMs: true };
const signal: OptionNames<Pick<RequestOptions, "signal">> = { signal: true };
const read: OptionNames<ReadOptions> = { ...request, consistency: true, revision: true };
const write: OptionNames<WriteOptions> = { ...request, ifRevision: true, ifAbsent: true, fence: true };
const put: OptionNames<PutOptions> = { ...write, attached: true, ttlMs: true };
const sequential: OptionNames<SequentialPutOptions> = {
  ...request,
  fence: true,
  attached: true,
  ttlMs: true,
};
const increment: OptionNames<IncrementOptions> = { ...request, fence: true, by: true, ttlMs: true };
export const filterNames = {
  minModRevision: true,
  maxModRevision: true,
  minCreateRevision: true,
  maxCreateRevision: true,
} as const;
const list: OptionNames<ListOptions> = {
  ...filterNames,
  sortBy: true,
  ...read,
  limit: true,
  cursor: true,
  order: true,
  keysOnly: true,
  count: true,
};
const pages: OptionNames<PagesOptions> = {
  ...read,
  ...filterNames,
  limit: true,
  order: true,
  keysOnly: true,
};
const update: OptionNames<UpdateOptions> = { ...request, fence: true, attached: true, ttlMs: true };
const cache: OptionNames<CacheOptions> = { ...request, maxBytes: true };
const watch: OptionNames<WatchOptions> = {
  from: true,
  prevKv: true,
  filter: true,
  progress: true,
  signal: true,
};
const member: OptionNames<MemberChangeOptions> = { ...request, ifIndex: true };
const lease: OptionNames<LeaseOptions> = {
  ...request,
  ttlMs: true,
  holder: true,
  data: true,
  priority: true,
  preference: true,
  requestHandover: true,
  preempt: true,
  version: true,
  zone: true,
  lockDelayMs: true,
  healthCheck: true,
  progressMs: true,
  renewIntervalMs: true,
  renewDeadlineMs: true,
};
const acquire: OptionNames<AcquireOptions> = { ...lease, capacity: true };
const history: OptionNames<LeaseHistoryOptions> = { ...request, atMs: true };
const work: OptionNames<WorkOptions> = { exitOnLossMs: true, exit: true };
const lead: OptionNames<LeadOptions> = {
  ...work,
  signal: true,
  rejoin: true,
  onLost: true,
  onNewLeader: true,
};
const schedule: OptionNames<ScheduleOptions> = {
  ...work,
  ...signal,
  ttlMs: true,
  holder: true,
  timeZone: true,
  missed: true,
  maxDelayMs: true,
  overlap: true,
  retries: true,
  retryDelayMs: true,
  historyLimit: true,
  onError: true,
};
const runHistory: OptionNames<HistoryOptions> = { ...request, limit: true };
const groupJoin: OptionNames<GroupJoinOptions> = { ...request, id: true, metadata: true, healthCheck: true };
const barrierSet: OptionNames<BarrierSetOptions> = { ...request, attached: true };
const doubleBarrier: OptionNames<DoubleBarrierOptions> = { parties: true };
const shards: OptionNames<ShardsOptions> = { keys: true, holder: true, maxPerWorker: true };
const shardRun: OptionNames<ShardRunOptions> = {
  ...work,
  signal: true,
  handoverTimeoutMs: true,
  onError: true,
};
const election: OptionNames<ElectionOptions> = {
  ttlMs: true,
  renewDeadlineMs: true,
  renewIntervalMs: true,
  holder: true,
  data: true,
  healthCheck: true,
  strategy: true,
  priority: true,
  version: true,
  zone: true,
  preferredZones: true,
  preempt: true,
};
const connect: OptionNames<ConnectOptions> = {
  endpoints: true,
  requestTimeoutMs: true,
  sessionTtlMs: true,
  session: true,
  followUnrelatedCluster: true,
  secret: true,
  secretFile: true,
  token: true,
  tokenFile: true,
  tls: true,
  logger: true,
  network: true,
  clock: true,
  random: true,
};
const queue: OptionNames<QueueOptions> = {
  visibilityTimeoutMs: true,
  maxAttempts: true,
  deduplicationWindowMs: true,
  deadLetterRetentionMs: true,
};
const delay: OptionNames<DelayOptions> = { ...request, delayMs: true };
const send: OptionNames<SendOptions> = { ...delay, deduplicationId: true };
const receive: OptionNames<ReceiveOptions> = { ...request, visibilityTimeoutMs: true };
const peek: OptionNames<PeekOptions> = { ...request, limit: true };
const counterWrite: OptionNames<CounterWriteOptions> = { ...request, fence: true };
const breaking: OptionNames<BreakOptions> = { ...request, afterMs: true, force: true };
const leaseList: OptionNames<LeaseListOptions> = { ...request, prefix: true, limit: true };
const candidates: OptionNames<CandidateOptions> = { ...request, limit: true };
const addUser: OptionNames<AddUserOptions> = { ...request, roles: true, withToken: true };
const permissions: OptionNames<Permissions & RequestOptions> = { ...request, read: true, write: true };
const sessionList: OptionNames<SessionListOptions> = { ...request, after: true, limit: true };
const sessionClose: OptionNames<SessionCloseOptions> = { ...request, force: true };
const once: OptionNames<OnceOptions> = { ...request, ttlMs: true, retentionMs: true };
const transfer: OptionNames<TransferOptions> = { ...request, target: true };

export type OptionsByCall = Readonly<Record<string, Readonly<Record<string, true>>>>;

/**
 * The options of each call. `cluster.lock` has no options. Pass the options of a lock to `acquire`, `tryAcquire` or
 * `run`.
 */
export const clientOptions: OptionsByCall = {
  connect,
  "kv.get": read,
  "kv.put": put,
  "kv.putSequential": sequential,
  "kv.increment": increment,
  "kv.delete": write,
  "kv.list": list,
  "kv.pages": pages,
  "kv.update": update,
  "kv.cache": cache,
  "cache.waitFor": request,
  "kv.count": read,
  "kv.deleteRange": request,
  "kv.watch": watch,
  "kv.limit": request,
  "kv.compact": request,
  "kv.raiseRevision": request,
  "txn.commit": request,
  "watch.started": { timeoutMs: true },
  "cluster.election": election,
  "election.lead": lead,
  "election.campaign": request,
  "election.candidates": candidates,
  "election.leader": request,
  "election.watch": signal,
  "election.proclaim": request,
  "election.resign": request,
  "cluster.lock": {},
  "lock.acquire": lease,
  "lock.tryAcquire": lease,
  "lock.run": { ...lease, ...work },
  "cluster.readWriteLock": {},
  "cluster.semaphore": { capacity: true },
  "semaphore.acquire": lease,
  "semaphore.tryAcquire": lease,
  "semaphore.run": { ...lease, ...work },
  "cluster.shards": shards,
  "shards.run": shardRun,
  "shards.setKeys": request,
  "shards.status": request,
  "shards.remove": request,
  "cluster.using": request,
  "cluster.once": once,
  "cluster.lease.acquire": acquire,
  "cluster.lease.tryAcquire": acquire,
  "cluster.lease.get": request,
  "cluster.lease.list": leaseList,
  "cluster.lease.candidates": candidates,
  "cluster.lease.verify": request,
  "cluster.lease.history": history,
  "cluster.lease.watch": signal,
  "cluster.lease.break": breaking,
  "cluster.lease.skipGracePeriod": request,
  "cluster.lease.requestHandover": request,
  "lease.proclaim": request,
  "lease.checkpoint": request,
  "lease.lastCheckpoint": request,
  "lease.renew": request,
  "lease.ensure": request,
  "lease.downgrade": request,
  "lease.release": request,
  "machine.propose": request,
  "machine.query": { ...request, consistency: true },
  "cluster.schedule": schedule,
  "schedule.info": request,
  "schedule.history": runHistory,
  "schedule.trigger": request,
  "schedule.remove": request,
  "run.checkpoint": request,
  "run.lastCheckpoint": request,
  "group.join": groupJoin,
  "group.members": request,
  "group.watch": signal,
  "registration.update": request,
  "registration.leave": request,
  "barrier.set": barrierSet,
  "barrier.remove": request,
  "barrier.isSet": request,
  "barrier.wait": request,
  "cluster.doubleBarrier": doubleBarrier,
  "doubleBarrier.enter": request,
  "participant.leave": request,
  "cluster.queue": queue,
  "queue.send": send,
  "queue.receive": receive,
  "queue.tryReceive": receive,
  "queue.stats": request,
  "queue.peek": peek,
  "queue.redrive": request,
  "queue.purge": request,
  "message.extend": request,
  "message.ack": request,
  "message.nack": delay,
  "counter.get": request,
  "counter.add": counterWrite,
  "counter.increment": counterWrite,
  "counter.decrement": counterWrite,
  "counter.set": counterWrite,
  "counter.compareAndSet": counterWrite,
  "counter.watch": signal,
  "members.list": request,
  "members.promote": member,
  "members.demote": member,
  "members.remove": member,
  "members.move": member,
  "members.setTargetVoters": member,
  "members.change": member,
  "sessions.list": sessionList,
  "sessions.close": sessionClose,
  "users.list": request,
  "users.add": addUser,
  "users.remove": request,
  "users.grant": request,
  "users.revoke": request,
  "users.rotate": request,
  "users.revokeToken": request,
  "roles.list": request,
  "roles.add": permissions,
  "roles.remove": request,
  "roles.grant": permissions,
  "roles.revoke": request,
  "cluster.status": request,
  "cluster.health": request,
  "cluster.snapshot": request,
  "cluster.transferLeadership": transfer,
};

/**
 * The expected types of options. Without a check, JavaScript would treat `force: "false"` as true. Durations are not
 * listed, because they are recognized by the suffix `Ms`.
 */
const optionTypes: ReadonlyMap<string, string> = new Map(
  Object.entries({
    boolean:
      "attached count force ifAbsent insecure keepSession keepValue learner leave memory preempt prevKv progress rejoin requestHandover session withToken",
    string: "deduplicationId holder target version zone",
    function: "exit onError onLost onNewLeader",
  }).flatMap(([type, names]) => names.split(" ").map((name) => [name, type] as const)),
);

/** Returns a copy of a call's options. Throws `INVALID_OPTIONS` if an option is unknown or has the wrong type. */
export function checkOptions<Options>(call: string, given: Options): Options {
  return checkOptionsIn(clientOptions, call, given);
}

/** Like `checkOptions`, but looks up the valid option names in `table`. */
export function checkOptionsIn<Options>(table: OptionsByCall, call: string, given: Options): Options {
  const names = table[call];
  invariant(names !== undefined, "every call with options is listed in the options table", { call });
  rejectUnknownOptions(given, { call: `${call}()`, names, hintFor: (name) => hintFor(table, call, name) });
  if (given === undefined) return given;
  const copy: Record<string, unknown> = {};
  for (const name of Object.keys(names)) {
    const value = (given as Record<string, unknown>)[name];
    if (value === undefined) continue;
    requireOptionType(`${call}()`, name, value);
    copy[name] = name === "data" ? copyValue(value as Value, name) : value;
  }
  return copy as Options;
}

/** Throws `INVALID_OPTIONS` if the option is set and has the wrong type. */
export function requireOptionType(call: string, name: string, value: unknown): void {
  // Avoid `instanceof`, which would reject a signal from another realm, as in Jest.
  if (name === "signal" && value !== undefined && typeof Object(value).addEventListener !== "function")
    throw invalid(`The option signal of ${call} must be an AbortSignal`);
  const isDuration = name.endsWith("Ms") && name !== "electionTimeoutMs";
  const expected = isDuration ? "number" : optionTypes.get(name);
  if (value === undefined || expected === undefined || typeof value === expected) return;
  const actual = value === null ? "null" : typeof value;
  throw new QuorateError(
    "INVALID_OPTIONS",
    `The option ${name} of ${call} must be a ${expected}, but has type ${actual}.`,
  );
}

/** Throws `INVALID_OPTIONS` unless the option is an integer in the range. */
export function requireIntegerOption(name: string, value: number, min: number, max: number): void {
  if (Number.isInteger(value) && value >= min && value <= max) return;
  throw invalid(`${name} is ${String(value)}; it must be an integer from ${min} to ${max}`);
}

/**
 * Returns a hint for an unknown option. The hint names a related call that accepts the option, or else a qualified form
 * of the option that this call accepts (`sessionTtlMs` for `ttlMs`), or else any call that accepts the option.
 */
function hintFor(table: OptionsByCall, call: string, name: string): string | undefined {
  const targets = Object.keys(table).filter((other) => Object.hasOwn(table[other] ?? {}, name));
  const related = targets.find((other) => subjectOf(other) === subjectOf(call));
  const suffix = name.charAt(0).toUpperCase() + name.slice(1);
  const qualified = Object.keys(table[call] ?? {}).find((own) => own.endsWith(suffix));
  if (targets.length === 0) return undefined;
  if (related === undefined && qualified !== undefined) return `use ${qualified} instead`;
  return `pass it to ${related ?? targets[0]}()`;
}

/** Returns `election` for both `cluster.election` and `election.lead`. */
function subjectOf(call: string): string {
  return call.replace(/^cluster\./, "").split(".")[0] as string;
}

export interface ResolvedClientOptions {
  readonly endpoints: readonly string[];
  readonly requestTimeoutMs: number;
  readonly sessionTtlMs: number;
  readonly session: boolean;
  readonly followUnrelatedCluster?: boolean;
}

const maxEndpoints = 64;

export function resolveClientOptions(options: ClientOptions): ResolvedClientOptions {
  const { endpoints, requestTimeoutMs = 5_000, sessionTtlMs = defaultSessionTtlMs, session = true } = options;
  if (!Array.isArray(endpoints) || endpoints.length < 1 || endpoints.length > maxEndpoints) {
    throw invalid(`endpoints must list 1 to ${maxEndpoints} node addresses, such as ws://127.0.0.1:7101`);
  }
  for (const endpoint of endpoints) {
    if (!/^wss?:\/\/[^\s/?#]+\/?$/.test(endpoint)) {
      throw invalid(
        `Invalid endpoint ${JSON.stringify(endpoint)}: expected an address such as ws://10.0.0.1:7101`,
      );
    }
  }
  if (!(requestTimeoutMs >= 1 && requestTimeoutMs <= maxRequestTimeoutMs)) {
    throw invalid(`requestTimeoutMs is ${requestTimeoutMs}; it must be from 1 to ${maxRequestTimeoutMs} ms`);
  }
  if (!isFiniteTtl(sessionTtlMs)) {
    throw invalid(`sessionTtlMs is ${sessionTtlMs}; it must be an integer from 1 to ${maxSessionTtlMs} ms`);
  }
  const { followUnrelatedCluster = false } = options;
  if (typeof followUnrelatedCluster !== "boolean")
    throw invalid("followUnrelatedCluster must be true or false");
  const trimmed = [...new Set(endpoints.map((endpoint) => endpoint.replace(/\/$/, "")))];
  return Object.freeze({
    endpoints: Object.freeze(trimmed),
    requestTimeoutMs,
    sessionTtlMs,
    session,
    followUnrelatedCluster,
  });
}

function invalid(message: string): QuorateError {
  return new QuorateError("INVALID_OPTIONS", `${message}.`);
}
