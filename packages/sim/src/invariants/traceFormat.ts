/** Trace lines for the steps of a Raft core: the input event and the resulting state. */
import type { Event, MemberId, Message, PeerMessage, RaftState, Role } from "@quorate/raft";
import { hashBytes, hashName, hashNumber, hashValue } from "../world/hash.ts";
import type { TraceLine } from "../world/trace.ts";

/** A copy of the main fields of the mutable core state. */
export interface StateSummary {
  readonly role: Role;
  readonly term: number;
  readonly vote: MemberId | undefined;
  readonly isRecovering: boolean;
  readonly appliedIndex: number;
  readonly commitIndex: number;
  readonly durableIndex: number;
  readonly lastIndex: number;
}

export class CoreStep implements TraceLine, StateSummary {
  readonly role: Role;
  readonly term: number;
  readonly vote: MemberId | undefined;
  readonly isRecovering: boolean;
  readonly appliedIndex: number;
  readonly commitIndex: number;
  readonly durableIndex: number;
  readonly lastIndex: number;
  private readonly event: Event;

  constructor(event: Event, state: RaftState) {
    this.event = event;
    this.role = state.role;
    this.term = state.currentTerm;
    this.vote = state.vote;
    this.isRecovering = state.recoveryTarget !== undefined;
    this.appliedIndex = state.appliedIndex;
    this.commitIndex = state.commitIndex;
    this.durableIndex = state.disk.durableIndex;
    this.lastIndex = state.log.lastIndex;
  }

  hash(hash: number): number {
    let mixed = hashName(hashEvent(hash, this.event), this.role);
    if (this.vote !== undefined) mixed = hashName(mixed, this.vote);
    mixed = hashNumber(mixed, this.isRecovering ? -this.term : this.term);
    mixed = hashNumber(hashNumber(mixed, this.appliedIndex), this.commitIndex);
    return hashNumber(hashNumber(mixed, this.durableIndex), this.lastIndex);
  }

  format(): string {
    return `${describeEvent(this.event)} ⇒ ${describeState(this)}`;
  }
}

function describeState(state: StateSummary): string {
  const { role, term, vote, isRecovering, appliedIndex, commitIndex, durableIndex, lastIndex } = state;
  const votes = vote === undefined ? "" : ` vote ${short(vote)}`;
  return (
    `${role} t${term}${votes}${isRecovering ? " recovering" : ""} applied ${appliedIndex} commit ${commitIndex} ` +
    `durable ${durableIndex} last ${lastIndex}`
  );
}

function describeEvent(event: Event): string {
  switch (event.kind) {
    case "received":
      return `${short(event.from)}: ${describeMessage(event.message)}`;
    case "proposed":
      return `proposed #${event.id}`;
    case "readRequested":
      return `read requested #${event.id}`;
    case "persisted":
      return `write ${event.sequence} durable`;
    case "loaded":
      return `loaded ${event.entries.length} from ${event.load.from}`;
    case "applied":
      return `applied up to ${event.upTo}`;
    case "transferRequested":
      return `transfer requested #${event.id}${event.target === undefined ? "" : ` to ${short(event.target)}`}`;
    case "peerLost":
      return `${short(event.peer)} closed its connection`;
    default:
      return event.kind;
  }
}

export function describeMessage(message: Message | PeerMessage): string {
  switch (message.kind) {
    case "appendRequest": {
      const { term, epoch, prevIndex, prevTerm, entries, commitIndex } = message;
      return `append t${term} e${epoch} after ${prevIndex}/t${prevTerm} +${entries.length} commit ${commitIndex}`;
    }
    case "appendResponse": {
      const { term, epoch, result } = message;
      const text =
        result.kind === "matched"
          ? `matched ${result.matchIndex}`
          : `rejected ${result.rejectedIndex}, hint ${result.hintIndex}/t${result.hintTerm}`;
      return `append response t${term} e${epoch} ${text}`;
    }
    case "heartbeat":
      return `heartbeat t${message.term} e${message.epoch} commit ${message.commitIndex} token ${message.token}`;
    case "heartbeatResponse":
      return `heartbeat response t${message.term} e${message.epoch} token ${message.token}`;
    case "preVoteRequest":
    case "timeoutNow":
      return `${message.kind} t${message.term} last ${message.lastIndex}/t${message.lastTerm}`;
    case "voteRequest": {
      const { term, lastIndex, lastTerm, transfer } = message;
      return `${message.kind} t${term} last ${lastIndex}/t${lastTerm}${transfer ? " for a transfer" : ""}`;
    }
    case "preVoteResponse":
    case "voteResponse":
      return `${message.kind} t${message.term} ${message.granted ? "granted" : "refused"}`;
    case "readIndexRequest":
      return `read index? t${message.term} #${message.requestId.bootCount}.${message.requestId.counter}`;
    case "readIndexResponse":
      return `read index ${message.readIndex} t${message.term} #${message.requestId.bootCount}.${message.requestId.counter}`;
    default:
      return message.kind;
  }
}

