/** The offline check of a data directory, which `quorate doctor` prints. */
import type { Floor, Identity, MemberId } from "@quorate/raft";
import type { Evidence } from "../log/evidence.ts";
import type { Finding } from "../log/finding.ts";
import type { Judgement } from "../log/judgement.ts";
import { outcomeSentence, type Recovery } from "../log/recovery.ts";
import type { StateRecord } from "../log/stateRecord.ts";

/** The state in which a node would start. `refused` means that it would not start. */
export type Prognosis = "voter" | "mute" | "lost" | "unborn" | "new" | "refused";

export interface Report {
  readonly directory: string;
  /** The process that has the directory open, if any. */
  readonly pid: number | undefined;
  readonly identity: Identity | undefined;
  readonly clusterId: string | undefined;
  /** The number of times that the directory has been opened. */
  readonly boot: number | undefined;
  /** The latest write in the database and in each superblock slot. Undefined if the record is missing or corrupt. */
  readonly sequence: {
    readonly database: number | undefined;
    readonly slots: readonly [number | undefined, number | undefined] | undefined;
  };
  readonly term: number | undefined;
  readonly vote: MemberId | undefined;
  readonly floor: Floor | undefined;
  readonly log: LogReport | undefined;
  /** The snapshots that the node would keep, newest first. */
  readonly snapshots: readonly SnapshotReport[];
  readonly prognosis: Prognosis;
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
  readonly evidence: Evidence | undefined;
  readonly judgement: Judgement;
  readonly recovery: Recovery | undefined;
  readonly snapshots: readonly SnapshotReport[];
}

export function reportOf(inspection: Inspection): Report {
  const { directory, pid, identity, evidence, judgement, recovery, snapshots } = inspection;
  const record = judgement.kind === "open" ? judgement.record : evidence && highest(evidence);
  const slots = evidence?.slots;
  return {
    directory,
    pid,
    identity,
    clusterId: record?.membership?.clusterId,
    boot: record?.boot,
    sequence: { database: evidence?.database?.k, slots: slots && [slots[0]?.k, slots[1]?.k] },
    term: record?.term,
    vote: record?.vote,
    floor: recovery?.floor ?? record?.floor,
    log: recovery && logReport(recovery),
    snapshots,
    prognosis: prognosisOf(judgement, recovery),
    verdict: verdictOf(judgement, recovery),
    findings: (recovery?.findings ?? []).map(sentence),
  };
}

/** Returns the report for a directory whose database cannot be read. */
export function refusalReport(
  directory: string,
  pid: number | undefined,
  identity: Identity | undefined,
  reason: string,
): Report {
  const judgement: Judgement = { kind: "refuse", code: "DATA_LOST", reason };
  return reportOf({
    directory,
    pid,
    identity,
    evidence: undefined,
    judgement,
    recovery: undefined,
    snapshots: [],
  });
}

function highest({ database, slots }: Evidence): StateRecord | undefined {
  const records = [database, slots?.[0], slots?.[1]].filter((record) => record !== undefined);
  return records.sort((one, other) => other.k - one.k)[0];
}

function logReport({ boundary, scan, record }: Recovery): LogReport {
  return {
    firstIndex: boundary.index + 1,
    lastIndex: record.last.index,
    verifiedTo: scan.tail.last.index,
    verifiedTerm: scan.tail.last.term,
    fault: scan.fault,
  };
}

function prognosisOf(judgement: Judgement, recovery: Recovery | undefined): Prognosis {
  if (judgement.kind === "refuse") return "refused";
  return judgement.kind === "create" || recovery === undefined ? "new" : recovery.outcome;
}

function verdictOf(judgement: Judgement, recovery: Recovery | undefined): string {
  if (judgement.kind === "refuse") return `The node would refuse to start. ${judgement.reason}`;
  if (recovery === undefined)
    return "The directory has no data. The node starts as a new node that belongs to no cluster.";
  return outcomeSentence(recovery);
}

function sentence({ text }: Finding): string {
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}.`;
}
