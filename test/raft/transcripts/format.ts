/** Formats messages, entries, writes and states for transcripts. */
import { unreachable } from "@quorate/base";
import {
  type Configuration,
  decodeConfiguration,
  type Effects,
  type Entry,
  type Learner,
  type Member,
  type MemberId,
  type Message,
  type Persist,
  type Progress,
  type RaftState,
  type ReadOutcome,
} from "@quorate/raft";
import { type Disk, nameOf } from "../core/harness/cluster.ts";

function formatLearner({ id, promotes, replaces }: Learner): string {
  if (replaces !== undefined) return `learner ${nameOf(id)} to replace ${nameOf(replaces)}`;
  return `learner ${nameOf(id)}${promotes ? " to promote" : ""}`;
}

export function formatConfiguration({ voters, outgoing, learners }: Configuration): string {
  const names = (members: readonly Member[]): string =>
    members
      .map(({ id }) => nameOf(id))
      .sort()
      .join("");
  const joint = outgoing.length === 0 ? "" : ` joint with ${names(outgoing)}`;
  return `{${[`voters ${names(voters)}${joint}`, ...learners.map(formatLearner)].join(", ")}}`;
}

export function formatEntry({ index, term, kind, data }: Entry): string {
  if (kind === "configuration") return `${index}/t${term} ${formatConfiguration(decodeConfiguration(data)!)}`;
  return `${index}/t${term} ${kind === "command" ? new TextDecoder().decode(data) : kind}`;
}

export function formatEntries(entries: readonly Entry[]): string {
  return `[${entries.map(formatEntry).join(", ")}]`;
}

export function formatMessage(message: Message): string {
  const head = `${message.kind} t${message.term}`;
  switch (message.kind) {
    case "preVoteRequest":
    case "timeoutNow":
      return `${head} last ${message.lastIndex}/t${message.lastTerm}`;
    case "voteRequest": {
      const flag = message.transfer ? " for a transfer" : "";
      return `${head} last ${message.lastIndex}/t${message.lastTerm}${flag}`;
    }
    case "preVoteResponse":
    case "voteResponse":
      return `${head} ${message.granted ? "granted" : "refused"}`;
    case "appendRequest": {
      const { prevIndex, prevTerm, commitIndex, entries, epoch } = message;
      return `${head} epoch ${epoch} prev ${prevIndex}/t${prevTerm} commit ${commitIndex} ${formatEntries(entries)}`;
    }
    case "appendResponse": {
      const { result, epoch } = message;
      if (result.kind === "matched") return `${head} epoch ${epoch} matched ${result.matchIndex}`;
      const { rejectedIndex, hintIndex, hintTerm } = result;
      return `${head} epoch ${epoch} rejected ${rejectedIndex} hint ${hintIndex}/t${hintTerm}`;
    }
    case "heartbeat":
      return `${head} epoch ${message.epoch} commit ${message.commitIndex} token ${message.token}`;
    case "heartbeatResponse":
      return `${head} epoch ${message.epoch} token ${message.token}`;
    case "snapshotChunk": {
      const { header, offset, data, epoch } = message;
      const { lastIncluded, bytes } = header;
      const part = data.length === 0 ? `offset query at ${offset}` : `${offset}..${offset + data.length}`;
      return `${head} epoch ${epoch} of ${lastIncluded.index}/t${lastIncluded.term} ${part} of ${bytes} bytes`;
    }
    case "snapshotResponse":
      return `${head} epoch ${message.epoch} of ${message.index} has ${message.offset} bytes`;
    case "readIndexRequest":
      return `${head} request ${message.requestId.bootCount}.${message.requestId.counter}`;
    case "readIndexResponse":
      return `${head} request ${message.requestId.bootCount}.${message.requestId.counter} index ${message.readIndex}`;
    default:
      return unreachable(message);
  }
}

function formatVote(vote: MemberId | undefined): string {
  return vote === undefined ? "no vote" : `vote ${nameOf(vote)}`;
}

function formatWrite({ term, vote, recoveryTarget, truncateFrom, entries }: Persist): string {
  const cut = truncateFrom === undefined ? "" : `, truncate from ${truncateFrom}`;
  const added = entries.length === 0 ? "" : `, ${formatEntries(entries)}`;
  const below =
    recoveryTarget === undefined
      ? ""
      : `, recovery target ${recoveryTarget.lastIndex}/t${recoveryTarget.lastTerm}`;
  return `t${term}, ${formatVote(vote)}${below}${cut}${added}`;
}

