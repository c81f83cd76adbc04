import { QuorateError } from "@quorate/base";
import { asIndex, asTerm } from "@quorate/raft";
import { describe, expect, it } from "vitest";
import { Waiters } from "../../../packages/raft/src/node/driver/waiters.ts";

function proposed(waiters: Waiters<string>, signal?: AbortSignal): { id: number; promise: Promise<unknown> } {
  let id = 0;
  const promise = waiters.proposal(signal, (given) => {
    id = given;
  });
  return { id, promise };
}

async function failureOf(promise: Promise<unknown>): Promise<QuorateError> {
  const error = await promise.then(
    () => undefined,
    (reason: unknown) => reason,
  );
  expect(error).toBeInstanceOf(QuorateError);
  return error as QuorateError;
}

describe("a waiter", () => {
  it("gets the result of its own entry", async () => {
    const waiters = new Waiters<string>();
    const { id, promise } = proposed(waiters);
    waiters.onProposalOutcome({ kind: "appended", id, index: asIndex(3), term: asTerm(2) });
    waiters.entryApplied(asIndex(3), asTerm(2), "done");
    await expect(promise).resolves.toEqual({ index: 3, term: 2, result: "done" });
    expect(waiters.size).toBe(0);
  });

  it("rejects with outcome none if its entry is overwritten", async () => {
    const waiters = new Waiters<string>();
    const { id, promise } = proposed(waiters);
    waiters.onProposalOutcome({ kind: "appended", id, index: asIndex(3), term: asTerm(2) });
    waiters.entryApplied(asIndex(3), asTerm(4), "someone else's");
    const error = await failureOf(promise);
    expect(error).toMatchObject({ code: "UNAVAILABLE", outcome: "none", retryable: true });
  });

  it("rejects with outcome unknown if leadership is lost after the append", async () => {
    const waiters = new Waiters<string>();
    const { id, promise } = proposed(waiters);
    waiters.onProposalOutcome({ kind: "appended", id, index: asIndex(3), term: asTerm(2) });
    waiters.leadershipLost(asIndex(2));
    expect(await failureOf(promise)).toMatchObject({ code: "UNAVAILABLE", outcome: "unknown" });
  });

  it.each([
    ["timedOut", true],
    ["superseded", false],
    ["leadershipLost", false],
  ] as const)("is told whether writes resumed after an aborted transfer (%s)", async (reason, hasResumed) => {
    const waiters = new Waiters<string>();
    const promise = waiters.transfer(undefined, (id) =>
      waiters.onTransferOutcome({ kind: "aborted", id, reason }, reason !== "leadershipLost"),
    );
    expect((await failureOf(promise)).message.includes("Writes have resumed.")).toBe(hasResumed);
  });

  it("keeps waiting for its result if leadership is lost after the commit", async () => {
    const waiters = new Waiters<string>();
    const { id, promise } = proposed(waiters);
    waiters.onProposalOutcome({ kind: "appended", id, index: asIndex(3), term: asTerm(2) });
    waiters.leadershipLost(asIndex(3));
    waiters.entryApplied(asIndex(3), asTerm(2), "done");
    expect(await promise).toMatchObject({ index: 3, result: "done" });
  });

  it("rejects with outcome unknown if a snapshot covers its unapplied entry", async () => {
    const waiters = new Waiters<string>();
    const early = proposed(waiters);
    const late = proposed(waiters);
    waiters.onProposalOutcome({ kind: "appended", id: early.id, index: asIndex(3), term: asTerm(2) });
    waiters.onProposalOutcome({ kind: "appended", id: late.id, index: asIndex(4), term: asTerm(2) });
    waiters.rejectCoveredBySnapshot(asIndex(3));
    expect(await failureOf(early.promise)).toMatchObject({ code: "UNAVAILABLE", outcome: "unknown" });
    waiters.entryApplied(asIndex(4), asTerm(2), "done");
    expect(await late.promise).toMatchObject({ index: 4, result: "done" });
  });

  it("rejects a read that would have to wait for a snapshot", async () => {
    const waiters = new Waiters<string>();
    let id = 0;
    const promise = waiters.read(undefined, (given) => {
      id = given;
    });
    const answer = { kind: "confirmed", id, index: asIndex(9), term: asTerm(2), asLeader: false } as const;
    waiters.onReadOutcome(answer, asIndex(3));
    waiters.rejectConfirmedReads();
    expect(await failureOf(promise)).toMatchObject({ code: "UNAVAILABLE", retryable: true, outcome: "none" });
    expect(waiters.size).toBe(0);
  });

  it("rejects a proposal made during a transfer only once the new leader is known", async () => {
    const waiters = new Waiters<string>();
    const { id, promise } = proposed(waiters);
    let isOver = false;
    promise
      .catch(() => {})
      .finally(() => {
        isOver = true;
      });
    waiters.onProposalOutcome({ kind: "refused", id, reason: "handedOver" });
    await Promise.resolve();
    expect([isOver, waiters.awaitsSuccessor, waiters.size]).toEqual([false, true, 1]);
    waiters.successorKnown();
    expect(await failureOf(promise)).toMatchObject({ code: "NOT_LEADER", outcome: "none", retryable: true });
    expect(waiters.size).toBe(0);
  });

  it("also waits for the new leader if the proposal arrives just after a transfer", async () => {
    const waiters = new Waiters<string>();
    const refuse = (): Promise<unknown> => {
      const { id, promise } = proposed(waiters);
      waiters.onProposalOutcome({ kind: "refused", id, reason: "notLeader" });
      return promise;
    };
    const handOver = async (isLeading: boolean): Promise<void> => {
      let id = 0;
      const transfer = waiters.transfer(undefined, (given) => {
        id = given;
      });
      waiters.onTransferOutcome({ kind: "handedOver", id }, isLeading);
      await transfer;
    };
    await handOver(true);
    expect(waiters.awaitsSuccessor, "a transfer to the leader itself has no successor").toBe(false);
    await handOver(false);
    const late = refuse();
    expect([waiters.awaitsSuccessor, waiters.size]).toEqual([true, 1]);
    waiters.successorKnown();
    expect(await failureOf(late)).toMatchObject({ code: "NOT_LEADER", outcome: "none" });
    void refuse().catch(() => {});
    expect(waiters.size, "proposals do not wait once the new leader is known").toBe(0);
  });

  it("rejects with outcome none if nothing was appended", async () => {
    const waiters = new Waiters<string>();
    const { id, promise } = proposed(waiters);
    waiters.onProposalOutcome({ kind: "refused", id, reason: "overloaded" });
    expect(await failureOf(promise)).toMatchObject({ code: "OVERLOADED", outcome: "none", retryable: true });
  });

  it("rejects with outcome unknown when aborted, and is cleaned up", async () => {
    const waiters = new Waiters<string>();
    const controller = new AbortController();
    const { id, promise } = proposed(waiters, controller.signal);
    controller.abort();
    expect(await failureOf(promise)).toMatchObject({ code: "ABORTED", outcome: "unknown" });
    waiters.onProposalOutcome({ kind: "refused", id, reason: "notLeader" });
    expect(waiters.size).toBe(0);
  });

  it("resolves a read only after its index is applied", async () => {
    const waiters = new Waiters<string>();
    let id = 0;
    let settled = false;
    const promise = waiters
      .read(undefined, (given) => {
        id = given;
      })
      .then((point) => {
        settled = true;
        return point;
      });
    waiters.onReadOutcome(
      { kind: "confirmed", id, index: asIndex(9), term: asTerm(1), asLeader: true },
      asIndex(8),
    );
    waiters.appliedUpTo(asIndex(8));
    await Promise.resolve();
    expect(settled).toBe(false);
    waiters.appliedUpTo(asIndex(9));
    await expect(promise).resolves.toMatchObject({ index: 9, asLeader: true });
  });

  it("rejects on shutdown, with outcome none for reads and unknown for writes", async () => {
    const waiters = new Waiters<string>();
    const write = proposed(waiters);
    const read = waiters.read(undefined, () => {});
    waiters.end((outcome) => new QuorateError("CLOSED", "Closed.", { outcome }));
    expect(await failureOf(write.promise)).toMatchObject({ code: "CLOSED", outcome: "unknown" });
    expect(await failureOf(read)).toMatchObject({ code: "CLOSED", outcome: "none" });
    expect(waiters.size).toBe(0);
  });
});
