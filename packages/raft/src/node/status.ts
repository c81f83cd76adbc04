/** Assembles the status of a node from its parts. */

import type { NotReady, WarningCondition } from "@quorate/base";
import {
  asIndex,
  asTerm,
  type Configuration,
  isMember,
  type MemberId,
  membersOf,
  newestConfiguration,
  nodeIdOf,
  type Progress,
  type RaftState,
} from "../core/index.ts";
import type { BrokenLink, LogStore } from "../ports/index.ts";
import type { CoreDriver } from "./coreDriver.ts";
import type { DiskMonitor } from "./diskSpace.ts";
import type { LocalMembership } from "./localMembership.ts";
import type { PeerRegistry } from "./peerRegistry.ts";
import type { LocalStatus, PeerStatus } from "./raftNode.ts";
import type { Readiness } from "./readiness.ts";
import { notRunningReason } from "./requestRefusal.ts";
import { foundMembers, type StandingState } from "./standing/contract.ts";

export interface StatusSources<Result> {
  readonly member: MemberId;
  readonly log: LogStore;
  readonly driver: CoreDriver<Result> | undefined;
  readonly readiness: Readiness | undefined;
  readonly peers: PeerRegistry;
  readonly brokenLinks: readonly BrokenLink[];
  readonly ownAddress: string;
  readonly own: Pick<LocalMembership, "removedAt" | "wasMember">;
  readonly warnings: readonly WarningCondition[];
  readonly standing: StandingState;
  /** True while peers report the data directory as an older copy. */
  readonly isSuspended: boolean;
  /** True while a node that would bootstrap alone cannot reach its own address. */
  readonly greetsItself: boolean;
  readonly disk: Pick<DiskMonitor, "status" | "hasReportedLow">;
}

export function localStatus<Result>(sources: StatusSources<Result>): LocalStatus {
  const { member, log, driver, standing } = sources;
  const { lifecycle } = log;
  const common = {
    member,
    standing: standing.kind,
    clusterId: lifecycle.kind === "initialized" ? lifecycle.bootstrap.clusterId : undefined,
    bootCount: log.bootCount,
    disk: sources.disk.status,
  };
  if (driver === undefined) {
    const warnings = [...sources.warnings];
    if (lifecycle.kind === "metadataLost") {
      warnings.push({ code: "RECOVERING", lost: "metadata", untilIndex: lifecycle.recoveryTarget.lastIndex });
    }
    const reason = joinReason(sources);
    if (reason !== undefined) warnings.push({ code: "JOINING", reason });
    return {
      ...common,
      notReadyReason: notReadyReason(sources),
      warnings,
      discovered: foundMembers(standing),
      initialVoters: 0,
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
      configuration: undefined,
      configurationIndex: asIndex(0),
      removedAt: undefined,
      recoveryTarget: lifecycle.kind === "metadataLost" ? lifecycle.recoveryTarget : undefined,
      peers: [],
    };
  }
  return runningStatus(sources, driver, common);
}

function runningStatus<Result>(
  sources: StatusSources<Result>,
  driver: CoreDriver<Result>,
  common: Pick<LocalStatus, "standing" | "clusterId" | "bootCount">,
): LocalStatus {
  const { member, own } = sources;
  const { lifecycle } = sources.log;
  const { state } = driver;
  const { index: configurationIndex, configuration } = newestConfiguration(state.log);
  return {
    // This function must be fast, because it runs for client requests. It avoids `...common`, because V8 is much slower
    // at adding properties after a spread.
    member,
    standing: common.standing,
    clusterId: common.clusterId,
    bootCount: common.bootCount,
    disk: sources.disk.status,
    notReadyReason: notReadyReason(sources),
    warnings: warningsOf(sources, configuration, state),
    discovered:
      state.leader === undefined
        ? sources.peers.unknownPeers().map(({ id, address }) => ({ nodeId: nodeIdOf(id), address }))
        : [],
    initialVoters: lifecycle.kind === "initialized" ? lifecycle.bootstrap.configuration.voters.length : 0,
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
    configuration,
    configurationIndex,
    removedAt: own.removedAt,
    recoveryTarget: state.recoveryTarget,
    peers: peerStatuses(sources, configuration, (peer) => state.leaderState?.peers.get(peer)),
  };
}

