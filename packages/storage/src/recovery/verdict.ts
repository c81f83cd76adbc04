/** Combines both stages of crash recovery, and words their result. A start and `quorate doctor` share this verdict. */
import { shellArguments, unreachable } from "@quorate/base";
import type { NodeId } from "@quorate/raft";
import { duplicateClusterMessage } from "../stateRecord.ts";
import {
  type Circumstances,
  decideRecovery,
  newestRecord,
  type OpenDecision,
  type RecoveryDecision,
  type StoredState,
} from "./decide.ts";
import { planRecovery, type RecoveryPlan, type Sources } from "./plan.ts";

export interface Start {
  readonly stored: StoredState;
  readonly decision: OpenDecision;
  readonly plan: RecoveryPlan;
}

/** A refusal has a `start` if the state records can be trusted, and only the plan rules the start out. */
export type Verdict =
  | { readonly kind: "start"; readonly start: Start }
  | (Exclude<RecoveryDecision, OpenDecision> & { readonly start?: Start });

export interface Subject extends Circumstances {
  readonly nodeId: NodeId;
  /** The data directory, for the commands in a remedy. */
  readonly location: string;
}

/** Writes nothing. */
export async function judgeStart(sources: Sources, stored: StoredState, subject: Subject): Promise<Verdict> {
  const { nodeId, location } = subject;
  const decision = decideRecovery(stored, nodeId, subject);
  if (decision.kind === "create") return decision;
  if (decision.kind === "refuse") {
    if (decision.code !== "DATA_LOST") return decision;
    const remedy = newestRecord(stored)?.isSoleVoter ? soleVoterRemedy(location) : memberRemedy(location);
    return { ...decision, reason: `${decision.reason} ${remedy}` };
  }
  const plan = await planRecovery(sources, stored, decision);
  const start: Start = { stored, decision, plan };
  const { duplicateOf, isSoleVoter } = plan.record;
  if (duplicateOf !== undefined) {
    return { kind: "refuse", code: "WRONG_DIRECTORY", reason: duplicateClusterMessage(duplicateOf), start };
  }
  if (!isSoleVoter || plan.outcome === "voter") return { kind: "start", start };
  const losses = plan.findings.filter(({ kind }) => kind === "loss").map(({ text }) => text);
  const remedy = plan.scan.tail.last.index === 0 ? backupRemedy : soleVoterRemedy(location);
  const reason = `This node has lost data: ${losses.join("; ")}. The node cannot start. ${remedy}`;
  return { kind: "refuse", code: "DATA_LOST", reason, start };
}

const soleVoter =
  "It is the only voter of its cluster, so it cannot recover by itself. If the cluster has a learner, rebuild the " +
  "cluster from that node, which has a copy of the data.";
const backupRemedy = `${soleVoter} Otherwise, restore a backup into an empty directory. Nothing was changed.`;

function soleVoterRemedy(location: string): string {
  const rebuild = `run \`quorate rebuild ${shellArguments(location)}\` to keep the data that is intact`;
  return `${soleVoter} Otherwise, ${rebuild}, or restore a backup. Nothing was changed.`;
}

function memberRemedy(location: string): string {
  return (
    "If the other members form a majority, start the node with an empty directory. " +
    `Otherwise, run \`quorate rebuild ${shellArguments(location)}\` to keep the data that is intact. Nothing was changed.`
  );
}

const recoveryAdvice =
  "No action is needed if the other members form a majority. Otherwise, rebuild the cluster or restore a backup.";

/** Describes how the node starts. */
export function outcomeMessage({ outcome, recoveryTarget, record }: RecoveryPlan): string {
  switch (outcome) {
    case "voter":
      return "The node starts as a member with all acknowledged data.";
    case "uninitialized":
      return "The node starts uninitialized, because it has not joined a cluster yet.";
    case "metadataLost":
      return (
        `The node is a member of cluster ${record.membership?.clusterId}. It cannot vote until it has ` +
        `recovered its bootstrap record and log from its peers. ${recoveryAdvice}`
      );
    case "recovering":
      return (
        `The node cannot vote until it has recovered its log up to entry ` +
        `${recoveryTarget?.lastIndex} from the leader. ${recoveryAdvice}`
      );
    default:
      return unreachable(outcome);
  }
}
