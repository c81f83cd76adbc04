/** A node's status, readiness, warnings and role logging. */
import {
  asIndex,
  asTerm,
  type Configuration,
  isBehind,
  isMember,
  type MemberId,
  membersOf,
  newestConfiguration,
  type Progress,
  type RaftState,
} from "../core/index.ts";
import type { LogStore } from "../ports/index.ts";
import type { CoreDriver } from "./coreDriver.ts";
import type { LocalMembership } from "./ownMembership.ts";
import type { PeerRegistry } from "./peerRegistry.ts";
import type { NodeStatus, PeerStatus } from "./raftNode.ts";
import { notReadyReason } from "./readiness.ts";

export interface StatusSources<Result> {
  readonly member: MemberId;
  readonly log: LogStore;
  readonly driver: CoreDriver<Result> | undefined;
  readonly peers: PeerRegistry;
  readonly ownAddress: string;
  readonly own: Pick<LocalMembership, "removedAt">;
  readonly warnings: readonly string[];
  readonly closed: boolean;
}

const notInConfiguration =
  "This node is not in its latest configuration. It was removed, or has not yet received the entry that adds it.";

export function nodeStatus<Result>(sources: StatusSources<Result>): NodeStatus {
  const { member, log, driver, own, warnings, closed } = sources;
  const { lifecycle } = log;
  const common = {
    member,
    lifecycle: closed ? ("closed" as const) : lifecycle.kind,
    clusterId: lifecycle.kind === "initialized" ? lifecycle.bootstrap.clusterId : undefined,
    bootCount: log.bootCount,
    warnings,
  };
  if (driver === undefined) {
    return {
      ...common,
      notReadyReason: closed ? undefined : notReadyReason[lifecycle.kind],
      role: "follower",
      term: asTerm(0),
      leader: undefined,
      leaderAddress: undefined,
      candidateAddress: undefined,
      commitIndex: asIndex(0),
      appliedIndex: asIndex(0),
      lastIndex: asIndex(0),
      durableIndex: asIndex(0),
      compactedIndex: asIndex(0),
      snapshot: undefined,
      isBehind: false,
      configuration: undefined,
      configurationIndex: asIndex(0),
      removedAt: undefined,
      recoveryTarget: lifecycle.kind === "metadataLost" ? lifecycle.recoveryTarget : undefined,
      peers: [],
    };
  }
  const { state } = driver;
  const { index: configurationIndex, configuration } = newestConfiguration(state.log);
  return {
    // Not spread: V8 is many times slower at adding properties after a spread, and requests call this.
    member,
    lifecycle: common.lifecycle,
    clusterId: common.clusterId,
    bootCount: common.bootCount,
    notReadyReason: undefined,
    warnings: isMember(configuration, member) ? warnings : [...warnings, nonMemberWarning(sources)],
    role: state.role,
    term: state.currentTerm,
    leader: state.leader,
    leaderAddress: state.leader === undefined ? undefined : addressOf(sources, state.leader),
    candidateAddress: candidateAddress(sources, state),
    commitIndex: state.commitIndex,
    appliedIndex: driver.appliedIndex,
    lastIndex: state.log.lastIndex,
    durableIndex: state.disk.durableIndex,
    compactedIndex: state.log.lastIncluded.index,
    snapshot: snapshotStatus(state),
    isBehind: isBehind(state),
    configuration,
    configurationIndex,
    removedAt: own.removedAt,
    recoveryTarget: state.recoveryTarget,
    peers: peerStatuses(sources, configuration, (peer) => state.leaderState?.peers.get(peer)),
  };
}

/** Suggests no remedy, because an entry that adds the node again may still arrive. */
function nonMemberWarning<Result>({ own }: StatusSources<Result>): string {
  return own.removedAt === undefined
    ? notInConfiguration
    : `Log entry ${own.removedAt} removed this node from the cluster.`;
}

function candidateAddress<Result>(
  sources: StatusSources<Result>,
  { leader, vote }: RaftState,
): string | undefined {
  const isKnown = leader === undefined && vote !== undefined && vote !== sources.member;
  return isKnown ? addressOf(sources, vote) : undefined;
}

function snapshotStatus({ snapshots }: RaftState): NodeStatus["snapshot"] {
  const { newest } = snapshots;
  return newest === undefined ? undefined : { index: newest.lastIncluded.index, bytes: newest.bytes };
}

function peerStatuses<Result>(
  sources: StatusSources<Result>,
  configuration: Configuration,
  progressOf: (peer: MemberId) => Progress | undefined,
): readonly PeerStatus[] {
  return membersOf(configuration)
    .filter((peer) => peer.id !== sources.member)
    .map((peer) => ({
      member: peer.id,
      address: addressOf(sources, peer.id) ?? peer.address,
      connected: sources.peers.isConnected(peer.id),
      machine: sources.peers.machineOf(peer.id),
      ...progressStatus(progressOf(peer.id)),
    }));
}

function progressStatus(
  progress: Progress | undefined,
): Pick<PeerStatus, "matchIndex" | "mode" | "snapshot"> {
  const transfer = progress?.transfer;
  return {
    matchIndex: progress?.match,
    mode: progress?.mode,
    snapshot:
      transfer === undefined
        ? undefined
        : {
            index: transfer.header.lastIncluded.index,
            sentBytes: transfer.offset,
            bytes: transfer.header.bytes,
          },
  };
}

function addressOf<Result>(
  { member, ownAddress, peers }: StatusSources<Result>,
  wanted: MemberId,
): string | undefined {
  return wanted === member ? ownAddress : peers.addressOf(wanted);
}
