/**
 * Checks the options of a call against its schema, and has the options that many calls share. A call itself checks an
 * option that is `unchecked`, and the range of an option that is `anyNumber`. It rejects such a value with
 * `INVALID_ARGUMENT`.
 *
 * The compiler checks each schema against its options type. A test compares the names with the reference documentation.
 */

import { invariant, isRecord, rejectUndefinedConditions } from "@quorate/base";
import {
  type AnyOptionSet,
  type AnySchema,
  abortSignal,
  boolean,
  converted,
  type Entries,
  integer,
  number,
  type OptionSet,
  optionSet,
  parseOptions,
  type Schema,
  satisfying,
  unchecked,
} from "@quorate/base/options";
import {
  isSessionTtl,
  maxHolderBytes,
  maxLeaseDataBytes,
  maxLockDelayMs,
  maxPriority,
  maxSessionTtlMs,
  utf8ByteString,
} from "@quorate/protocol";
import type { LeaseOptions } from "./api/lease.ts";
import type { FencedOptions, LimitOptions, RequestOptions, Value } from "./api/types.ts";
import { copyValue } from "./encoding/values.ts";
import { healthOptions } from "./healthCheck.ts";

export const anyNumber: Schema<number> = satisfying("a number", (value) => typeof value === "number");
const data = converted<Value>(unchecked, (value) => copyValue(value, "data", maxLeaseDataBytes) as Value);
/** In 1973. A lower number is a duration, or a time in seconds. */
const minTimeMs = 1e11;
export const atMs: Schema<number> = converted<number>(
  satisfying(
    "a time in milliseconds since 1970, such as date.getTime()",
    (ms) => typeof ms === "number" && ms >= minTimeMs && ms <= Number.MAX_SAFE_INTEGER,
  ),
  Math.floor,
);

/** The call checks the name and the term. */
function isFence(value: unknown): boolean {
  return isRecord(value) && (value.clusterId === undefined || typeof value.clusterId === "string");
}

export const fence: AnySchema<never> = satisfying("a lease, or an object with its name and term", isFence);
const fenceOrNone: AnySchema<never> = satisfying(
  "a lease, an object with its name and term, or false",
  (value) => value === false || isFence(value),
);

export const limit: Schema<number> = satisfying(
  "a positive integer or Infinity",
  (value) => value === Infinity || (Number.isSafeInteger(value) && (value as number) >= 1),
);

export const holder: Schema<string> = satisfying(
  `text of at most ${maxHolderBytes} bytes`,
  (value) => typeof value === "string" && (utf8ByteString(value)?.length ?? Infinity) <= maxHolderBytes,
);

export const signal: Entries<Pick<RequestOptions, "signal">> = { signal: abortSignal };
export const timed: Entries<RequestOptions> = { ...signal, timeoutMs: anyNumber };
export const fenced: Entries<FencedOptions> = { ...timed, fence: fenceOrNone };
export const limited: Entries<LimitOptions> = { ...timed, limit };
export const candidacy: Entries<
  Pick<LeaseOptions, "holder" | "data" | "healthCheck" | "priority" | "preempt">
> = {
  holder,
  data,
  healthCheck: healthOptions,
  priority: integer(-maxPriority, maxPriority),
  preempt: boolean,
};
export const leasing: Entries<LeaseOptions> = {
  ...timed,
  ...candidacy,
  ttlMs: satisfying<number>(`an integer from 1 to ${maxSessionTtlMs}, or Infinity`, (ms) =>
    isSessionTtl(ms as number),
  ),
  requestHandover: boolean,
  lockDelayMs: integer(0, maxLockDelayMs),
  progressMs: number(1, maxSessionTtlMs),
  renewIntervalMs: anyNumber,
  renewDeadlineMs: number(1),
};

export const request: OptionSet<RequestOptions> = optionSet(timed);
export const write: OptionSet<FencedOptions> = optionSet(fenced);
export const observe: OptionSet<Pick<RequestOptions, "signal">> = optionSet(signal);
export const listing: OptionSet<LimitOptions> = optionSet(limited);

export type OptionsByCall = Readonly<Record<string, AnyOptionSet>>;

