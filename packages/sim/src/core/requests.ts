/**
 * Tracks the pending writes and reads of one Raft core, and reports their results through callbacks. Each request
 * completes at most once. The requests of a crashed process never complete.
 */
import type { Entry, Index, ProposalOutcome, ReadOutcome, RefusalReason, Term } from "@quorate/raft";
import type { Listed } from "../cluster/listMachine.ts";

export type WriteEnd =
  | { readonly kind: "applied"; readonly index: Index; readonly result: Listed }
  /** The write had no effect. */
  | { readonly kind: "none"; readonly reason: RefusalReason | "another leader's entry took its place" }
  | { readonly kind: "unknown"; readonly reason: "leadership was lost" | "a snapshot took its place" };

export type ReadEnd =
  | { readonly kind: "confirmed"; readonly index: Index; readonly asLeader: boolean }
  | { readonly kind: "refused"; readonly reason: RefusalReason };

type Callback<End> = (end: End) => void;

interface AppendedWrite {
  readonly term: Term;
  readonly callback: Callback<WriteEnd>;
}

interface ConfirmedRead {
  readonly end: Extract<ReadEnd, { kind: "confirmed" }>;
  readonly callback: Callback<ReadEnd>;
}

export class CoreRequests {
  private lastId = 0;
  private readonly proposed = new Map<number, Callback<WriteEnd>>();
  private readonly appended = new Map<Index, AppendedWrite>();
  private readonly reading = new Map<number, Callback<ReadEnd>>();
  private confirmed: ConfirmedRead[] = [];

  /** Registers a write and returns its proposal id. */
  write(callback: Callback<WriteEnd>): number {
    this.lastId += 1;
    this.proposed.set(this.lastId, callback);
    return this.lastId;
  }

  read(callback: Callback<ReadEnd>): number {
    this.lastId += 1;
    this.reading.set(this.lastId, callback);
    return this.lastId;
  }

  onProposalOutcome(outcome: ProposalOutcome): void {
    const callback = this.proposed.get(outcome.id);
    if (callback === undefined) return;
    this.proposed.delete(outcome.id);
    if (outcome.kind === "appended") this.appended.set(outcome.index, { term: outcome.term, callback });
    else callback({ kind: "none", reason: outcome.reason });
  }

  onReadOutcome(outcome: ReadOutcome, appliedIndex: Index): void {
    const callback = this.reading.get(outcome.id);
    if (callback === undefined) return;
    this.reading.delete(outcome.id);
    if (outcome.kind === "refused") {
      callback({ kind: "refused", reason: outcome.reason });
      return;
    }
    const { index, asLeader } = outcome;
    const end = { kind: "confirmed", index, asLeader } as const;
    if (index <= appliedIndex) callback(end);
    else this.confirmed.push({ end, callback });
  }

  entryApplied({ index, term }: Entry, result: Listed): void {
    const write = this.appended.get(index);
    if (write === undefined) return;
    this.appended.delete(index);
    if (write.term === term) write.callback({ kind: "applied", index, result });
    else write.callback({ kind: "none", reason: "another leader's entry took its place" });
  }

  appliedUpTo(appliedIndex: Index): void {
    if (this.confirmed.length === 0) return;
    const ready = this.confirmed.filter(({ end }) => end.index <= appliedIndex);
    if (ready.length === 0) return;
    this.confirmed = this.confirmed.filter(({ end }) => end.index > appliedIndex);
    for (const { end, callback } of ready) callback(end);
  }

  /** Refuses the reads that would have to wait for an incoming snapshot, so that clients can try another node. */
  readElsewhere(): void {
    const reads = this.confirmed;
    this.confirmed = [];
    for (const { callback } of reads) callback({ kind: "refused", reason: "receivingSnapshot" });
  }

  /** Ends the writes whose entries were replaced by a snapshot. */
  replacedBySnapshot(upTo: Index): void {
    for (const [index, { callback }] of [...this.appended]) {
      if (index > upTo) continue;
      this.appended.delete(index);
      callback({ kind: "unknown", reason: "a snapshot took its place" });
    }
  }

  /** Ends all appended writes. Their outcome is unknown, because the next leader may still commit their entries. */
  leadershipLost(): void {
    const lost = [...this.appended.values()];
    this.appended.clear();
    for (const { callback } of lost) callback({ kind: "unknown", reason: "leadership was lost" });
  }
}
