/** Assembles the status of a node from its parts. */

import type { NotReady, WarningCondition } from "@quorate/base";
import {
  asIndex,
  asTerm,
  type Configuration,
  configurationOf,
  isMember,
  type MemberId,
  membersOf,
  newestConfiguration,
  nodeIdOf,
  type Progress,
  type RaftState,
  type RecoveryTarget,
} from "../../core/index.ts";
import type { BrokenLink, LogStore, PeerAddress } from "../../ports/index.ts";
import type { DiskMonitor } from "../diskSpace.ts";
import type { CoreDriver } from "../driver/coreDriver.ts";
import { foundMembers, type StandingState } from "../joinAndLeave/contract.ts";
import type { LocalMembership } from "../joinAndLeave/localMembership.ts";
import type { PeerRegistry } from "../peers/registry.ts";
import type { LocalStatus, PeerStatus } from "../raftNode.ts";
import type { Readiness } from "./readiness.ts";
import { notRunningReason } from "./requestRefusal.ts";

export interface StatusSources {
  readonly member: MemberId;
  readonly log: LogStore;
  readonly driver: Pick<CoreDriver<unknown>, "state" | "appliedIndex"> | undefined;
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

const noIndex = asIndex(0);

/** This function must be fast, because it runs for client requests. `driver` is undefined until the core runs. */
export function localStatus(sources: StatusSources): LocalStatus {
  const { member, log, driver, standing } = sources;
  const { lifecycle } = log;
  const bootstrap = lifecycle.kind === "initialized" ? lifecycle.bootstrap : undefined;
  const lostTarget = lifecycle.kind === "metadataLost" ? lifecycle.recoveryTarget : undefined;
  const state = driver?.state;
  const newest = state && newestConfiguration(state.log);
  return {
    member,
    standing: standing.kind,
    clusterId: bootstrap?.clusterId,
    bootCount: log.bootCount,
    disk: sources.disk.status,
    notReadyReason: notReadyReason(sources),
    warnings: state ? runningWarnings(sources, state) : startingWarnings(sources, lostTarget),
    discovered: state ? discoveredPeers(sources, state) : foundMembers(standing),
    initialVoters: (state && bootstrap?.configuration.voters.length) ?? 0,
    role: state?.role ?? "follower",
    term: state?.currentTerm ?? asTerm(0),
    leader: state?.leader,
    leaderAddress: state?.leader && addressOf(sources, state.leader),
    candidateAddress: state && candidateAddress(sources, state),
    commitIndex: state?.commitIndex ?? noIndex,
    appliedIndex: driver?.appliedIndex ?? noIndex,
    lastIndex: state?.log.lastIndex ?? noIndex,
    durableIndex: state?.disk.durableIndex ?? noIndex,
    compactedIndex: state?.log.lastIncluded.index ?? noIndex,
    snapshot: state && snapshotStatus(state),
    configuration: newest?.configuration,
    configurationIndex: newest?.index ?? noIndex,
    removedAt: state && sources.own.removedAt,
    recoveryTarget: state ? state.recoveryTarget : lostTarget,
    peers: state ? peerStatuses(sources, state) : [],
  };
}

function discoveredPeers({ peers }: StatusSources, { leader }: RaftState): readonly PeerAddress[] {
  if (leader !== undefined) return [];
  return peers.unknownPeers().map(({ id, address }) => ({ nodeId: nodeIdOf(id), address }));
}

function notReadyReason(sources: StatusSources): NotReady | undefined {
  const { standing, isSuspended, readiness, log } = sources;
  if (standing.kind === "closed" || standing.kind === "stopping") return standing.kind;
  if (isSuspended) return "suspended";
  if (readiness !== undefined) return readiness.notReadyReason(sources.brokenLinks);
  // No quorum depends on a plain client.
  if (standing.kind === "client") return undefined;
  return joinReason(sources) ?? { message: notRunningReason[log.lifecycle.kind] };
}

function joinReason({ standing, greetsItself }: StatusSources): NotReady | undefined {
  if (standing.kind === "joining" || standing.kind === "added") {
    return { message: standing.search.reason.message };
  }
  return greetsItself ? "unreached" : undefined;
}

function startingWarnings(sources: StatusSources, lost: RecoveryTarget | undefined): WarningCondition[] {
  const warnings = [...sources.warnings];
  const reason = joinReason(sources);
  if (lost !== undefined) warnings.push({ code: "RECOVERING", lost: "metadata", untilIndex: lost.lastIndex });
  if (reason !== undefined) warnings.push({ code: "JOINING", reason });
  return warnings;
}

function runningWarnings(sources: StatusSources, state: RaftState): WarningCondition[] {
  const { leader, recoveryTarget } = state;
  const configuration = configurationOf(state.log);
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

function candidateAddress(sources: StatusSources, { leader, vote }: RaftState): string | undefined {
  const isKnown = leader === undefined && vote !== undefined && vote !== sources.member;
  return isKnown ? addressOf(sources, vote) : undefined;
}

function snapshotStatus({ snapshots }: RaftState): LocalStatus["snapshot"] {
  const { newest } = snapshots;
  return newest === undefined ? undefined : { index: newest.lastIncluded.index, bytes: newest.bytes };
}

function peerStatuses(sources: StatusSources, state: RaftState): readonly PeerStatus[] {
  return membersOf(configurationOf(state.log))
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
      ...progressStatus(state.leaderState?.peers.get(peer.id)),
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

function addressOf({ member, ownAddress, peers }: StatusSources, wanted: MemberId): string | undefined {
  return wanted === member ? ownAddress : peers.addressOf(wanted);
}
