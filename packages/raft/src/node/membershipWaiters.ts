import type { MembershipOutcome, MembershipRefusal } from "../core/contract.ts";
import { type LogState, newestConfiguration, termAt } from "../core/log.ts";
import { isJoint } from "../core/quorum.ts";
import type { ConfigurationAt, Index, Term } from "../core/types.ts";
import { QuorateError } from "../errors.ts";
import { type Waiter, waiting } from "./waiters.ts";

interface AppendedChange {
  readonly index: Index;
  /** Used to detect that another leader overwrote the entry at `index`. */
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
   * joint. It does not wait for learners to be promoted.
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

  /** The next leader may either complete or overwrite a pending change. */
  leadershipLost(): void {
    const begun = this.#appended;
    this.#appended = [];
    for (const { waiter } of begun) {
      waiter.reject(
        new QuorateError(
          "PROPOSAL_DROPPED",
          "This node lost leadership during the membership change. " +
            "List the members to check whether the change took effect.",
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
