/**
 * The dashboard's lists. Each request reads one page, one row at a time, so its cost does not depend on the size of the
 * store. The rows come from this node's copy of the store, so the lists also work without a quorum. The store may
 * change after one row is read and before the next.
 */

import { createHash } from "node:crypto";
import { StringDecoder } from "node:string_decoder";
import { isRecord, type Steps } from "@quorate/base";
import type { MachineHost } from "@quorate/kv";
import {
  type Acquisition,
  getLease,
  listPairs,
  listSessions,
  peekMessages,
  type StoreState,
} from "@quorate/kv/machine";
import {
  assignmentHead,
  type ByteString,
  decodeUtf8,
  formatMessageId,
  isUtf8,
  type KeyRange,
  keyAfter,
  messageStates,
  prefixRange,
  recipeKey,
  recipeRoot,
  recipeSeparator,
  type StoredKeyValue,
  scheduleKey,
  textOfByteString,
  utf8ByteString,
} from "@quorate/protocol";
import { firstQueueKey, queueRoot, scheduleAlarms } from "../jobs/jobAlarms.ts";
import { scheduleOf } from "../jobs/scheduleMetrics.ts";
import { countOf, parseJson, textOf } from "../jobs/userData.ts";
import type {
  FolderRow,
  Grant,
  GroupRow,
  KeyRow,
  LeaseRow,
  MessageRow,
  QueueRow,
  RunRow,
  ScheduleRow,
  SessionRow,
  ShardsRow,
} from "./browser/model.ts";

export interface View<Row> {
  /**
   * The common prefix of the view's keys or lease names. The requested prefix is appended to `root`, and the caller
   * needs read permission for the combined prefix. `root` is undefined if the rows have no names.
   */
  readonly root: ByteString | undefined;
  readonly pageSize: number;
  /** If true, the view starts at the end of the range. */
  readonly isDescending?: boolean;
  /** Returns the first item in the range. If the item's stored data is invalid, its `row()` returns undefined. */
  first(store: StoreState, range: KeyRange, request: ViewRequest): Item<Row> | undefined;
}

export interface ViewRequest {
  /** The view's root followed by the requested prefix. */
  readonly prefix: ByteString;
  readonly query: URLSearchParams;
  readonly host: MachineHost;
  readonly nowMs: number;
  mayWrite(key: ByteString): boolean;
}

interface Item<Row> {
  /** The start of the remaining range, or its end if the view is descending. */
  readonly next: ByteString;
  row(): Row | undefined;
}

const previewBytes = 160;
const detailBytes = 16_384;
const maxErrorLength = 1_024;
const maxRunIdLength = 300;
export const maxCandidates = 16;
const maxMembers = 64;
/** An assignment can be large, so only this many bytes are read. */
const assignmentHeadBytes = 32_768;

export function* readRows<Row>(
  store: StoreState,
  view: View<Row>,
  range: KeyRange,
  request: ViewRequest,
): Steps<{ rows: Row[]; next: ByteString | undefined }> {
  const rows: Row[] = [];
  const bound = view.isDescending ? "to" : "from";
  for (let rest = range, examined = 0; ; examined += 1) {
    const item = view.first(store, rest, request);
    if (item === undefined || examined === view.pageSize) return { rows, next: item && rest[bound] };
    const row = item.row();
    if (row !== undefined) rows.push(row);
    rest = { ...rest, [bound]: item.next };
    yield;
  }
}

function firstPair(store: StoreState, range: KeyRange, reverse = false): StoredKeyValue | undefined {
  return listPairs(store, range, { limit: 1, reverse, keysOnly: false }).pairs[0];
}

function preview({ value, format }: Pick<StoredKeyValue, "value" | "format">, maxBytes: number): string {
  const shown = Buffer.from(value.subarray(0, maxBytes));
  const encoding = format === "bytes" ? "hex" : "utf8";
  // The decoder holds back a character that the cut has split.
  return shown.length < value.length
    ? `${new StringDecoder(encoding).write(shown)}…`
    : shown.toString(encoding);
}

function holderOf({ holder, session }: Pick<Acquisition, "holder" | "session">): string {
  return textOf(textOfByteString(holder)) || `session ${session}`;
}

function grantOf(grant: Pick<Acquisition, "holder" | "session" | "term" | "fromMs">): Grant {
  return { holder: holderOf(grant), term: grant.term, fromMs: grant.fromMs };
}

