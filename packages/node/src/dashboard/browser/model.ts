/** The responses of `/ui/api/`. They are private to the dashboard. Times are Unix milliseconds. */

export type ProcessState = "running" | "paused" | "restarting" | "stopped" | "failed";
export type ProcessAction = "kill" | "pause" | "resume" | "restart" | "isolate" | "reconnect";

export interface Member {
  readonly id: string;
  readonly endpoint: string;
  readonly role: string;
  readonly term: number | null;
  readonly appliedIndex: number | null;
  readonly release: string | null;
  readonly supportedVersion: number | null;
  /** The number of committed entries that the member has not applied. */
  readonly lag: number | null;
  /** The state of the member's process. Undefined unless the `quorate cluster` command started the nodes. */
  readonly process: ProcessState | undefined;
  /** True if that command has partitioned the member from all other members. */
  readonly isIsolated: boolean | undefined;
}

export interface Status {
  /** The node that responded. */
  readonly node: string;
  /** True if that node is not ready or holds no data. */
  readonly isStale: boolean;
  readonly leader: string | null;
  readonly term: number;
  readonly revision: number;
  readonly version: number | null;
  readonly members: readonly Member[];
  readonly alarms: readonly string[];
  readonly user: string | undefined;
  readonly isAdmin: boolean;
  readonly isMonitor: boolean;
  /** The prefixes for which the user's roles grant permissions. */
  readonly prefixes: readonly string[];
}

/** The request counters of one node since it started, and the size of its store. */
export interface Load {
  readonly node: string;
  /** A reading of the node's monotonic clock. */
  readonly atMs: number;
  /** The numbers of writes, reads, renewals and failures, in that order. */
  readonly counts: readonly number[];
  /** The latency histogram. Each bucket counts the requests that took at most `boundMs`. */
  readonly buckets: readonly (readonly [boundMs: number, count: number])[];
  readonly keys: number;
  readonly sessions: number;
  readonly usedBytes: number;
  readonly quotaBytes: number;
}

export interface Page<Row> {
  readonly rows: readonly Row[];
  /** The cursor of the next page, if there is one. */
  readonly next: string | undefined;
  /** If the filter hides every row: the prefixes under which the user would see some. */
  readonly elsewhere: readonly string[];
  readonly nowMs: number;
}

export interface JobAlarm {
  readonly kind: "schedule" | "queue" | "lead" | "shards";
  readonly name: string;
  readonly message: string;
  /** The job's last error, if the user may read it. */
  readonly error: string | undefined;
  /** True if the user may open the job's page. */
  readonly isReadable: boolean;
}

export interface JobAlarms {
  /** The first 50 alarms. */
  readonly alarms: readonly JobAlarm[];
  readonly total: number;
  /** False if the node has not checked every job recently. */
  readonly isComplete: boolean;
}

export interface FolderRow {
  readonly kind: "folder";
  readonly name: string;
  readonly keys: number;
}

export interface KeyRow {
  readonly kind: "key";
  /** Stands for the key in a request, because a key can be too long for a URL. */
  readonly id: string;
  /** In a key that is not UTF-8, U+DC80 to U+DCFF stand for the bytes 0x80 to 0xFF. */
  readonly name: string;
  /** The start of the value. Binary values are in hexadecimal. */
  readonly value: string;
  readonly format: string;
  readonly bytes: number;
  readonly modRevision: number;
  readonly version: number;
}

export interface Grant {
  readonly holder: string;
  readonly term: number;
  readonly fromMs: number;
  /** When the grant ended. Absent if the grant is current. */
  readonly toMs?: number;
  /** How the grant ended. Absent if the grant is current. */
  readonly end?: string;
}

export interface LeaseRow {
  readonly name: string;
  readonly state: string;
  /** The past grants, followed by up to 16 current grants. */
  readonly grants: readonly Grant[];
  readonly holders: number;
  /** True if a holder has no TTL, so that only a forced break ends its grant. */
  readonly isEndless: boolean;
  /** The first 16 waiters. */
  readonly waiters: readonly string[];
  readonly waiting: number;
}

export interface SessionRow {
  readonly session: number;
  readonly user: string;
  readonly holder: string;
  readonly ttlMs: number;
  readonly held: number;
  readonly waiting: number;
  readonly keys: number;
}

export interface RunRow {
  /** Unique in a list. */
  readonly key: string;
  readonly id: string;
  readonly status: string;
  readonly mayRetry: boolean;
  readonly startedMs: number;
  /** Undefined while the run is active. */
  readonly finishedMs: number | undefined;
  readonly attempts: number;
  readonly holder: string;
  readonly error: string;
}

export interface ScheduleRow {
  readonly name: string;
  readonly isWritable: boolean;
  readonly cron: string;
  readonly runner: string | undefined;
  readonly standbys: number;
  readonly isPaused: boolean;
  readonly problems: readonly string[];
  readonly nextMs: number | null;
  readonly lastRun: RunRow | undefined;
  readonly active: readonly RunRow[];
  readonly completed: number;
  readonly failed: number;
  readonly missed: number;
}

export interface GroupRow {
  readonly name: string;
  readonly total: number;
  /** The first 64 members, with the start of their data. */
  readonly members: readonly { readonly id: string; readonly data: string }[];
}

export interface ShardsRow {
  readonly name: string;
  readonly workers: number;
  readonly total: number;
  /** The first 64 shards. */
  readonly shards: readonly { readonly key: string; readonly owner: Grant | undefined }[];
}

export interface QueueRow {
  readonly name: string;
  readonly isWritable: boolean;
  readonly isPaused: boolean;
  readonly ready: number;
  readonly heldBack: number;
  readonly delayed: number;
  readonly inFlight: number;
  readonly dead: number;
  readonly oldestReadyAgeMs: number;
  readonly workers: number;
  readonly ackedPerMinute: number;
  readonly lastError: string;
}

export interface MessageRow {
  readonly id: string;
  /** Empty if the message has none. */
  readonly orderingKey: string;
  readonly isWritable: boolean;
  readonly atMs: number;
  readonly attempts: number;
  readonly reason: string;
  /** The start of the body. Binary bodies are in hexadecimal. */
  readonly body: string;
  readonly format: string;
}
