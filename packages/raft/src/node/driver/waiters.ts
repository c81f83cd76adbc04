/** Tracks the pending requests of a node's callers. Every request settles, at the latest when the node stops. */

import { InFlightMap, onAbort, QuorateError, unreachable } from "@quorate/base";
import type {
  MembershipOutcome,
  MembershipRefusal,
  ProposalOutcome,
  ReadOutcome,
  RefusalReason,
  TransferAbort,
  TransferOutcome,
} from "../../core/contract.ts";
import { type LogState, newestConfiguration, termAt } from "../../core/log.ts";
import { isJoint } from "../../core/quorum.ts";
import type { ConfigurationAt, Index, Term } from "../../core/types.ts";
import type { Applied, ReadPoint } from "../raftNode.ts";

/** Settles the promise of one request. */
export interface Waiter<T> {
  resolve(value: T): void;
  reject(error: QuorateError): void;
}

interface Appended<Result> {
  readonly term: Term;
  readonly waiter: Waiter<Applied<Result>>;
}

interface PendingRead {
  readonly waiter: Waiter<ReadPoint>;
  /** See `expireReads`. */
  readonly deadlineMs: number;
  readonly needsMachine: boolean;
}

interface ConfirmedRead extends Omit<PendingRead, "needsMachine"> {
  readonly point: ReadPoint;
}

/** Maximum number of writes that wait for a new leader. Further writes are rejected immediately. */
const maxHandedOver = 65_536;

export class Waiters<Result> {
  #nextId = 1;
  /** Proposals for which the core has not reported an outcome. */
  readonly #proposed = new InFlightMap<number, Waiter<Applied<Result>>>();
  /** Proposals that are in the log but are not yet applied, keyed by log index. */
  readonly #appended = new InFlightMap<Index, Appended<Result>>();
  /** Reads that are waiting for a read index. */
  readonly #reading = new InFlightMap<number, PendingRead>();
  /** True from the end of a leadership transfer until the new leader is known. */
  #awaitsSuccessor = false;
  /**
   * Proposals whose rejection is delayed until the new leader is known, so that their callers can retry on that leader.
   */
  #handedOver: Waiter<Applied<Result>>[] = [];
  readonly #transferring = new Map<number, Waiter<void>>();
  /** Reads that wait for their read index to be applied. The list is unsorted, because it is short. */
  #confirmed: ConfirmedRead[] = [];
  /** No read has an earlier deadline. */
  #nextExpiryMs = Infinity;

  /** Number of pending requests. */
  get size(): number {
    const proposals = this.#proposed.size + this.#appended.size + this.#handedOver.length;
    return proposals + this.#reading.size + this.#confirmed.length + this.#transferring.size;
  }

  proposal(signal: AbortSignal | undefined, start: (id: number) => void): Promise<Applied<Result>> {
    const id = this.#nextId++;
    return waiting(signal, "unknown", (waiter) => {
      this.#proposed.set(id, waiter);
      start(id);
    });
  }

  read(
    signal: AbortSignal | undefined,
    start: (id: number) => void,
    deadlineMs: number = Infinity,
    needsMachine: boolean = true,
  ): Promise<ReadPoint> {
    const id = this.#nextId++;
    this.#nextExpiryMs = Math.min(this.#nextExpiryMs, deadlineMs);
    return waiting(signal, "none", (waiter) => {
      this.#reading.set(id, { waiter, deadlineMs, needsMachine });
      start(id);
    });
  }

  /** Resolves when this node has stepped down for its successor. */
  transfer(signal: AbortSignal | undefined, start: (id: number) => void): Promise<void> {
    const id = this.#nextId++;
    return waiting(signal, "unknown", (waiter) => {
      this.#transferring.set(id, waiter);
      start(id);
    });
  }

  onProposalOutcome(outcome: ProposalOutcome): void {
    const waiter = this.#proposed.get(outcome.id);
    if (waiter === undefined) return;
    this.#proposed.delete(outcome.id);
    if (outcome.kind === "appended") this.#appended.set(outcome.index, { term: outcome.term, waiter });
    else if (this.#mayWaitForSuccessor(outcome.reason)) this.#handedOver.push(waiter);
    else waiter.reject(refusal(outcome.reason));
  }

  /** Proposals that arrive just after a transfer also wait for the new leader. */
  #mayWaitForSuccessor(reason: RefusalReason): boolean {
    if (reason === "handedOver") this.#awaitsSuccessor = true;
    return this.#awaitsSuccessor && isNotLeader(reason) && this.#handedOver.length < maxHandedOver;
  }