/**
 * The options that restrict a write, and what to pass instead of `undefined`. They are checked in every call, so that
 * a call which lacks the option does not seem to honour it.
 */
const conditionRemedies = {
  ifRevision: "the entry's modRevision, or use ifAbsent: true to put a key that does not exist",
  ifAbsent: "true or false",
  ifIndex: "the index that members.list() returns",
  ifTerm: "the term of a grant",
  fence: "a lease that is held",
  deduplicationId: "a string that identifies the message",
  orderingKey: "a string that the related messages share",
  scheduledMs: "the time of an occurrence",
  // This is no condition, but a missing amount would add 1.
  by: "the integer to add",
};

/** Outside queues, `id` is not a condition. */
const queueRemedies = { ...conditionRemedies, id: "the id of one dead letter" };

/** `{ ifRevision: entry?.modRevision, ifAbsent: !entry }` always has a condition. */
const { ifRevision: _, ...ifAbsentRemedies } = conditionRemedies;

function remediesFor(call: string, names: object, given: unknown): Readonly<Record<string, string>> {
  if (call.startsWith("queue.")) return queueRemedies;
  const isIfAbsent = isRecord(given) && given.ifAbsent === true && "ifRevision" in names;
  return isIfAbsent ? ifAbsentRemedies : conditionRemedies;
}

/**
 * Returns a frozen copy of a call's options. Throws `INVALID_ARGUMENT` if an option is unknown or invalid. Without this
 * check, JavaScript would treat `force: "false"` as true.
 */
export type CheckOptions = <Options>(call: string, given: Options) => Options;

/** The client and the recipes share one table, because the hint for a call of a recipe can name `connect()`. */
const declared: Record<string, AnyOptionSet> = {};

export function declareOptions(table: OptionsByCall): CheckOptions {
  Object.assign(declared, table);
  return (call, given) => checkOptionsIn(declared, call, given);
}

/** Like `CheckOptions`, but looks up the schema in `table`. */
export function checkOptionsIn<Options>(table: OptionsByCall, call: string, given: Options): Options {
  const set = table[call];
  invariant(set !== undefined, "every call with options is listed in the options table", { call });
  const hint = (name: string): string | undefined => hintFor(table, call, name);
  const remedies = remediesFor(call, set.entries, given);
  rejectUndefinedConditions(given, { call: `${call}()`, names: set.entries, hintFor: hint }, remedies);
  return parseOptions<Options>(set, given, `${call}()`, hint);
}

/**
 * Returns a hint for an unknown option. The hint names a related call that accepts the option, or else a qualified form
 * of the option that this call accepts (`sessionTtlMs` for `ttlMs`), or else `connect()`. It never names a call of
 * another recipe, because an option of the same name there does not help the caller.
 */
function hintFor(table: OptionsByCall, call: string, name: string): string | undefined {
  if (call === "queue.purge" && name === "id") return "use queue.cancel() to delete one message";
  if (call === "queue.send" && (name === "attempts" || name === "maxAttempts")) {
    return "pass maxAttempts to cluster.queue()";
  }
  if (call === "queue.process" && name === "timeoutMs") return "use runTimeoutMs to limit an attempt";
  if (call === "queue.redrive" && name === "deduplicationId") return "pass the id that queue.get() returns";
  if (call === "cluster.once" && name === "ttlMs") {
    return "use retentionMs to limit how long the result is kept";
  }
  const targets = Object.keys(table).filter((other) => Object.hasOwn(table[other]?.entries ?? {}, name));
  const related = targets.find((other) => subjectOf(other) === subjectOf(call));
  const suffix = name.charAt(0).toUpperCase() + name.slice(1);
  const qualified = Object.keys(table[call]?.entries ?? {}).find((own) => own.endsWith(suffix));
  if (targets.length === 0) return undefined;
  if (related !== undefined) return `pass it to ${related}()`;
  if (qualified !== undefined) return `use ${qualified} instead`;
  return targets.includes("connect") ? "pass it to connect()" : undefined;
}

/** Returns `election` for both `cluster.election` and `election.lead`. */
function subjectOf(call: string): string {
  return call.replace(/^cluster\./, "").split(".")[0] as string;
}
