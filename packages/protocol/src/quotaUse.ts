/** Says what fills the store. The warning `QUOTA_LOW` and the error `QUOTA_EXCEEDED` both use it. */
import {
  byteString,
  listOf,
  oneOf,
  positive,
  quotedForShell,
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

const deleting = (kind: string): string => `quorate delete --prefix ${recipeKey(kind, "")}`;

const descriptions: Readonly<Record<QuotaUseKind, readonly [subject: string, remedy: string]>> = {
  keys: ["the application's keys", "quorate delete --prefix <prefix>"],
  leases: ["leases", "quorate lease list shows them"],
  messages: ["queues", "quorate queue list shows them"],
  otherRecords: ["other records of recipes", "quorate list quorate/ shows them"],
  once: [
    "the results of once()",
    `${deleting("once")}<prefix>, which lets that work run again; shorten retentionMs for new results`,
  ],
  checkpoint: [
    "checkpoints",
    `${deleting("checkpoint")}<prefix>, which makes that work start over; call lease.deleteCheckpoint() after new work`,
  ],
  run: ["the history of schedules", `${deleting("run")}; lower historyLimit for new runs`],
  queue: ["deduplication ids", deleting("queue")],
  schedule: ["the state of schedules", "quorate schedule remove <name>"],
  control: ["the expressions and checkpoints of schedules", "quorate schedule remove <name>"],
  shards: ["shard sets and their checkpoints", "call remove() on a set"],
  barrier: ["barriers that are set", deleting("barrier")],
};

function describeQueue(name: string): readonly [subject: string, remedy: string] {
  const word = `${name.startsWith("-") ? "-- " : ""}${quotedForShell(name)}`;
  return [`the queue ${JSON.stringify(name)}`, `quorate queue purge ${word} all`];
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