  /** `isLeading` is true if this node is still the leader, as after a transfer to itself. */
  onTransferOutcome(outcome: TransferOutcome, isLeading: boolean): void {
    const waiter = this.#transferring.get(outcome.id);
    if (waiter === undefined) return;
    this.#transferring.delete(outcome.id);
    if (outcome.kind === "handedOver") {
      if (!isLeading) this.#awaitsSuccessor = true;
      waiter.resolve();
    } else waiter.reject(transferError(outcome));
  }

  get awaitsSuccessor(): boolean {
    return this.#awaitsSuccessor;
  }

  /** Called when the new leader is known or the wait has timed out. */
  successorKnown(): void {
    this.#awaitsSuccessor = false;
    const waiters = this.#handedOver;
    this.#handedOver = [];
    for (const waiter of waiters) waiter.reject(refusal("handedOver"));
  }

  onReadOutcome(outcome: ReadOutcome, appliedIndex: Index): void {
    const read = this.#reading.get(outcome.id);
    if (read === undefined) return;
    const { waiter, deadlineMs, needsMachine } = read;
    this.#reading.delete(outcome.id);
    if (outcome.kind === "refused") {
      waiter.reject(refusal(outcome.reason));
      return;
    }
    const { index, term, asLeader } = outcome;
    const point = { index, term, asLeader };
    if (index <= appliedIndex || (asLeader && !needsMachine)) waiter.resolve(point);
    else this.#confirmed.push({ waiter, deadlineMs, point });
  }

