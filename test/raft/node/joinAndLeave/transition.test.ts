import { notice, QuorateError, type Standing, standings } from "@quorate/base";
import { asIndex, type MemberRequest } from "@quorate/raft";
import fc from "fast-check";
import { describe, expect, it } from "vitest";
import type {
  Action,
  Facts,
  Observation,
  StandingState,
  Transition,
} from "../../../../packages/raft/src/node/joinAndLeave/contract.ts";
import { firstStanding } from "../../../../packages/raft/src/node/joinAndLeave/start.ts";
import { transition } from "../../../../packages/raft/src/node/joinAndLeave/transition.ts";
import { hasFixedSeeds } from "../../../harness/settings.ts";
import { facts, follower, peer } from "./examples.ts";

const oneOf = fc.constantFrom;
const flag = fc.boolean();
const addresses = fc.subarray([..."bcd"].map(peer));
const clusterId = oneOf("own", "own", "own", "other");
const departure = oneOf("leave", "handOver", "none");
const error = fc
  .tuple(oneOf("TIMED_OUT", "MEMBERSHIP_CHANGE_REJECTED", "UNAUTHENTICATED", "REMOVED", "DATA_LOST"), flag)
  .map(([code, retryable]) => new QuorateError(code, "A failure.", { retryable }));
const nodes = fc.array(
  fc.record({
    nodeId: oneOf(follower.nodeId, peer("x").nodeId),
    address: oneOf(follower.address, peer("x").address),
    clusterId,
    isUnrelated: oneOf(false, false, true),
    isLeader: flag,
    commitIndex: oneOf(6, 7),
    warnings: fc.subarray([notice("QUORUM_LOST", "Any text.")]),
  }),
  { maxLength: 3 },
);
const search = fc.record({
  reason: oneOf(notice("JOINING", "Any text.")),
  members: addresses,
  hasDeadline: flag,
  clusterId: oneOf(undefined, "own"),
  quorumLostSinceMs: oneOf(undefined, 0),
});
const anyFacts: fc.Arbitrary<Facts> = fc
  .record({
    hasAutopilot: flag,
    nowMs: oneOf(0, 60_000),
    hasLeader: flag,
    isVoter: flag,
    commitIndex: oneOf(0, 7),
    removedAt: oneOf(undefined, asIndex(7)),
    others: addresses,
    mayHandOver: flag,
  })
  .map((known) => ({ ...facts, ...known }));

/** The compiler asks for an arbitrary for each field of each kind. */
type Fields<Union extends { kind: string }> = {
  [One in Union as One["kind"]]: { [Key in Exclude<keyof One, "kind">]: fc.Arbitrary<One[Key]> };
};

const running = { wasLeaderless: flag, asked: fc.option(nodes, { nil: undefined }) };
const states: Fields<StandingState> = {
  bootstrapping: { step: oneOf("promising", "unreached", "delaying", "coordinating") },
  joining: { search },
  client: { search, index: oneOf(6, 7), polls: fc.nat(9) },
  added: { search },
  recovering: {},
  starting: {},
  unconfirmed: running,
  learner: running,
  voter: running,
  removed: { error },
  rejoining: {},
  stopping: {
    departure,
    step: oneOf("transferring", "listing", "departing", "done"),
    members: addresses,
    lastError: oneOf(undefined, "A failure."),
    timeouts: fc.nat(3),
  },
  closed: {},
};

const observations: Fields<Observation> = {
  surveyed: { nodes, error: fc.option(error, { nil: undefined }) },
  listed: { clusterId, index: oneOf(7), members: addresses, self: oneOf("member", "absent", "removed") },
  failed: { error },
  timer: {},
  reached: {},
  contacted: { by: oneOf(peer("b"), peer("x")) },
  connectionLost: {},
  initialized: {},
  configured: { as: oneOf("unconfirmed", "learner", "voter") },
  stopRequested: { departure },
  transferred: {},
  stopAborted: {},
  closed: {},
};
type Kind = Observation["kind"];
const kinds = Object.keys(observations) as Kind[];

const stateOf = (kind: Standing) =>
  fc.record({ kind: oneOf(kind), ...states[kind] }) as fc.Arbitrary<StandingState>;
const observationOf = (kind: Kind) =>
  fc.record({ kind: oneOf(kind), ...observations[kind] }) as fc.Arbitrary<Observation>;

/** The diagram in packages/raft/README.md, without the arrows to `stopping` and `closed`. */
const arrows: Partial<Record<Standing, Partial<Record<Kind, Standing[]>>>> = {
  bootstrapping: { surveyed: ["joining"], contacted: ["joining"], initialized: ["starting"] },
  joining: { listed: ["client", "added"], initialized: ["starting"] },
  client: { listed: ["added"], failed: ["joining"], surveyed: ["joining"], initialized: ["starting"] },
  added: { listed: ["client"], initialized: ["starting"] },
  recovering: { initialized: ["starting"] },
  starting: { configured: ["unconfirmed", "learner", "voter"] },
  unconfirmed: { configured: ["learner", "voter"], listed: ["removed", "rejoining"] },
  learner: { configured: ["unconfirmed", "voter"], listed: ["removed", "rejoining"] },
  voter: { configured: ["unconfirmed", "learner"], listed: ["removed", "rejoining"] },
};

