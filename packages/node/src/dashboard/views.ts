/**
 * The dashboard's lists. Each request reads one page, one row at a time, so its cost does not depend on the size of the
 * store. The rows come from this node's copy of the store, so the lists also work without a quorum. The store may
 * change after one row is read and before the next.
 */
import { scheduleKey } from "@quorate/client/internal";
import {
  type Acquisition,
  getLease,
  listPairs,
  listQueues,
  listSessions,
  type StoreState,
} from "@quorate/kv/machine";
import {
  type ByteString,
  decodeUtf8,
  type KeyRange,
  keyAfter,
  prefixRange,
  recipeKey,
  recipeSeparator,
  type StoredKeyValue,
  textOfByteString,
  utf8ByteString,
} from "@quorate/protocol";
import type { Steps } from "@quorate/raft";
import { scheduleOf } from "../http/scheduleMetrics.ts";
import { parseJson } from "../http/userData.ts";
import type {
  Grant,
  KeyRow,
  LeaseRow,
  QueueRow,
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
  /**
   * Returns the first item in the range. If the item's stored data is invalid, its `row()` returns undefined. `open` is
   * the name of a row to show in detail.
   */
  first(store: StoreState, range: KeyRange, open: string | null): Item<Row> | undefined;
}

interface Item<Row> {
  /** The start of the remaining range. */
  readonly next: ByteString;
  row(): Row | undefined;
}

const previewBytes = 160;
const detailBytes = 16_384;
const maxTextLength = 200;
const maxCandidates = 16;
const maxShards = 64;
/** An assignment can be large, so only this many bytes are read. */
const assignmentHeadBytes = 32_768;
/** Matches the start of an assignment: the number of shards, and the first keys as JSON strings. */
const assignmentHead = new RegExp(
  String.raw`^\{"total":(\d{1,9}),"keys":\[((?:,?"(?:[^"\\]|\\.)*"){0,${maxShards}})`,
);

export function* readRows<Row>(
  store: StoreState,
  view: View<Row>,
  range: KeyRange,
  open: string | null = null,
): Steps<{ rows: Row[]; next: ByteString | undefined }> {
  const rows: Row[] = [];
  for (let { from } = range, examined = 0; ; examined += 1) {
    const item = view.first(store, { from, to: range.to }, open);
    if (item === undefined || examined === view.pageSize) return { rows, next: item && from };
    const row = item.row();
    if (row !== undefined) rows.push(row);
    from = item.next;
    yield;
  }
}

function firstPair(store: StoreState, range: KeyRange): StoredKeyValue | undefined {
  return listPairs(store, range, { limit: 1, reverse: false, keysOnly: false }).pairs[0];
}

function holderOf({ holder, session }: Pick<Acquisition, "holder" | "session">): string {
  return textOfByteString(holder).slice(0, maxTextLength) || `session ${session}`;
}

function grantOf(grant: Pick<Acquisition, "holder" | "session" | "term" | "fromMs">): Grant {
  return { holder: holderOf(grant), term: grant.term, fromMs: grant.fromMs };
}

export const keysView: View<KeyRow> = {
  root: "",
  pageSize: 100,
  first(store, range, open) {
    const pair = firstPair(store, range);
    return pair && { next: keyAfter(pair.key), row: () => keyRow(pair, open) };
  },
};

function keyRow({ key, value, format, modRevision, version }: StoredKeyValue, open: string | null): KeyRow {
  const name = textOfByteString(key);
  const shown = Buffer.from(value.subarray(0, name === open ? detailBytes : previewBytes));
  const text = shown.toString(format === "bytes" ? "hex" : "utf8") + (shown.length < value.length ? "…" : "");
  return { name, value: text, format, bytes: value.length, modRevision, version };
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
  first(store, range) {
    const pair = firstPair(store, range);
    return pair && { next: keyAfter(pair.key), row: () => scheduleRow(store, pair) };
  },
};

function scheduleRow(store: StoreState, pair: StoredKeyValue): ScheduleRow | undefined {
  const schedule = scheduleOf(pair);
  if (schedule === undefined) return undefined;
  const { name, state } = schedule;
  const { grants = [], queue = [] } = store.leases.get(pair.key) ?? {};
  const { completed, failed, missed } = state.totals;
  return {
    name,
    cron: [state.cron, state.timeZone]
      .filter((each) => typeof each === "string")
      .join(" ")
      .slice(0, maxTextLength),
    runner: grants[0] && holderOf(grants[0]),
    standbys: queue.length,
    nextMs: state.nextMs,
    lastCompletedMs: state.lastCompletedMs,
    active: state.active.length,
    completed,
    failed,
    missed,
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
    return { key: key.slice(0, maxTextLength), owner: grant && grantOf(grant) };
  });
  return { name, total: Number(total), workers: getLease(store, `${base}workers`).holders, shards };
});

export const queuesView: View<QueueRow> = {
  root: recipeKey("queue", ""),
  pageSize: 25,
  first(store, range) {
    const from = range.from.slice(recipeKey("queue", "").length);
    const [queue] = listQueues(store, { prefix: "", from, limit: 1 }).queues;
    const key = recipeKey("queue", queue?.name ?? "");
    if (queue === undefined || key >= range.to) return undefined;
    const { name, isPaused: _, ...counts } = queue;
    return { next: keyAfter(key), row: () => ({ name: textOfByteString(name), counts }) };
  },
};
