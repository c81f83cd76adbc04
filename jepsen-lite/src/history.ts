/**
 * The history of a run: everything that the checkers and the report need, as plain JSON.
 *
 * Every `time` is in milliseconds since the start of the run. All processes read the same monotonic system clock, and
 * clock faults affect only nodes, so the times of different clients are comparable.
 */
import type { Json } from "quorate";

/** The first event of every history. */
export interface RunEvent {
  readonly kind: "run";
  readonly time: number;
  /** The wall-clock time of the start, in ISO 8601 format. */
  readonly startedAt: string;
  readonly database: string;
  readonly seed: number;
  readonly nodes: readonly string[];
  readonly workloads: readonly string[];
  /** Each of these nemeses must have an effect at least once. */
  readonly nemeses: readonly string[];
  /** How soon operations must succeed again after all faults have ended. */
  readonly recoveryBoundMs: number;
  /** The command line that repeats the run. */
  readonly command: string;
}

/** `main`: faults and operations run. `recovery`: all faults have ended. `final`: final reads run. */
export interface PhaseEvent {
  readonly kind: "phase";
  readonly time: number;
  readonly phase: "main" | "recovery" | "final" | "end";
}

/**
 * The invocation or completion of an operation, as in Jepsen. `ok`: it took effect. `fail`: it did not. `info`: the
 * outcome is unknown. A process has at most one operation in flight, and its number is not used again after `info`.
 */
export interface OperationEvent {
  readonly kind: "operation";
  readonly time: number;
  readonly type: "invoke" | "ok" | "fail" | "info";
  readonly process: number;
  /** The operating system process that ran the operation, such as `c1`. */
  readonly client: string;
  readonly workload: string;
  readonly f: string;
  readonly value: Json;
  readonly error?: string;
}

/** Something that a client observed outside an operation, such as a watch event or the loss of a lease. */
export interface ObservationEvent {
  readonly kind: "observation";
  readonly time: number;
  readonly client: string;
  readonly worker: number;
  readonly workload: string;
  readonly f: string;
  readonly value: Json;
}

/** One fault, from its injection (`time`) until it was removed (`endTime`). Faults can overlap. */
export interface FaultEvent {
  readonly kind: "fault";
  readonly time: number;
  readonly endTime: number;
  readonly nemesis: string;
  /** The affected nodes or clients. */
  readonly targets: readonly string[];
  /** The observed evidence that the fault had an effect, or null if there is none. */
  readonly effect: string | null;
  /** True if a monotonic clock jumped or drifted more than leases allow. Only fencing is guaranteed then. */
  readonly exceedsClockBound?: boolean;
}

/** A change of the observed leader. `leader` is null if no reachable node is the leader. */
export interface LeaderEvent {
  readonly kind: "leader";
  readonly time: number;
  readonly leader: string | null;
  readonly term: number;
}

/** A node or client process exited. The exit is expected if a nemesis caused it. */
export interface ExitEvent {
  readonly kind: "exit";
  readonly time: number;
  readonly name: string;
  readonly code: number | null;
  readonly signal: string | null;
  readonly expected: boolean;
  /** When the runner sent SIGKILL, if it did. The runner sees the exit only later. */
  readonly killTime?: number;
  /** The end of the process's log, if the exit was not expected. */
  readonly log?: string;
}

/**
 * The cluster was stopped at `time` and replaced by one restored from a backup. The backup contains every write
 * acknowledged before `backupTime`. Later writes to the old cluster may be lost.
 */
export interface RestoreEvent {
  readonly kind: "restore";
  readonly time: number;
  readonly backupTime: number;
}

/** The hash of one node's data at the end of the run. Both fields are null if the node did not respond. */
export interface ReplicaEvent {
  readonly kind: "replica";
  readonly time: number;
  readonly node: string;
  readonly revision: number | null;
  readonly hash: string | null;
}

/** A step of the run failed, for example because a node did not rejoin the cluster. The run is invalid. */
export interface ErrorEvent {
  readonly kind: "error";
  readonly time: number;
  readonly message: string;
}

export type HistoryEvent =
  | RunEvent
  | PhaseEvent
  | OperationEvent
  | ObservationEvent
  | FaultEvent
  | LeaderEvent
  | ExitEvent
  | RestoreEvent
  | ReplicaEvent
  | ErrorEvent;

/** Events sorted by time. */
export type History = readonly HistoryEvent[];

/** One step of a counterexample: an operation, an observation or a period in which a lease was held. */
export interface Step {
  readonly actor: string;
  readonly start: number;
  readonly end: number;
  readonly text: string;
  /** Explains why this step is part of the counterexample. */
  readonly note: string;
  /** True for the step that contradicts the others. */
  readonly illegal: boolean;
}

/** The result of one checker. `unknown` means that the checker could not decide, which fails the run. */
export interface CheckResult {
  readonly checker: string;
  readonly valid: boolean | "unknown";
  readonly summary: string;
  /** The steps that show the first violation, sorted by start time. */
  readonly counterexample?: readonly Step[];
}

export interface Statistics {
  readonly ok: number;
  readonly fail: number;
  readonly info: number;
  readonly faults: number;
  /** The longest period before the final reads in which no operation that needs a quorum succeeded. */
  readonly longestOutageMs: number;
}

export interface Verdict {
  /** True only if every result is valid. */
  readonly valid: boolean;
  readonly results: readonly CheckResult[];
  readonly statistics: Statistics;
}
