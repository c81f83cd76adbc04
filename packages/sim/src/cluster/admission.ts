import { admission, type Member, type MemberChange, membersOf, nodeIdOf, QuorateError } from "@quorate/raft";
import type { JoinPlan } from "../faults/faultyCluster.ts";
import type { SimulatedProcess } from "../world/process.ts";
import type { SimulatedCluster } from "./cluster.ts";

const retryIntervalMs = 100;
/** How long to wait for a leader, which may have crashed. */
const requestTimeoutMs = 2_000;

/**
 * Acts as an operator who asks the leader to add a member, for nodes that cannot ask by themselves. Retries
 * until it can resolve with the cluster id, or rejects with a permanent error. Never settles if the process
 * dies.
 */
export async function admit(
  cluster: SimulatedCluster,
  process: SimulatedProcess,
  member: Member,
  plan: JoinPlan,
): Promise<string> {
  for (;;) {
    const clusterId = await requestAdmission(cluster, process, member, plan);
    if (clusterId !== undefined) return clusterId;
    await sleep(process, retryIntervalMs);
  }
}

async function requestAdmission(
  cluster: SimulatedCluster,
  process: SimulatedProcess,
  member: Member,
  plan: JoinPlan,
): Promise<string | undefined> {
  const raft = cluster.leader()?.running?.raft;
  const status = raft?.status();
  const { configuration, clusterId } = status ?? {};
  if (raft === undefined || status === undefined || configuration === undefined) return undefined;
  const admitting = admission(configuration, member, plan.votes);
  // An uncommitted configuration may be overwritten, which would leave the node waiting forever.
  if (admitting === undefined) return status.configurationIndex <= status.commitIndex ? clusterId : undefined;
  const replaced =
    admitting.kind === "add" && membersOf(configuration).find(({ id }) => nodeIdOf(id) === plan.replaces);
  const change: MemberChange = replaced ? { kind: "replace", id: replaced.id, by: member } : admitting;
  const changed = raft.changeMembers([change]).then(
    () => clusterId,
    (error: unknown) => {
      if (!(error instanceof QuorateError)) throw error;
      if (error.code === "MEMBERSHIP_CHANGE_REJECTED") cluster.checks.history.probe("change refused");
      if (error.code === "MEMBERSHIP_CHANGE_REJECTED" && !error.retryable) throw error;
      return undefined;
    },
  );
  return Promise.race([changed, sleep(process, requestTimeoutMs)]);
}

function sleep(process: SimulatedProcess, delayMs: number): Promise<undefined> {
  return new Promise((resolve) => process.clock.after(delayMs, () => resolve(undefined)));
}