/** Shortens `a.9f86d081884c7d65` to `a`. */
function short(member: string): string {
  return member.split(".")[0] as string;
}

// Frequent events are hashed field by field, which is three times as fast as the generic traversal. The `OnlyFields`
// parameter types ensure that no field is omitted.

type Of<Kind extends Message["kind"]> = Extract<Message, { readonly kind: Kind }>;
type Append = Of<"appendRequest">;

function hashEvent(hash: number, event: Event): number {
  switch (event.kind) {
    case "received":
      return hashMessage(hashName(hashNumber(hash, 11), event.from), event.message);
    case "persisted":
      return hashNumber(hashNumber(hash, 12), event.sequence);
    case "applied":
      return hashNumber(hashNumber(hash, 13), event.upTo);
    case "tick":
      return hashNumber(hash, 14);
    default:
      return hashValue(hash, event);
  }
}

function hashMessage(hash: number, message: Message): number {
  switch (message.kind) {
    case "appendRequest":
      return hashAppend(hashNumber(hash, 21), message);
    case "appendResponse":
      return hashAppendResponse(hashNumber(hash, 22), message);
    case "heartbeat":
      return hashHeartbeat(hashNumber(hash, 23), message);
    case "heartbeatResponse":
      return hashHeartbeatResponse(hashNumber(hash, 24), message);
    default:
      return hashValue(hash, message);
  }
}

function hashAppend(
  hash: number,
  append: OnlyFields<
    Append,
    "kind" | "term" | "epoch" | "prevIndex" | "prevTerm" | "commitIndex" | "entries"
  >,
): number {
  let mixed = hashNumber(hashNumber(hash, append.term), append.epoch);
  mixed = hashNumber(hashNumber(mixed, append.prevIndex), append.prevTerm);
  mixed = hashNumber(mixed, append.commitIndex);
  for (const entry of append.entries) mixed = hashEntry(mixed, entry);
  return mixed;
}

function hashEntry(
  hash: number,
  entry: OnlyFields<Append["entries"][number], "index" | "term" | "kind" | "data">,
): number {
  return hashBytes(hashName(hashNumber(hashNumber(hash, entry.index), entry.term), entry.kind), entry.data);
}

function hashAppendResponse(
  hash: number,
  { term, epoch, result }: OnlyFields<Of<"appendResponse">, "kind" | "term" | "epoch" | "result">,
): number {
  const mixed = hashNumber(hashNumber(hash, term), epoch);
  return result.kind === "matched" ? hashMatched(mixed, result) : hashValue(mixed, result);
}

function hashMatched(
  hash: number,
  matched: OnlyFields<Extract<Of<"appendResponse">["result"], { kind: "matched" }>, "kind" | "matchIndex">,
): number {
  return hashNumber(hash, matched.matchIndex);
}

function hashHeartbeat(
  hash: number,
  beat: OnlyFields<Of<"heartbeat">, "kind" | "term" | "epoch" | "commitIndex" | "token">,
): number {
  const mixed = hashNumber(hashNumber(hash, beat.term), beat.epoch);
  return hashNumber(hashNumber(mixed, beat.commitIndex), beat.token);
}

function hashHeartbeatResponse(
  hash: number,
  response: OnlyFields<Of<"heartbeatResponse">, "kind" | "term" | "epoch" | "token">,
): number {
  return hashNumber(hashNumber(hashNumber(hash, response.term), response.epoch), response.token);
}

/**
 * Equals `T` if `Known` lists all its fields. A new field in `T` causes a compile error until the field is listed in
 * `Known`.
 */
export type OnlyFields<T, Known extends keyof T> = T & Record<Exclude<keyof T, Known>, never>;