  /** Rejects the reads whose deadline has passed, so that their callers can ask another node. */
  expireReads(nowMs: number): void {
    if (nowMs < this.#nextExpiryMs) return;
    this.#nextExpiryMs = Infinity;
    let error: QuorateError | undefined;
    const expire = ({ waiter, deadlineMs }: PendingRead | ConfirmedRead): boolean => {
      if (deadlineMs > nowMs) {
        this.#nextExpiryMs = Math.min(this.#nextExpiryMs, deadlineMs);
        return false;
      }
      error ??= notCurrent();
      waiter.reject(error);
      return true;
    };
    for (const [id, read] of this.#reading) if (expire(read)) this.#reading.delete(id);
    this.#confirmed = this.#confirmed.filter((read) => !expire(read));
  }

  entryApplied(index: Index, term: Term, result: Result): void {
    const appended = this.#appended.get(index);
    if (appended === undefined) return;
    this.#appended.delete(index);
    if (appended.term === term) appended.waiter.resolve({ index, term, result });
    else appended.waiter.reject(lost());
  }

  appliedUpTo(appliedIndex: Index): void {
    if (this.#confirmed.length === 0) return;
    const ready = this.#confirmed.filter((read) => read.point.index <= appliedIndex);
    if (ready.length === 0) return;
    this.#confirmed = this.#confirmed.filter((read) => read.point.index > appliedIndex);
    for (const read of ready) read.waiter.resolve(read.point);
  }

  /**
   * Rejects reads that would have to wait for a snapshot, because another node can serve them sooner
   * (RATIS-2511).
   */
  rejectConfirmedReads(): void {
    const reads = this.#confirmed;
    this.#confirmed = [];
    for (const { waiter } of reads) waiter.reject(refusal("receivingSnapshot"));
  }

  /** Rejects the proposals that an installed snapshot covers, because their results are unknown. */
  rejectCoveredBySnapshot(upTo: Index): void {
    for (const [index, { waiter }] of [...this.#appended]) {
      if (index > upTo) continue;
      this.#appended.delete(index);
      waiter.reject(
        new QuorateError(
          "UNAVAILABLE",
          "This node installed a snapshot before it applied the write, so the outcome is unknown. " +
            "Use a session, which retries safely.",
          { retryable: true, outcome: "unknown" },
        ),
      );
    }
  }

  /**
   * Rejects the proposals after `commitIndex`, because the next leader may or may not commit them. Committed proposals
   * keep waiting for their results.
   */
  leadershipLost(commitIndex: Index): void {
    // All proposals share one error, because capturing thousands of stack traces would delay the election.
    let error: QuorateError | undefined;
    for (const [index, { waiter }] of [...this.#appended]) {
      if (index <= commitIndex) continue;
      this.#appended.delete(index);
      error ??= new QuorateError(
        "UNAVAILABLE",
        "This node lost leadership while the write was in flight, so the outcome is unknown. " +
          "Use a session, which retries safely.",
        { retryable: true, outcome: "unknown" },
      );
      waiter.reject(error);
    }
  }

  /** Rejects all waiters when the node stops. */
  end(error: (outcome: "none" | "unknown") => QuorateError): void {
    const reads = [...this.#reading.values(), ...this.#confirmed].map((read) => read.waiter);
    const notAppended = [...this.#handedOver];
    const proposals = [
      ...this.#transferring.values(),
      ...this.#proposed.values(),
      ...[...this.#appended.values()].map((entry) => entry.waiter),
    ];
    this.#reading.clear();
    this.#confirmed = [];
    this.#proposed.clear();
    this.#appended.clear();
    this.#handedOver = [];
    this.#transferring.clear();
    for (const waiter of [...reads, ...notAppended]) waiter.reject(error("none"));
    for (const waiter of proposals) waiter.reject(error("unknown"));
  }
}

function waiting<T>(
  signal: AbortSignal | undefined,
  outcomeOfAbort: "none" | "unknown",
  register: (waiter: Waiter<T>) => void,
): Promise<T> {
  return new Promise<T>((resolve, reject) => {
    if (signal?.aborted) {
      reject(aborted("none", signal));
      return;
    }
    // An aborted waiter stays registered until its outcome arrives. This is safe, because the outcome arrives within a
    // bounded time and settling a promise twice is harmless.
    const removeListener = onAbort(signal, () => reject(aborted(outcomeOfAbort, signal)));
    register({
      resolve(value) {
        removeListener();
        resolve(value);
      },
      reject(error) {
        removeListener();
        reject(error);
      },
    });
  });
}

function aborted(outcome: "none" | "unknown", signal: AbortSignal | undefined): QuorateError {
  return new QuorateError("ABORTED", "The operation was aborted.", {
    outcome,
    cause: signal?.reason,
  });
}

export function notCurrent(): QuorateError {
  const message =
    "This node is not current, because it does not get the latest changes in time. Try another node.";
  return new QuorateError("UNAVAILABLE", message, { retryable: true });
}

function lost(): QuorateError {
  return new QuorateError(
    "UNAVAILABLE",
    "The write had no effect, because a new leader overwrote its log entry.",
    {
      retryable: true,
    },
  );
}

function transferError(outcome: Exclude<TransferOutcome, { kind: "handedOver" }>): QuorateError {
  const { reason } = outcome;
  switch (reason) {
    case "notLeader":
    case "overloaded":
      return refusal(reason);
    case "noOtherVoter":
      return new QuorateError("TRANSFER_FAILED", "There is no other voter to transfer leadership to.");
    case "notVoter":
      return new QuorateError(
        "TRANSFER_FAILED",
        "The target cannot become leader, because it is not a voter.",
      );
    default:
      return new QuorateError("TRANSFER_FAILED", abortMessages[reason], {
        // The target may have been told to campaign already, and can still win.
        outcome: "unknown",
        retryable: true,
      });
  }
}

const abortMessages: Readonly<Record<TransferAbort, string>> = {
  timedOut:
    "The target did not take over within an election timeout, so this node is still the leader. Writes have resumed.",
  superseded: "A newer leadership transfer replaced this one.",
  targetLost: "The target disconnected, so this node is still the leader. Writes have resumed.",
  targetRemoved: "The target is no longer a voter, so this node is still the leader. Writes have resumed.",
  leadershipLost: "This node lost leadership before the transfer completed.",
};

function isNotLeader(reason: RefusalReason): boolean {
  return reason === "notLeader" || reason === "handedOver";
}

function refusal(reason: RefusalReason): QuorateError {
  switch (reason) {
    case "notLeader":
    case "handedOver":
      return new QuorateError("NOT_LEADER", "This node is not the leader, or cannot reach the leader.", {
        retryable: true,
      });
    case "receivingSnapshot":
      return new QuorateError(
        "UNAVAILABLE",
        "This node is catching up from a snapshot. Read from another node.",
        { retryable: true },
      );
    case "overloaded":
      return new QuorateError("OVERLOADED", "This node has too many requests in flight. Try again later.", {
        retryable: true,
      });
    default:
      return unreachable(reason);
  }
}

interface AppendedChange {
  readonly index: Index;
  /** The term of the appended entry. If the log has a different term at `index`, the entry was overwritten. */
  readonly term: Term;
  readonly waiter: Waiter<ConfigurationAt>;
}

export class MembershipWaiters {
  #nextId = 1;
  readonly #requested = new Map<number, Waiter<ConfigurationAt>>();
  #appended: readonly AppendedChange[] = [];

  request(signal: AbortSignal | undefined, start: (id: number) => void): Promise<ConfigurationAt> {
    const id = this.#nextId++;
    return waiting(signal, "unknown", (waiter) => {
      this.#requested.set(id, waiter);
      start(id);
    });
  }

  onOutcome(outcome: MembershipOutcome): void {
    const waiter = this.#requested.get(outcome.id);
    if (waiter === undefined) return;
    this.#requested.delete(outcome.id);
    if (outcome.kind === "refused") waiter.reject(membershipError(outcome.reason));
    else this.#appended = [...this.#appended, { index: outcome.index, term: outcome.term, waiter }];
  }

  /**
   * Called after each turn. Resolves the changes that are committed, once the configuration is no longer
   * joint. Does not wait for learners to be promoted.
   */
  progressed(log: LogState, commitIndex: Index): void {
    if (this.#appended.length === 0) return;
    const effective = newestConfiguration(log);
    if (commitIndex < effective.index || isJoint(effective.configuration)) return;
    const isOver = ({ index, term }: AppendedChange): boolean =>
      index <= effective.index && termAt(log, index) === term;
    const over = this.#appended.filter(isOver);
    this.#appended = this.#appended.filter((one) => !isOver(one));
    for (const { waiter } of over) waiter.resolve(effective);
  }

  /** Rejects the pending changes. Their outcome is unknown, because the next leader may complete or overwrite them. */
  leadershipLost(): void {
    const begun = this.#appended;
    this.#appended = [];
    for (const { waiter } of begun) {
      waiter.reject(
        new QuorateError(
          "UNAVAILABLE",
          "This node lost leadership during the membership change. " +
            "With ifIndex, the change is safe to repeat.",
          { retryable: true, outcome: "unknown" },
        ),
      );
    }
  }

  /** Rejects all waiters when the node stops. */
  end(error: (outcome: "none" | "unknown") => QuorateError): void {
    const waiters = [...this.#requested.values(), ...this.#appended.map(({ waiter }) => waiter)];
    this.#requested.clear();
    this.#appended = [];
    for (const waiter of waiters) waiter.reject(error("unknown"));
  }
}

const membershipMessages: Readonly<Record<Exclude<MembershipRefusal, "notLeader">, string>> = {
  notReady: "The new leader has not committed an entry yet. Try again shortly.",
  changing: "Another membership change is in progress. Try again when it has finished.",
  superseded: "The membership changed concurrently; list the members and try again.",
  quorumUnreachable:
    "The leader cannot reach a quorum of the remaining voters, so the cluster would become unavailable. " +
    "Restart or remove the unreachable members first.",
  isMember: "The node is already a member.",
  nameTaken: "A member with this node id already exists. Replace it, or remove it first.",
  unknownMember: "There is no such member.",
  unchanged: "The membership change would have no effect.",
  noVoterLeft: "The change would leave the cluster without a voter.",
  tooManyMembers: "A cluster can have at most 7 voters and 8 learners.",
};

function membershipError(reason: MembershipRefusal): QuorateError {
  if (reason === "notLeader") {
    return new QuorateError(
      "NOT_LEADER",
      "This node is not the leader. Only the leader can change the membership.",
      {
        retryable: true,
      },
    );
  }
  const retryable = reason === "notReady" || reason === "changing" || reason === "quorumUnreachable";
  return new QuorateError("MEMBERSHIP_CHANGE_REJECTED", membershipMessages[reason], { retryable });
}