/** Lists the keys and folders at one level. A folder ends at the first slash after the prefix. */
export const keysView: View<KeyRow | FolderRow> = {
  root: "",
  pageSize: 100,
  first(store, range, { prefix, query }) {
    const pair = firstPair(store, range);
    if (pair === undefined) return undefined;
    const folder = pair.key.slice(0, pair.key.indexOf("/", prefix.length) + 1);
    // The page cannot request a prefix that is not valid UTF-8.
    if (folder === "" || !isUtf8(folder)) {
      return { next: keyAfter(pair.key), row: () => keyRow(pair, prefix, query.get("open")) };
    }
    const keys = prefixRange(folder);
    const row = (): FolderRow | undefined =>
      folder === recipeRoot && !query.has("internal")
        ? undefined
        : { kind: "folder", name: textOfByteString(folder), keys: store.pairs.count(keys) };
    return { next: keys.to, row };
  },
};

function keyRow(pair: StoredKeyValue, prefix: ByteString, open: string | null): KeyRow {
  const { key, format, modRevision, version } = pair;
  const id = createHash("sha256").update(key, "latin1").digest("base64url").slice(0, 16);
  const rest = key.slice(prefix.length);
  const name = textOfByteString(prefix) + (isUtf8(rest) ? textOfByteString(rest) : escapedBytes(rest));
  const value = preview(pair, id === open ? detailBytes : previewBytes);
  return { kind: "key", id, name, value, format, bytes: pair.value.length, modRevision, version };
}

/** Maps each byte above 127 to a lone surrogate, as PEP 383 does. No valid text has one, so the name is unique. */
function escapedBytes(bytes: ByteString): string {
  return bytes.replace(/[\x80-\xff]/g, (byte) => String.fromCharCode(0xdc00 + byte.charCodeAt(0)));
}

export const leasesView: View<LeaseRow> = {
  root: "",
  pageSize: 25,
  first(store, { from, to }) {
    const lease = store.leases.getPairOrNextHigher(from)?.[1];
    if (lease === undefined || (to !== "" && lease.name >= to)) return undefined;
    const { name, past, grants, queue } = lease;
    const row = (): LeaseRow => ({
      name: textOfByteString(name),
      state: getLease(store, name).state,
      grants: [
        ...past.map((grant) => ({ ...grantOf(grant), toMs: grant.toMs, end: grant.end })),
        ...grants.slice(0, maxCandidates).map(grantOf),
      ],
      holders: grants.length,
      isEndless: grants.some(({ session }) => store.sessions.get(session)?.ttlMs === Infinity),
      waiters: queue.slice(0, maxCandidates).map(holderOf),
      waiting: queue.length,
    });
    return { next: keyAfter(name), row };
  },
};

export const sessionsView: View<SessionRow> = {
  root: undefined,
  pageSize: 100,
  first(store, { from }) {
    const [found] = listSessions(store, Number(from) || 0, 1).sessions;
    return (
      found && {
        next: String(found.session + 1),
        row: () => ({ ...found, holder: found.holder && holderOf(found) }),
      }
    );
  },
};

export const schedulesView: View<ScheduleRow> = {
  root: scheduleKey(""),
  pageSize: 50,
  first(store, range, request) {
    const pair = firstPair(store, range);
    return pair && { next: keyAfter(pair.key), row: () => scheduleRow(store, pair, request) };
  },
};

function scheduleRow(store: StoreState, pair: StoredKeyValue, request: ViewRequest): ScheduleRow | undefined {
  const schedule = scheduleOf(store, pair);
  if (schedule === undefined) return undefined;
  const { name, state, isPaused } = schedule;
  const { grants = [], queue = [] } = store.leases.get(pair.key) ?? {};
  const { completed, failed, missed } = state.totals;
  const runner = grants[0] && holderOf(grants[0]);
  return {
    name,
    isWritable: request.mayWrite(pair.key),
    cron: `${textOf(state.cron)} ${textOf(state.timeZone)}`,
    runner,
    standbys: queue.length,
    isPaused,
    problems: scheduleAlarms(store, schedule, request.nowMs).map(({ problem }) => problem),
    nextMs: state.nextMs,
    lastRun: runRow("last", state.lastRun),
    active: state.active.flatMap(
      (run, at) =>
        runRow(`${at}`, { ...run, status: run.isRunning ? "running" : "waiting", holder: runner }) ?? [],
    ),
    completed,
    failed,
    missed,
  };
}

/** Lists the history of a schedule, newest first. The requested prefix is `NAME#`. */
export const runsView: View<RunRow> = {
  root: recipeKey("run", ""),
  pageSize: 25,
  isDescending: true,
  first(store, range, request) {
    const pair = firstPair(store, range, true);
    if (pair === undefined) return undefined;
    const { key, value } = pair;
    return { next: key, row: () => runRow(key, parseJson(value, detailBytes), request.mayWrite(key)) };
  },
};

