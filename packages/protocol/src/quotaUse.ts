/** Says what fills the store. The warning `QUOTA_LOW` and the error `QUOTA_EXCEEDED` both use it. */
import {
  byteString,
  listOf,
  oneOf,
  positive,
  shellArguments,
  struct,
  type ValueOf,
} from "@quorate/base/pure";
import { textOfByteString } from "./bytes.ts";
import { maxQueueNameBytes } from "./limits.ts";
import { recipeKey } from "./recipeKeys.ts";

/** The kinds of recipe whose keys can accumulate. The other kinds last only as long as their work. */
export const recordKinds = [
  "once",
  "checkpoint",
  "run",
  "queue",
  "schedule",
  "control",
  "shards",
  "barrier",
] as const;

/** Each kind is stored as its index in this list, so add new kinds only at the end. */
const kinds = ["keys", "leases", "messages", "otherRecords", ...recordKinds] as const;
export type QuotaUseKind = (typeof kinds)[number];

const quotaUse = struct({
  kind: oneOf(kinds),
  /** For `messages`: the name of the queue, or "" for all queues that are not listed by name. */
  queue: byteString(0, maxQueueNameBytes),
  bytes: positive,
});
export type QuotaUse = ValueOf<typeof quotaUse>;

export const maxQuotaUses = 3;
/** The largest uses of the quota, largest first. */
export const quotaUses = listOf(quotaUse, maxQuotaUses, 0);

const listing = (kind: string): string => `quorate list ${recipeKey(kind, "")} shows them`;

/** No remedy deletes the records of work, because that work would then be lost or run again. */
const descriptions: Readonly<Record<QuotaUseKind, readonly [subject: string, remedy: string]>> = {
  keys: ["the application's keys", "quorate namespace usage <prefix> measures a part of them"],
  leases: ["leases", "quorate lease list shows them"],
  messages: ["queues", "quorate queue list shows them"],
  otherRecords: ["other records of recipes", "quorate list quorate/ shows them"],
  once: ["the results of once()", `${listing("once")}; shorten retentionMs for new results`],
  checkpoint: ["checkpoints", `${listing("checkpoint")}; call lease.deleteCheckpoint() after finished work`],
  run: [
    "the history of schedules",
    "lower historyLimit; the next runs then delete old records, except the last ten failures",
  ],
  queue: ["deduplication ids", "they stay as long as their messages, and then for deduplicationWindowMs"],
  schedule: ["the state of schedules", "quorate schedule list shows them; remove the unused ones"],
  control: [
    "the expressions and checkpoints of schedules",
    "quorate schedule list shows them; remove the unused ones",
  ],
  shards: ["shard sets and their checkpoints", "call remove() on an unused set"],
  barrier: ["barriers that are set", `${listing("barrier")}; call remove() on an unused one`],
};

function describeQueue(name: string): readonly [subject: string, remedy: string] {
  const remedy = `quorate queue list ${shellArguments(name)} counts its messages; add workers, or redrive its dead letters`;
  return [`the queue ${JSON.stringify(name)}`, remedy];
}

/** Returns the sentences that name each use and the way to free it. */
export function describeQuotaUses(uses: readonly QuotaUse[]): string {
  const items = uses.map(({ kind, queue, bytes }) => {
    const [subject, remedy] = queue === "" ? descriptions[kind] : describeQueue(textOfByteString(queue));
    return `${bytes} bytes for ${subject} (${remedy})`;
  });
  const largest = items.length === 0 ? "" : `The largest uses are: ${items.join("; ")}. `;
  return `${largest}Free space, or raise the quota with cluster.setLimits() or quorate limits.`;
}
