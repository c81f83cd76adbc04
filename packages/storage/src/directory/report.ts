/** The offline check of a data directory, which `quorate doctor` prints. */
import type { Identity, MemberId, RecoveryTarget } from "@quorate/raft";
import type { StoredState } from "../log/evidence.ts";
import type { Finding } from "../log/finding.ts";
import type { RecoveryDecision } from "../log/judgement.ts";
import { outcomeMessage, type RecoveryPlan } from "../log/recovery.ts";
import type { StateRecord } from "../log/stateRecord.ts";

/** The state in which a node would start. `refused` means that it would not start. */
export type StartupOutcome = "voter" | "recovering" | "metadataLost" | "uninitialized" | "new" | "refused";

export interface Report {
  readonly directory: string;
  /** The process that has the directory open, if any. */
  readonly pid: number | undefined;
  readonly identity: Identity | undefined;
  readonly clusterId: string | undefined;
  /** The number of times that the directory has been opened. */
  readonly bootCount: number | undefined;
  /** The latest write in the database and in each superblock slot. Undefined if the record is missing or corrupt. */
  readonly sequence: {
    readonly database: number | undefined;
    readonly slots: readonly [number | undefined, number | undefined] | undefined;
  };
  readonly term: number | undefined;
  readonly vote: MemberId | undefined;
  readonly recoveryTarget: RecoveryTarget | undefined;
  readonly log: LogReport | undefined;
  /** The snapshots that the node would keep, newest first. */
  readonly snapshots: readonly SnapshotReport[];
  readonly startupOutcome: StartupOutcome;
  /** A description of the startup outcome. */
  readonly verdict: string;
  /** A description of each difference from a clean shutdown. */
  readonly findings: readonly string[];
}

export interface SnapshotReport {
  /** The index of the last entry that the snapshot includes. */
  readonly index: number;
  readonly term: number;
  /** The size of the content. */
  readonly bytes: number;
  /** True if the content matches its checksum. */
  readonly intact: boolean;
}

export interface LogReport {
  readonly firstIndex: number;
  /** The last index according to the state record. */
  readonly lastIndex: number;
  /** Every entry up to this index has a valid checksum and chains to its predecessor. */
  readonly verifiedTo: number;
  /** The term at `verifiedTo`. Among several logs, the one with the highest last term is the most recent. */
  readonly verifiedTerm: number;
  /** The first problem found in the log, such as "entry 7 is missing". */
  readonly fault: string | undefined;
}

export interface Inspection {
  readonly directory: string;
  readonly pid: number | undefined;
  readonly identity: Identity | undefined;
  readonly stored: StoredState | undefined;
  readonly decision: RecoveryDecision;
  readonly plan: RecoveryPlan | undefined;
  readonly snapshots: readonly SnapshotReport[];
}

export function reportOf(inspection: Inspection): Report {
  const { directory, pid, identity, stored, decision, plan, snapshots } = inspection;
  const record = decision.kind === "open" ? decision.record : stored && highest(stored);
  const slots = stored?.slots;
  return {
    directory,
    pid,
    identity,
    clusterId: record?.membership?.clusterId,
    bootCount: record?.bootCount,
    sequence: {
      database: stored?.database?.sequence,
      slots: slots && [slots[0]?.sequence, slots[1]?.sequence],
    },
    term: record?.term,
    vote: record?.vote,
    recoveryTarget: plan?.recoveryTarget ?? record?.recoveryTarget,
    log: plan && logReport(plan),
    snapshots,
    startupOutcome: startupOutcomeOf(decision, plan),
    verdict: verdictOf(decision, plan),
    findings: (plan?.findings ?? []).map(formatFinding),
  };
}

/** Returns the report for a directory whose database cannot be read. */
export function refusalReport(
  directory: string,
  pid: number | undefined,
  identity: Identity | undefined,
  reason: string,
): Report {
  const decision: RecoveryDecision = { kind: "refuse", code: "DATA_LOST", reason };
  return reportOf({
    directory,
    pid,
    identity,
    stored: undefined,
    decision,
    plan: undefined,
    snapshots: [],
  });
}

function highest({ database, slots }: StoredState): StateRecord | undefined {
  const records = [database, slots?.[0], slots?.[1]].filter((record) => record !== undefined);
  return records.sort((one, other) => other.sequence - one.sequence)[0];
}

function logReport({ lastIncluded, scan, record }: RecoveryPlan): LogReport {
  return {
    firstIndex: lastIncluded.index + 1,
    lastIndex: record.last.index,
    verifiedTo: scan.tail.last.index,
    verifiedTerm: scan.tail.last.term,
    fault: scan.fault,
  };
}

function startupOutcomeOf(decision: RecoveryDecision, plan: RecoveryPlan | undefined): StartupOutcome {
  if (decision.kind === "refuse") return "refused";
  return decision.kind === "create" || plan === undefined ? "new" : plan.outcome;
}

function verdictOf(decision: RecoveryDecision, plan: RecoveryPlan | undefined): string {
  if (decision.kind === "refuse") return `The node would refuse to start. ${decision.reason}`;
  if (plan === undefined)
    return "The directory has no data. The node starts as a new node that belongs to no cluster.";
  return outcomeMessage(plan);
}

function formatFinding({ text }: Finding): string {
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}.`;
}
