/** Trace lines for the steps of a Raft core: the input event and the resulting state. */
import type { Event, MemberId, Message, PeerMessage, RaftState, Role } from "@quorate/raft";
import { hashName, hashNumber, hashValue } from "../environment/hash.ts";
import type { TraceLine } from "../environment/trace.ts";

/** An event, and a copy of the main fields of the mutable core state. */
export class CoreStep implements TraceLine {
  readonly role: Role;
  readonly term: number;
  readonly vote: MemberId | undefined;
  readonly isRecovering: boolean;
  readonly appliedIndex: number;
  readonly commitIndex: number;
  readonly durableIndex: number;
  readonly lastIndex: number;
  readonly #event: Event;

  constructor(event: Event, state: RaftState) {
    this.#event = event;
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
    let mixed = hashName(hashValue(hash, this.#event), this.role);
    if (this.vote !== undefined) mixed = hashName(mixed, this.vote);
    mixed = hashNumber(mixed, this.isRecovering ? -this.term : this.term);
    mixed = hashNumber(hashNumber(mixed, this.appliedIndex), this.commitIndex);
    return hashNumber(hashNumber(mixed, this.durableIndex), this.lastIndex);
  }

  format(): string {
    return `${describeEvent(this.#event)} ⇒ ${describeState(this)}`;
  }
}

function describeState(state: CoreStep): string {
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
