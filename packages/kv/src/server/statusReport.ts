import type { ReportedMember, ReportedStatus } from "@quorate/client/protocol";
import { membersOf, type NodeStatus, nodeIdOf } from "@quorate/raft";

export interface ReportSources {
  readonly status: NodeStatus;
  readonly revision: number;
  /** Warnings from the store, in addition to those from Raft. */
  readonly warnings: readonly string[];
  readonly pid: number;
  /** This node's advertised address. */
  readonly address: string;
  /** The `peers` option, which is reported as the member list until the cluster is bootstrapped. */
  readonly configuredPeers: Readonly<Record<string, string>>;
}

export function statusReport(sources: ReportSources): ReportedStatus {
  const { status, revision, pid } = sources;
  return {
    id: nodeIdOf(status.member),
    pid,
    lifecycle: status.lifecycle,
    clusterId: status.clusterId ?? "",
    role: status.role,
    term: status.term,
    leader: status.leader === undefined ? "" : nodeIdOf(status.leader),
    commitIndex: status.commitIndex,
    appliedIndex: status.appliedIndex,
    lastIndex: status.lastIndex,
    revision,
    recovering: status.recoveryTarget !== undefined,
    members: reportedMembers(sources),
    warnings: [...status.warnings, ...sources.warnings],
  };
}

function reportedMembers({ status, address, configuredPeers }: ReportSources): ReportedMember[] {
  const own = nodeIdOf(status.member);
  if (status.configuration === undefined) {
    return Object.entries(configuredPeers).map(([id, endpoint]) => ({
      id,
      endpoint: id === own ? address : endpoint,
    }));
  }
  return membersOf(status.configuration).map((each) => {
    const peer = status.peers.find(({ member }) => member === each.id);
    return {
      id: nodeIdOf(each.id),
      endpoint: each.id === status.member ? address : (peer?.address ?? each.address),
    };
  });
}
