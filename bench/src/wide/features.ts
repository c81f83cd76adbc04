/** The features of the group `wide`. Each is measured at its usual size and at ten times that. */
import { keyAt } from "../compare/data.ts";
import type { Job } from "../compare/job.ts";
import type { Command } from "./commands.ts";
import { prefixOf } from "./storeOperations.ts";

export interface Feature {
  /** `#` stands for the size. */
  readonly title: string;
  readonly size: number;
  readonly peers: readonly string[];
  job(size: number): Partial<Job>;
  /** If set, the row also has the peers `cli` and `etcdctl`. They run the command on the data of the job. */
  command?(size: number): Command;
}

const library = ["join", "quorate", "baseline"];
const stores = [...library, "port", "etcd"];
const tls = ["tls", "etcd-tls"];

/** Returns a feature whose size is the field `scaled` of its job. */
function feature(
  title: string,
  peers: readonly string[],
  job: Partial<Job>,
  scaled: "keys" | "callers" | "valueBytes",
): Feature {
  return { title, peers, size: Number(job[scaled]), job: (size) => ({ ...job, [scaled]: size }) };
}

const ofCallers = (title: string, peers: readonly string[], op: string, callers = 16): Feature =>
  feature(`${title}, # callers`, peers, { op, callers, keys: 1_000 }, "callers");
const ofKeys = (
  title: string,
  peers: readonly string[],
  op: string,
  keys: number,
  callers: number,
): Feature => feature(title, peers, { op, keys, callers }, "keys");
const ofBytes = (title: string, peers: readonly string[], op: string): Feature =>
  feature(`${title}, # bytes`, peers, { op, keys: 1_000, valueBytes: 256 }, "valueBytes");
const same = (output: RegExp, ...args: string[]): Command => ({ quorate: args, etcdctl: args, output });

/** The order is that of the runs. The first rows warm up the code that all others share. */
export const features: Record<string, Feature> = {
  put: {
    ...ofBytes("Put", [...stores, ...tls, "port-tls", "node24", "nestjs"], "put"),
    command: (size) => same(/\d|OK/, "put", "command", "x".repeat(size)),
  },
  get: {
    ...ofBytes("Get", [...stores, ...tls, "port-tls", "node24"], "read"),
    command: (valueBytes) => same(/.{100}/s, "get", keyAt(0, prefixOf({ keys: 1_000, valueBytes }))),
  },
  object: ofKeys("Put and get an array of # objects", [...library, "etcd"], "object", 40, 16),
  txn: ofKeys("Transaction of # puts", stores, "txn-puts", 10, 16),
  update: ofBytes("`update()`", stores, "update"),
  increment: ofCallers("`increment()`", library, "increment", 64),
  list: {
    ...ofKeys("List # keys in pages", [...stores, ...tls, "node24"], "pages", 1_000, 4),
    command(keys) {
      const prefix = prefixOf({ keys, valueBytes: 256 });
      const output = new RegExp(keyAt(keys - 1, prefix));
      return { quorate: ["list", prefix], etcdctl: ["get", "--prefix", prefix], output };
    },
  },
  earlier: feature(
    "List 10 keys as before # writes",
    stores,
    { op: "earlier", keys: 5_000, callers: 16, valueBytes: 16 },
    "keys",
  ),
  count: ofKeys("Count # keys", stores, "count-prefix", 1_000, 16),
  delete: ofKeys("Delete a range of # keys", stores, "delete-range", 100, 1),
  watch: ofKeys("Put to # watches", stores, "watch", 100, 1),
  replay: ofKeys("Replay # events", stores, "replay", 500, 8),
  cache: ofKeys("Start a cache of # keys", [...library, "etcd"], "cache", 1_000, 4),
  "wait-for": ofKeys("Put and `waitFor()`, cache of # keys", library, "wait-for", 1_000, 4),
  lock: {
    ...ofCallers("Lock and unlock", [...stores, "node24"], "lock"),
    command: () => same(/held/, "lock", "command", "--", "echo", "held"),
  },
  semaphore: ofCallers("Semaphore's `run()`", library, "semaphore"),
  lead: ofCallers("Lead and resign", stores, "lead"),
  once: ofCallers("`once()`", [...library, "node24"], "once"),
  "keep-alive": ofCallers("Renew a lease", stores, "keep-alive", 50),
  queue: ofCallers("Send and process a message", [...library, "nestjs"], "message"),
  schedule: ofCallers("Trigger and run a schedule", [...library, "nestjs"], "trigger", 10),
  shards: ofKeys("Start and stop # shards", library, "shards", 16, 1),
  // `quorate node` runs no machines.
  propose: ofKeys("Machine's command, # records", ["join"], "propose", 10_000, 64),
  query: ofKeys("Machine's query, # records", ["join"], "query", 10_000, 64),
};
