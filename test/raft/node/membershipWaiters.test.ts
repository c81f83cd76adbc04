import { asIndex, asTerm, createState, type MembershipOutcome, type RaftState } from "@quorate/raft";
import { describe, expect, it } from "vitest";
import { MembershipWaiters } from "../../../packages/raft/src/node/driver/waiters.ts";
import { configurationFor, defaults, idOf } from "../core/harness/cluster.ts";

/** Returns a log whose newest configuration is entry 2, with the given term. */
function logWith(term: number): RaftState["log"] {
  const first = configurationFor(["a", "b"]);
  const second = configurationFor(["a", "b", "c"]);
  return createState(
    { ...defaults, self: idOf("a") },
    {
      term: asTerm(term),
      vote: undefined,
      recoveryTarget: undefined,
      lastIncluded: { index: asIndex(0), term: asTerm(0) },
      snapshot: undefined,
      lastIndex: asIndex(2),
      termRuns: [{ firstIndex: asIndex(1), term: asTerm(term) }],
      configurations: [
        { index: asIndex(0), configuration: first },
        { index: asIndex(2), configuration: second },
      ],
      bootCount: 1,
    },
    0,
  ).log;
}

function begun(waiters: MembershipWaiters): Promise<unknown> {
  let id = 0;
  const promise = waiters.request(undefined, (given) => {
    id = given;
  });
  const outcome: MembershipOutcome = { kind: "appended", id, index: asIndex(2), term: asTerm(3) };
  waiters.onOutcome(outcome);
  return promise;
}

describe("an appended membership change", () => {
  it("resolves when its entry is committed", async () => {
    const waiters = new MembershipWaiters();
    const promise = begun(waiters);
    waiters.progressed(logWith(3), asIndex(1));
    waiters.progressed(logWith(3), asIndex(2));
    await expect(promise).resolves.toMatchObject({ index: 2 });
  });

  it("does not resolve if another leader's entry commits at its index", async () => {
    const waiters = new MembershipWaiters();
    const promise = begun(waiters);
    waiters.progressed(logWith(4), asIndex(2));
    waiters.leadershipLost();
    await expect(promise).rejects.toMatchObject({ code: "UNAVAILABLE", outcome: "unknown" });
  });
});
