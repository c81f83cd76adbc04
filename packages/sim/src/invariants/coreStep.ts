/** Trace lines for the steps of a Raft core: the input event and the resulting state. */
import type { Event, MemberId, RaftState, Role } from "@quorate/raft";
import { hashName, hashNumber } from "../world/mix.ts";
import type { TraceLine } from "../world/trace.ts";
import { hashEvent } from "./mixEvent.ts";
import { describeEvent, describeState } from "./words.ts";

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
