import { QuorateError } from "@quorate/base";
import { asIndex, type MemberListing, type SurveyedNode } from "@quorate/raft";
import { describe, expect, it } from "vitest";
import {
  type Facts,
  type Observation,
  type Transition,
  to,
} from "../../../../packages/raft/src/node/joinAndLeave/contract.ts";
import { transition } from "../../../../packages/raft/src/node/joinAndLeave/transition.ts";
import { facts, follower, listing, peer, survey } from "./examples.ts";

const voter: Observation = { kind: "configured", as: "voter" };
const unconfirmed: Observation = { kind: "configured", as: "unconfirmed" };
const timer: Observation = { kind: "timer" };
const removedInLog = { removedAt: asIndex(9) };
const leaderless = { hasLeader: false };

/** Returns the last transition of a node that starts with data. */
function after(known: Partial<Facts>, ...observations: Observation[]): Transition {
  return observations.reduce(
    ({ state }, observation) => transition(state, observation, { ...facts, ...known }),
    to({ kind: "starting" }),
  );
}

const asks = ({ actions }: Transition): boolean => actions.some(({ kind }) => kind === "send");

describe("a running node asks the members", () => {
  it("never while it has a leader", () => {
    expect(asks(after({}, voter, timer, timer))).toBe(false);
  });

  it("after two checks without a leader, or after one if its log does not list it", () => {
    expect(asks(after(leaderless, voter, timer))).toBe(false);
    expect(asks(after(leaderless, voter, timer, timer))).toBe(true);
    expect(asks(after(leaderless, unconfirmed, timer))).toBe(true);
  });

  it("at once if its log removes it, and again if no member responds", () => {
    const failed: Observation = { kind: "failed", error: new QuorateError("TIMED_OUT", "No response.") };
    expect(asks(transition(after({}, voter).state, unconfirmed, { ...facts, ...removedInLog }))).toBe(true);
    expect(asks(after(removedInLog, unconfirmed))).toBe(true);
    expect(asks(after(removedInLog, unconfirmed, survey, failed, timer))).toBe(true);
  });
});

describe("a node whose log removes it", () => {
  it.each<[string, Partial<SurveyedNode>, Partial<MemberListing>]>([
    ["it was added again", {}, { self: "member" }],
    ["the list is from another cluster", { clusterId: "other" }, { clusterId: "other" }],
    ["the list is not committed", { commitIndex: 6 }, {}],
    ["only a node of another cluster has committed that index", { clusterId: "other" }, {}],
    ["only a node that is no member has committed that index", peer("d"), {}],
  ])("keeps running if %s", (_, node, list) => {
    const responses = [
      { ...survey, nodes: [{ ...follower, ...node }] },
      { ...listing, ...list },
    ];
    expect(after(removedInLog, unconfirmed, ...responses).state.kind).toBe("unconfirmed");
  });

  it("accepts its own commit index as proof", () => {
    const { state } = after(
      { ...removedInLog, commitIndex: 7 },
      unconfirmed,
      { ...survey, nodes: [] },
      listing,
    );
    expect(state.kind).toBe("removed");
  });

  it.each([
    [false, "absent", "fail"],
    [true, "removed", "fail"],
    [true, "absent", "rejoin"],
  ] as const)("acts after a delay (autopilot: %s, listed as %s: %s)", (hasAutopilot, self, kind) => {
    const confirmed = after({ ...removedInLog, hasAutopilot }, unconfirmed, survey, { ...listing, self });
    expect(confirmed.actions).toEqual([{ kind: "cancel" }, { kind: "setTimer", afterMs: 300 }]);
    expect(transition(confirmed.state, timer, facts).actions).toMatchObject([{ kind }]);
  });
});

it.each([
  [removedInLog, /entry 9 of its log/],
  [leaderless, /membership at entry 7 excludes it.*empty the directory/],
])("a removed node names the evidence (%o)", (known, message) => {
  expect(after(known, unconfirmed, timer, survey, listing, timer).actions).toMatchObject([
    {
      error: { code: "REMOVED", retryable: false, outcome: "none", message: expect.stringMatching(message) },
    },
  ]);
});
