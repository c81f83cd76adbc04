import {
  asIndex,
  asTerm,
  type Configuration,
  type ConfigurationChange,
  type LocalStatus,
  memberId,
  type NodeId,
  votersOnly,
} from "@quorate/raft";
import { describe, expect, it } from "vitest";
import { admit } from "../../../packages/node/src/autopilot/policy.ts";
import { handleMemberRequest } from "../../../packages/node/src/autopilot/requests.ts";

const a = { id: memberId("a" as NodeId, "00000000000000aa"), address: "ws://127.0.0.1:1" };
const joiner = { id: memberId("d" as NodeId, "00000000000000dd"), address: "ws://127.0.0.1:4" };
const request = {
  kind: "joinCluster" as const,
  member: joiner.id,
  endpoint: joiner.address,
  votes: true,
};

function leader(configuration: Configuration, info: { configurationIndex: number; commitIndex: number }) {
  const calls: (readonly ConfigurationChange[])[] = [];
  const index = asIndex(info.configurationIndex);
  const status = {
    peers: [],
    member: a.id,
    role: "leader",
    clusterId: "c".repeat(32),
    configuration,
    configurationIndex: index,
    commitIndex: asIndex(info.commitIndex),
  } as unknown as LocalStatus;
  return {
    calls,
    status: () => status,
    readMembers: async () => {},
    readIndex: async () => ({ index, term: asTerm(1), asLeader: true }),
    changeMembers: async (changes: readonly ConfigurationChange[]) => {
      calls.push(changes);
      return { index, configuration };
    },
  };
}

const withJoiner: Configuration = {
  ...votersOnly([a]),
  learners: [{ ...joiner, promotes: true, replaces: undefined }],
};

const sameRelease = { supported: 2, required: () => 2 };

function handle(
  node: ReturnType<typeof leader>,
  body: typeof request,
  versions: typeof sameRelease,
  unreachableMs = 300,
) {
  const view = {
    initialVoters: 1,
    leader: a.id,
    healthOf: () => ({ unreachableMs, stalledMs: 0, healthyMs: 0, isStopping: false, rank: 0 }),
  };
  return handleMemberRequest(node, body, versions, {
    handOver: async () => {},
    confirmPeers: async () => {},
    admit: (configuration, member, votes) =>
      admit({ ...view, configuration }, member, votes, { replaceAfterMs: 300 }),
  });
}

describe("a join request", () => {
  it("adds the node, or replaces the member with the same node id", async () => {
    const b = { id: memberId("b" as NodeId, "00000000000000bb"), address: "ws://127.0.0.1:2" };
    const node = leader(votersOnly([a, b]), { configurationIndex: 0, commitIndex: 9 });
    await handle(node, request, sameRelease);
    expect(node.calls).toEqual([[{ kind: "add", member: joiner, promotes: true }]]);
    const wiped = memberId("b" as NodeId, "00000000000000b2");
    await handle(node, { ...request, member: wiped }, sameRelease);
    expect(node.calls[1]).toEqual([{ kind: "replace", id: b.id, by: { ...joiner, id: wiped } }]);
  });

  it("is rejected while a follower with the same node id is reachable", async () => {
    const node = leader(votersOnly([a, joiner]), { configurationIndex: 0, commitIndex: 9 });
    const member = memberId("d" as NodeId, "00000000000000d2");
    await expect(handle(node, { ...request, member }, sameRelease, 299)).rejects.toMatchObject({
      message: expect.stringContaining('"d" is in use'),
      retryable: true,
    });
    expect(node.calls).toEqual([]);
  });

  it("succeeds only after the change is committed", async () => {
    const committed = leader(withJoiner, { configurationIndex: 7, commitIndex: 7 });
    expect((await handle(committed, request, sameRelease)).members.map((one) => one.member)).toContain(
      joiner.id,
    );
    const open = leader(withJoiner, { configurationIndex: 7, commitIndex: 6 });
    await expect(handle(open, request, sameRelease)).rejects.toMatchObject({
      code: "MEMBERSHIP_CHANGE_REJECTED",
      retryable: true,
      outcome: "none",
    });
    expect([...committed.calls, ...open.calls]).toEqual([]);
  });

  it.each([
    [6, "MEMBERSHIP_CHANGE_REJECTED"],
    [7, "REMOVED"],
  ])("reports a removal only after it is committed: commit index %d", async (commitIndex, code) => {
    const directives = {
      targetVoters: 0,
      pinnedVoters: [],
      pinnedLearners: [],
      removed: [joiner.id],
      stopping: [],
    };
    const node = leader({ ...votersOnly([a]), directives }, { configurationIndex: 7, commitIndex });
    await expect(handle(node, request, sameRelease)).rejects.toMatchObject({ code });
  });

  it("updates the address of a learner that has moved", async () => {
    const node = leader(withJoiner, { configurationIndex: 7, commitIndex: 7 });
    const endpoint = "ws://10.0.0.9:7101";
    await handle(node, { ...request, endpoint }, sameRelease);
    expect(node.calls).toEqual([[{ kind: "move", id: joiner.id, address: endpoint }]]);
  });

  it("is rejected permanently if the node's version is too old", async () => {
    const node = leader(votersOnly([a]), { configurationIndex: 0, commitIndex: 9 });
    const older = { supported: 1, required: () => 2 };
    await expect(handle(node, request, older)).rejects.toMatchObject({
      code: "MEMBERSHIP_CHANGE_REJECTED",
      retryable: false,
      message: expect.stringContaining("supports cluster version 1"),
    });
    expect(node.calls).toEqual([]);
  });
});