function successors(standing: Standing, kind: Kind): Standing[] {
  if (standing === "closed") return [];
  if (kind === "closed") return ["closed"];
  return kind === "stopRequested" && standing !== "stopping"
    ? ["stopping"]
    : (arrows[standing]?.[kind] ?? []);
}

/** The standings in which the actions that cannot be undone are allowed. */
const allowedIn: Partial<Record<Action["kind"] | MemberRequest["kind"], Standing[]>> = {
  coordinateBootstrap: ["bootstrapping"],
  join: ["joining", "client", "added"],
  rejoin: ["rejoining"],
  leave: ["stopping"],
  handOver: ["stopping"],
  finishStop: ["stopping", "closed"],
  fail: ["joining", "client", "added", "removed"],
};

function expectSafe(before: StandingState, observation: Observation, { state, actions }: Transition): void {
  for (const action of actions) {
    const allowed = allowedIn[action.kind === "send" ? action.request.kind : action.kind];
    if (allowed !== undefined) expect(allowed).toContain(state.kind);
  }
  if (before.kind === "closed") expect(actions).toEqual([]);
  if (state.kind === before.kind) return;
  if (before.kind === "bootstrapping" && state.kind === "joining") {
    expect(actions).toContainEqual({ kind: "ruleOutBootstrap" });
  }
  if (state.kind === "added") expect(observation).toMatchObject({ self: "member" });
  if (state.kind === "removed") expect(observation).not.toMatchObject({ self: "member" });
  if (state.kind === "rejoining") expect(observation).toMatchObject({ self: "absent", clusterId: "own" });
}

describe.each(standings)("a node that is %s", (standing) => {
  it.each(kinds)("follows exactly the arrows for the observation %s", (kind) => {
    const reached = new Set<Standing>();
    const expected = successors(standing, kind);
    fc.assert(
      fc.property(stateOf(standing), observationOf(kind), anyFacts, (...inputs) => {
        const [state, observation] = inputs;
        const before = JSON.stringify(inputs);
        const result = transition(...inputs);
        expect(JSON.stringify(inputs)).toBe(before);
        expect([standing, ...expected]).toContain(result.state.kind);
        expectSafe(state, observation, result);
        reached.add(result.state.kind);
      }),
      { numRuns: kind === "listed" || kind === "surveyed" ? 400 : 50 },
    );
    if (hasFixedSeeds) expect([...reached]).toEqual(expect.arrayContaining(expected));
  });
});

/** Tracks the observations that the actions so far will cause. */
class Outstanding {
  request: readonly Kind[] = [];
  timer: readonly Kind[] = [];
  transfer: readonly Kind[] = [];
  hasEnded = false;

  get all(): readonly Kind[] {
    return [...this.request, ...this.timer, ...this.transfer];
  }

  observed(kind: Kind): void {
    for (const slot of ["request", "timer", "transfer"] as const) {
      if (this[slot].includes(kind)) this[slot] = [];
    }
  }

  perform(action: Action): void {
    if (action.kind === "send") {
      this.request = action.request.kind === "survey" ? ["surveyed"] : ["listed", "failed"];
    }
    if (action.kind === "setTimer") this.timer = ["timer"];
    if (action.kind === "cancel") this.request = this.timer = [];
    if (action.kind === "transferLeadership") this.transfer = ["transferred"];
    this.hasEnded ||= action.kind === "fail" || action.kind === "rejoin" || action.kind === "finishStop";
  }
}

it("a node under autopilot always has a timer or a request, until it stops", () => {
  const unprompted: Kind[] = ["reached", "contacted", "connectionLost", "initialized", "configured"];
  const origins = fc.record({
    directory: oneOf({ kind: "uninitialized", promisedTo: undefined }),
    joins: oneOf(undefined),
    bootstrap: flag,
    hasSeeds: flag,
    formerMembers: oneOf(undefined, facts.others),
  });
  fc.assert(
    fc.property(origins, fc.nat(40), fc.gen(), (origin, stopAt, draw) => {
      const outstanding = new Outstanding();
      let { state, actions } = firstStanding(origin, { ...facts, hasAutopilot: true });
      for (let step = 0; step < 50; step += 1) {
        for (const action of actions) outstanding.perform(action);
        if (outstanding.hasEnded) return;
        if (state.kind !== "starting") expect(outstanding.all, state.kind).not.toEqual([]);
        const possible = draw(() => flag) || state.kind === "starting" ? unprompted : outstanding.all;
        const kind = step === stopAt ? "stopRequested" : draw(() => oneOf(...possible));
        outstanding.observed(kind);
        const known = { ...draw(() => anyFacts), hasAutopilot: true };
        ({ state, actions } = transition(state, draw(observationOf, kind), known));
      }
    }),
    { numRuns: 500 },
  );
});