/** Checks every field, because any client with write access can overwrite a record. */
function runRow(key: string, record: unknown, isWritable = false): RunRow | undefined {
  if (!isRecord(record)) return undefined;
  const { id, status, startedMs, finishedMs, attempts, holder, error, reason } = record;
  if (typeof id !== "string" || typeof status !== "string") return undefined;
  return {
    key,
    id: textOf(id, maxRunIdLength),
    status: textOf(status),
    mayRetry: isWritable && ["failed", "cancelled", "missed"].includes(status),
    startedMs: countOf(startedMs),
    finishedMs: countOf(finishedMs) || undefined,
    attempts: countOf(attempts),
    holder: textOf(holder),
    error: textOf(error ?? reason, maxErrorLength),
  };
}

/** Lists recipes whose keys are `NAME#PART`. `row` receives the common prefix of the keys of one recipe. */
function recipeView<Row>(
  kind: string,
  pageSize: number,
  row: (store: StoreState, base: ByteString, name: string) => Row | undefined,
): View<Row> {
  const root = recipeKey(kind, "");
  return {
    root,
    pageSize,
    first(store, range) {
      const key = firstPair(store, range)?.key;
      if (key === undefined) return undefined;
      const base = key.slice(0, key.indexOf(recipeSeparator) + 1);
      const { from, to } = prefixRange(base);
      // Skip a recipe whose keys may lie partly outside `range`, because the caller is authorized to read only `range`.
      if (from < range.from || to > range.to) return { next: keyAfter(key), row: () => undefined };
      return { next: to, row: () => row(store, base, textOfByteString(base.slice(root.length, -1))) };
    },
  };
}

export const shardsView: View<ShardsRow> = recipeView("shards", 10, (store, base, name) => {
  const head = store.pairs.get(`${base}assignment`)?.value.subarray(0, assignmentHeadBytes);
  const [, total, list] = (head && assignmentHead.exec(decodeUtf8(head))) ?? [];
  const keys = list !== undefined && parseJson(Buffer.from(`[${list}]`), assignmentHeadBytes);
  if (!Array.isArray(keys)) return undefined;
  const shards = keys.map((key: string) => {
    const grant = store.leases.get(`${base}shard/${utf8ByteString(key)}`)?.grants[0];
    return { key: textOf(key), owner: grant && grantOf(grant) };
  });
  return { name, total: Number(total), workers: getLease(store, `${base}workers`).holders, shards };
});

export const groupsView: View<GroupRow> = recipeView("group", 10, (store, base, name) => {
  const range = prefixRange(base);
  const { pairs } = listPairs(store, range, { limit: maxMembers, reverse: false, keysOnly: false });
  // A member that registers again briefly has two keys.
  const members = new Map(pairs.map((pair) => [pair.key.split(recipeSeparator)[1] ?? "", pair]));
  return {
    name,
    total: store.pairs.count(range) - pairs.length + members.size,
    members: [...members].map(([id, pair]) => ({
      id: textOf(textOfByteString(id)),
      data: /^\{"data":(.*?)\}?$/.exec(preview(pair, previewBytes))?.[1] ?? "",
    })),
  };
});

export const queuesView: View<QueueRow> = {
  root: queueRoot,
  pageSize: 25,
  first(_store, { from, to }, { host, nowMs, mayWrite }) {
    const key = firstQueueKey(host, from, nowMs);
    if (key === undefined || key >= to) return undefined;
    const queue = host.queues.report(key.slice(queueRoot.length), nowMs);
    const texts = { name: textOfByteString(queue.name), lastError: textOfByteString(queue.lastError) };
    return { next: keyAfter(key), row: () => ({ ...queue, ...texts, isWritable: mayWrite(key) }) };
  },
};

/** The requested prefix is `NAME#`, and a cursor appends a message id. The query names the `state`. */
export const messagesView: View<MessageRow> = {
  root: queueRoot,
  pageSize: 25,
  first(store, { from }, { prefix, query, mayWrite }) {
    const state = messageStates.find((each) => each === query.get("state"));
    if (state === undefined || !prefix.endsWith(recipeSeparator)) return undefined;
    const name = prefix.slice(queueRoot.length, -1);
    const next = { name, state, from: Number(from.slice(prefix.length)) || 0, limit: 1 };
    const [message] = peekMessages(store, next).messages;
    if (message === undefined) return undefined;
    const { id, attempts, atMs, format } = message;
    const row = () => ({
      id: formatMessageId(id),
      orderingKey: textOfByteString(message.orderingKey ?? ""),
      attempts,
      atMs,
      reason: textOfByteString(message.reason),
      body: preview(message, maxErrorLength),
      format,
      isWritable: mayWrite(prefix),
    });
    return { next: `${prefix}${id + 1}`, row };
  },
};