function notReadyReason<Result>(sources: StatusSources<Result>): NotReady | undefined {
  const { standing, isSuspended, readiness, log } = sources;
  if (standing.kind === "closed" || standing.kind === "stopping") return standing.kind;
  if (isSuspended) return "suspended";
  if (readiness !== undefined) return readiness.notReadyReason(sources.brokenLinks);
  // No quorum depends on a plain client.
  if (standing.kind === "client") return undefined;
  return joinReason(sources) ?? { message: notRunningReason[log.lifecycle.kind] };
}

function joinReason<Result>({ standing, greetsItself }: StatusSources<Result>): NotReady | undefined {
  if (standing.kind === "joining" || standing.kind === "added")
    return { message: standing.search.reason.message };
  return greetsItself ? "unreached" : undefined;
}

function warningsOf<Result>(
  sources: StatusSources<Result>,
  configuration: Configuration,
  { leader, recoveryTarget }: RaftState,
): readonly WarningCondition[] {
  const { member, peers, readiness, own } = sources;
  const hasStopped = ({ nodeId }: BrokenLink): boolean =>
    membersOf(configuration).some(
      ({ id }) => nodeIdOf(id) === nodeId && isStopping(configuration, id, peers.helloOf(id)?.bootCount),
    );
  const warnings = sources.brokenLinks
    .filter((link) => !hasStopped(link))
    .map((link): WarningCondition => ({ code: "LINK_BROKEN", from: nodeIdOf(member), ...link }));
  warnings.push(...sources.warnings);
  if (recoveryTarget !== undefined) {
    warnings.push({ code: "RECOVERING", lost: "entries", untilIndex: recoveryTarget.lastIndex });
  }
  if (readiness?.isDiskStalled) warnings.push({ code: "DISK_STALLED" });
  if (isMember(configuration, member)) {
    if (leader === undefined && peers.isQuorumWiped()) warnings.push({ code: "QUORUM_LOST" });
  } else if (own.removedAt !== undefined) warnings.push({ code: "REMOVED", index: own.removedAt });
  else warnings.push(own.wasMember ? { code: "NOT_MEMBER" } : { code: "JOINING" });
  return warnings;
}

/** Returns true if the member has announced a stop since it last started. */
export function isStopping(
  { directives }: Configuration,
  id: MemberId,
  bootCount: number | undefined,
): boolean {
  return directives?.stopping.includes(`${id}/${bootCount}`) === true;
}

function candidateAddress<Result>(
  sources: StatusSources<Result>,
  { leader, vote }: RaftState,
): string | undefined {
  const isKnown = leader === undefined && vote !== undefined && vote !== sources.member;
  return isKnown ? addressOf(sources, vote) : undefined;
}

function snapshotStatus({ snapshots }: RaftState): LocalStatus["snapshot"] {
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
      supportedVersion: sources.peers.supportedVersionOf(peer.id),
      bootCount: sources.peers.helloOf(peer.id)?.bootCount,
      features: sources.peers.helloOf(peer.id)?.features,
      isVolatile: sources.peers.helloOf(peer.id)?.isVolatile === true,
      isDiskLow: sources.disk.hasReportedLow(peer.id),
      isRolledBack: sources.peers.isRolledBack(peer.id),
      priority: sources.peers.priorityOf(peer.id),
      ...progressStatus(progressOf(peer.id)),
    }));
}

function progressStatus(
  progress: Progress | undefined,
): Pick<PeerStatus, "lastResponseMs" | "readToken" | "matchIndex" | "mode" | "snapshot"> {
  const upload = progress?.upload;
  return {
    lastResponseMs: Number.isFinite(progress?.lastResponseMs) ? progress?.lastResponseMs : undefined,
    readToken: progress?.token,
    matchIndex: progress?.match,
    mode: progress?.mode,
    snapshot:
      upload === undefined
        ? undefined
        : {
            index: upload.header.lastIncluded.index,
            sentBytes: upload.offset,
            bytes: upload.header.bytes,
          },
  };
}

function addressOf<Result>(
  { member, ownAddress, peers }: StatusSources<Result>,
  wanted: MemberId,
): string | undefined {
  return wanted === member ? ownAddress : peers.addressOf(wanted);
}
