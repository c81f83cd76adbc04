/**
 * The JSON format that the recorder writes and the viewer reads. Tables are stored as numeric columns with a
 * shared string table, so 20,000 events take a few hundred kilobytes.
 */
export const roles = ["follower", "preCandidate", "candidate", "leader"] as const;

export const messageKinds = [
  "heartbeat",
  "heartbeatResponse",
  "appendRequest",
  "appendResponse",
  "preVoteRequest",
  "preVoteResponse",
  "voteRequest",
  "voteResponse",
  "readIndexRequest",
  "readIndexResponse",
] as const;

/** `cut` and `clogged` apply to a network path. The other kinds apply to a node. */
export const intervalKinds = [
  "down",
  "paused",
  "cut",
  "clogged",
  "noClients",
  "starved",
  "fullDisk",
] as const;
export const operationKinds = ["write", "read"] as const;

/** `open` means that the run ended or the client crashed before a response arrived. */
export const outcomes = ["ok", "failed", "unknown", "open"] as const;

export type IntervalKind = (typeof intervalKinds)[number];
export type OperationKind = (typeof operationKinds)[number];
export type Outcome = (typeof outcomes)[number];

/** A table, stored as columns of equal length that are keyed by name. */
export type Table<Column extends string> = Readonly<Record<Column, readonly number[]>>;

export const stateColumns = [
  "atMs",
  "node",
  "role",
  "term",
  "vote",
  "commit",
  "applied",
  "last",
  "durable",
] as const;
export const messageColumns = ["sentMs", "arrivedMs", "from", "to", "kind", "term", "detail"] as const;
export const intervalColumns = ["startMs", "endMs", "kind", "node", "other"] as const;
export const operationColumns = ["startMs", "endMs", "client", "kind", "outcome", "detail"] as const;

export type StateColumn = (typeof stateColumns)[number];
export type MessageColumn = (typeof messageColumns)[number];
export type IntervalColumn = (typeof intervalColumns)[number];
export type OperationColumn = (typeof operationColumns)[number];

export interface RecordedViolation {
  readonly atMs: number;
  readonly invariant: string;
  readonly message: string;
}

/** Returns the name of what was violated. An application names its own conditions in the message. */
export function violationName({ invariant, message }: RecordedViolation): string {
  return invariant === "always" || invariant === "eventually" ? `“${message}”` : invariant;
}

export interface RecordedFault {
  readonly atMs: number;
  /** The fault's kind and target, short enough for the timeline. */
  readonly label: string;
  readonly message: string;
  /** Marks the time at which a script healed a fault. */
  readonly isEnd?: true;
}

/** A line of the story of the cluster. */
export interface RecordedLine {
  readonly atMs: number;
  readonly kind: "fault" | "phase" | "raft" | "client";
  readonly text: string;
}

/** Something that a process of the application did, or that happened to it. */
export interface RecordedStep {
  /** The name of the process. A process with an embedded node has the name of that node. */
  readonly process: string;
  /** A `call` goes to the cluster, and a `remote` call to another service. A `note` takes no time. */
  readonly kind: "call" | "remote" | "lease" | "paused" | "down" | "fault" | "note";
  readonly startMs: number;
  /** -1 if the step had not ended when the run did. */
  readonly endMs: number;
  readonly text: string;
  /** The application's file and line, or "". */
  readonly site: string;
  /** Only calls have an outcome. */
  readonly outcome?: Outcome | undefined;
}

export interface RunRecording {
  readonly version: 1;
  readonly seed: number;
  readonly endMs: number;
  /** The number of simulated events, as in `SimulationResult.events`. */
  readonly events: number;
  /** The number of nodes that started as spares instead of members. They come last in `nodes`. */
  readonly spares: number;
  /** The columns `node`, `from`, `to`, `vote` and `other` hold indexes into this list. -1 means none. */
  readonly nodes: readonly string[];
  /** The columns `client` and `detail` hold indexes into this list. */
  readonly strings: readonly string[];
  /**
   * One row per state change, ordered by time. After a node goes down, it has no state until its next row in this
   * table.
   */
  readonly states: Table<StateColumn>;
  /**
   * Ordered by `sentMs`. `arrivedMs` is -1 if the message was lost or was still in flight when the run ended. Each
   * duplicate has its own row.
   */
  readonly messages: Table<MessageColumn>;
  /** Ordered by `startMs`. If an interval applies to a path, that path leads from `node` to `other`. */
  readonly intervals: Table<IntervalColumn>;
  /** Ordered by `startMs`. */
  readonly operations: Table<OperationColumn>;
  /** Ordered by `startMs`. Only a run of an application has steps. */
  readonly steps?: readonly RecordedStep[];
  /** The steps that explain a failure, as indexes into `steps`, in the order and with the times of their effects. */
  readonly story?: readonly { readonly row: number; readonly atMs: number }[];
  /** The story of the cluster, such as its elections, refused votes and overwritten entries, ordered by time. */
  readonly lines: readonly RecordedLine[];
  readonly faults: readonly RecordedFault[];
  readonly violations: readonly RecordedViolation[];
  /** Set if the run exceeded the size limit. Events before this time were dropped. */
  readonly cutBeforeMs?: number;
}
