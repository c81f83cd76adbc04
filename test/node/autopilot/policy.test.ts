import { AbortScope, silentLogger } from "@quorate/base";
import { resolveAutopilot } from "@quorate/node/internal";
import {
  type Configuration,
  type ConfigurationChange,
  decodeConfiguration,
  encodeConfiguration,
  isMember,
  isVoter,
  type LocalStatus,
  memberId,
  type NodeId,
  nodeIdOf,
  type PeerStatus,
} from "@quorate/raft";
import fc from "fast-check";
import { expect, it } from "vitest";
import { Autopilot } from "../../../packages/node/src/autopilot/autopilot.ts";
import { type ClusterView, nextChanges } from "../../../packages/node/src/autopilot/policy.ts";
import { changeMembers, promote } from "../../../packages/raft/src/core/configuration.ts";

const settings = resolveAutopilot(true, true)!;
const node = fc.record({
  state: fc.constantFrom("healthy", "healthy", "lagging", "stalled", "dead"),
  isPinned: fc.nat(4).map((value) => value === 0),
  rank: fc.nat(2),
});

it("the autopilot policy settles, and keeps live members, pinned roles and the target", () => {
  const property = fc.property(
    fc.array(node, { minLength: 1, maxLength: 7 }),
    fc.array(node, { maxLength: 8 }),
    fc.integer({ min: 1, max: 7 }),
    (voting, learning, targetVoters) => {
      const nodes = [...voting, ...learning].map((one, at) => ({
        ...one,
        id: memberId(`n${at}` as NodeId, "0".repeat(16)),
        votes: at < voting.length,
      }));
      const members = nodes.map(({ id }) => ({ id, address: "ws://host:1" }));
      const pinned = (votes: boolean) =>
        nodes.filter((one) => one.isPinned && one.votes === votes).map(({ id }) => nodeIdOf(id));
      let configuration: Configuration = {
        voters: members.slice(0, voting.length),
        outgoing: [],
        learners: members
          .slice(voting.length)
          .map((one) => ({ ...one, promotes: false, replaces: undefined })),
        directives: {
          targetVoters,
          pinnedVoters: pinned(true),
          pinnedLearners: pinned(false),
          removed: [],
          stopping: [`${nodes[0]!.id}/3`],
        },
      };
      expect(decodeConfiguration(encodeConfiguration(configuration))).toEqual(configuration);
      const healthOf: ClusterView["healthOf"] = (id) => {
        const { state, rank } = nodes.find((one) => one.id === id)!;
        return {
          unreachableMs: state === "dead" ? 1e6 : 0,
          stalledMs: state === "stalled" ? 1e6 : 0,
          healthyMs: state === "healthy" ? 1e6 : 0,
          isStopping: false,
          rank,
        };
      };
      for (let steps = 0; ; steps += 1) {
        expect(steps).toBeLessThan(40);
        const changes = nextChanges(
          { configuration, initialVoters: 3, leader: configuration.voters[0]!.id, healthOf },
          settings,
        );
        if (changes.length === 0) break;
        const next = changeMembers(configuration, changes);
        if (typeof next === "string") expect.fail(`The core refuses the change: ${next}`);
        configuration = next.learners.filter(({ promotes }) => promotes).reduce(promote, next);
        expect(configuration.voters.length).toBeGreaterThanOrEqual(Math.min(targetVoters, voting.length));
      }
      const liveVoters = nodes.filter(
        ({ id, state }) => state !== "dead" && state !== "stalled" && isVoter(configuration, id),
      ).length;
      for (const { id, state, isPinned, votes } of nodes.filter((one) => one.state !== "dead")) {
        expect(isMember(configuration, id)).toBe(true);
        if (state === "stalled") expect(isVoter(configuration, id) && !votes).toBe(false);
        else if (isPinned || state === "lagging") expect(isVoter(configuration, id)).toBe(votes);
        else if (liveVoters < targetVoters) expect(isVoter(configuration, id)).toBe(true);
      }
    },
  );
  fc.assert(property, { numRuns: 500 });
});

it.each<[string, Partial<PeerStatus>, Partial<PeerStatus>, string | undefined]>([
  ["an ordinary spare", {}, {}, "d"],
  ["no spare that is low on disk space, if there is another", { isDiskLow: true }, {}, "e"],
  ["no spare without a disk", { isVolatile: true }, { isVolatile: true }, undefined],
])("a stopping voter hands its vote to %s", async (_, d, e, expected) => {
  const members = [..."abcde"].map((name) => ({ id: memberId(name as NodeId, "0".repeat(16)), address: "" }));
  const stopping = members[1]!.id;
  const configuration: Configuration = {
    voters: members.slice(0, 3),
    outgoing: [],
    learners: members.slice(3).map((one) => ({ ...one, promotes: false, replaces: undefined })),
    directives: {
      targetVoters: 3,
      pinnedVoters: [],
      pinnedLearners: [],
      removed: [],
      stopping: [`${stopping}/1`],
    },
  };
  const peers = members.slice(1).map(({ id }, at) => ({
    member: id,
    connected: true,
    bootCount: 1,
    matchIndex: 5,
    ...[{}, {}, d, e][at],
  }));
  const status = { member: members[0]!.id, configuration, configurationIndex: 5, commitIndex: 5, peers };
  const made: ConfigurationChange[] = [];
  const autopilot = new Autopilot(
    {
      node: {
        readIndex: () => expect.unreachable(),
        status: () => status as unknown as LocalStatus,
        changeMembers: async (changes) => ({ index: made.push(...changes) as never, configuration }),
        transferLeadership: () => expect.fail("The leader is not stopping."),
      },
      host: { features: { offered: () => new Map(), used: () => new Map() } },
      clock: { nowMs: () => 0, after: () => expect.fail("There is nothing to wait for.") },
      transport: { greet: () => expect.unreachable() },
      logger: silentLogger,
    },
    {
      autopilot: settings,
      configuredPeers: {},
      hasPeers: false,
      mayBootstrap: false,
      electionTimeoutMaxMs: 300,
    },
    new AbortScope(),
  );
  await autopilot.handOver(configuration, stopping);
  expect(made.map((change) => change.kind === "swap" && nodeIdOf(change.by))[0]).toBe(expected);
});

it.each([{ deadAfterMs: 0 }, { maxSpares: 8 }, { stableAfterMs: "1" }, { voters: 3 }, "off"])(
  "rejects the autopilot option %j",
  (options) => {
    expect(() => resolveAutopilot(options as never, true)).toThrow(
      expect.objectContaining({ code: "INVALID_ARGUMENT" }),
    );
  },
);