function formatRead(read: ReadOutcome): string {
  if (read.kind === "refused") return `read ${read.id} refused: ${read.reason}`;
  return `read ${read.id} may be served at index ${read.index}${read.asLeader ? "" : ", confirmed by the leader"}`;
}

function formatOutcomes({ transfers, proposals, memberships }: Effects): string[] {
  const format = (
    what: string,
    outcome: Effects["transfers" | "proposals" | "memberships"][number],
  ): string => {
    const request = `${what} ${outcome.id}`;
    if (outcome.kind === "appended") return `appends ${request} at ${outcome.index}/t${outcome.term}`;
    if (outcome.kind === "handedOver") return `completes ${request}`;
    return `${outcome.kind === "refused" ? "refuses" : "aborts"} ${request}: ${outcome.reason}`;
  };
  return [
    ...transfers.map((outcome) => format("transfer", outcome)),
    ...proposals.map((outcome) => format("proposal", outcome)),
    ...memberships.map((outcome) => format("change", outcome)),
  ];
}

/** Formats the effects of one turn, one per line. */
export function formatEffects(
  name: string,
  effects: Effects,
  commitBefore: number,
  isLost: (to: string, message: Message) => boolean,
): string[] {
  const lines: string[] = [];
  const { roleChange, reads, persist, send, commitIndex } = effects;
  if (roleChange !== undefined) {
    const { role, term, leader } = roleChange;
    const of =
      role === "follower" ? (leader === undefined ? " without a leader" : ` of ${nameOf(leader)}`) : "";
    lines.push(`${name} is ${role}${of} in t${term}`);
  }
  lines.push(...formatOutcomes(effects).map((outcome) => `${name} ${outcome}`));
  if (commitIndex > commitBefore) lines.push(`${name} commits up to ${commitIndex}`);
  for (const read of reads) lines.push(`${name} ${formatRead(read)}`);
  for (const { to, message } of send) {
    const lost = isLost(nameOf(to), message) ? " (lost)" : "";
    lines.push(`${name}→${nameOf(to)} ${formatMessage(message)}${lost}`);
  }
  lines.push(...formatSnapshot(name, effects));
  if (persist !== undefined) lines.push(`${name} begins write ${persist.sequence}: ${formatWrite(persist)}`);
  return lines;
}

function formatSnapshot(
  name: string,
  { snapshots, chunkLoads, chunks, install, compactTo }: Effects,
): string[] {
  const lines = snapshots.map(
    ({ kind, peer, header }) =>
      `${name} sends snapshot ${header.lastIncluded.index} to ${nameOf(peer)}: ${kind}`,
  );
  for (const { offset, bytes } of chunkLoads) lines.push(`${name} reads ${offset}..${offset + bytes} of it`);
  for (const { message } of chunks) {
    const { offset, data, header } = message;
    lines.push(
      data.length === 0
        ? `${name} checks how much of snapshot ${header.lastIncluded.index} it has`
        : `${name} stores ${offset}..${offset + data.length} of it`,
    );
  }
  if (install !== undefined) lines.push(`${name} begins to install snapshot ${install.lastIncluded.index}`);
  if (compactTo !== undefined) lines.push(`${name} compacts its log up to ${compactTo}`);
  return lines;
}

export function formatState(name: string, state: RaftState, isUp: boolean): string {
  if (!isUp) return `${name} is down`;
  const { role, currentTerm, vote, leader, commitIndex, log, disk, recoveryTarget } = state;
  const follows = leader === undefined ? "no leader" : `leader ${nameOf(leader)}`;
  const recovering =
    recoveryTarget === undefined
      ? ""
      : `, recovering until ${recoveryTarget.lastIndex}/t${recoveryTarget.lastTerm}`;
  const ends = `last ${log.lastIndex}, durable ${disk.durableIndex}, commit ${commitIndex}`;
  return `${name} ${role} t${currentTerm}, ${formatVote(vote)}, ${follows}, ${ends}${recovering}`;
}

export function formatDisk(name: string, { term, vote, entries }: Disk): string {
  return `${name} on disk: t${term}, ${formatVote(vote)}, ${formatEntries(entries)}`;
}

export function formatProgress({ id, mode, match, next, inflight, epoch }: Progress): string {
  const window = inflight.map(({ lastIndex }) => lastIndex).join(" ");
  return `${nameOf(id)} ${mode} epoch ${epoch}, match ${match}, next ${next}, in flight [${window}]`;
}
