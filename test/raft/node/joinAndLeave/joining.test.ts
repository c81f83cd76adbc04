import { QuorateError } from "@quorate/base";
import { describe, expect, it } from "vitest";
import type { Observation, Transition } from "../../../../packages/raft/src/node/joinAndLeave/contract.ts";
import { newSearch } from "../../../../packages/raft/src/node/joinAndLeave/joining.ts";
import { transition } from "../../../../packages/raft/src/node/joinAndLeave/transition.ts";
import { facts, survey } from "./examples.ts";

it("a node whose secret is refused says so, and stops only if it has a deadline", () => {
  const error = new QuorateError("UNAUTHENTICATED", "The secret is wrong.");
  const refused = (hasDeadline: boolean) =>
    transition(
      { kind: "joining", search: { ...newSearch, hasDeadline } },
      { ...survey, nodes: [], error },
      facts,
    );
  expect(refused(true).actions).toEqual([{ kind: "fail", error }]);
  expect(refused(false)).toMatchObject({
    state: { search: { reason: { message: expect.stringContaining(error.message) } } },
    actions: [{ kind: "log", level: "warn" }, { kind: "send" }],
  });
});

it.each(["TIMED_OUT", "UNAVAILABLE", "NOT_LEADER"] as const)(
  "a node without data does not warn of %s, which a restart of the members causes",
  (code) => {
    const error = new QuorateError(code, "No answer.", { retryable: true });
    const { actions } = transition({ kind: "joining", search: newSearch }, { kind: "failed", error }, facts);
    expect(actions).toMatchObject([{ kind: "log", level: "info" }, { kind: "send" }]);
  },
);

describe("a join with a deadline", () => {
  const code = "MEMBERSHIP_CHANGE_REJECTED";
  const busy = new QuorateError(code, "Another change is pending.", { retryable: true });
  const refused: Observation = { kind: "failed", error: new QuorateError(code, "The id is in use.") };
  const deadline: Observation = { kind: "timer" };
  const unanswered = (cause?: QuorateError): Observation => ({
    kind: "failed",
    error: new QuorateError("TIMED_OUT", "Timed out.", { retryable: true, outcome: "unknown", cause }),
  });

  it.each([
    ["a final refusal", [refused], { code, outcome: "none" }],
    ["no answer and a final refusal", [unanswered(), refused], { code, outcome: "unknown" }],
    [
      "refusals until the deadline",
      [unanswered(busy), deadline],
      { code, outcome: "unknown", message: expect.stringContaining(busy.message) },
    ],
    [
      "a refusal and silence",
      [unanswered(busy), unanswered(), deadline],
      { code: "TIMED_OUT", outcome: "unknown" },
    ],
  ])("says whether the node may have been added after %s", (_name, observations, error) => {
    let last: Transition = {
      state: { kind: "joining", search: { ...newSearch, hasDeadline: true } },
      actions: [],
    };
    for (const observation of [survey, ...observations]) last = transition(last.state, observation, facts);
    expect(last.actions).toMatchObject([{ kind: "fail", error }]);
  });
});
