import {
  asIndex,
  type LogStore,
  type Member,
  memberId,
  type NodeId,
  type PeerHello,
  type Seen,
  type Standing,
  votersOnly,
} from "@quorate/raft";
import { type MachineGate, PeerRegistry } from "@quorate/raft/internal";
import { describe, expect, it } from "vitest";
import { emptyRestored } from "./restored.ts";

const a = memberId("a" as NodeId, "00000000000000aa");
const b = memberId("b" as NodeId, "00000000000000bb");
const wipedB = memberId("b" as NodeId, "00000000000000b2");
const stranger = memberId("z" as NodeId, "00000000000000ff");
const ourCluster = "c".repeat(32);

const founded = votersOnly([
  { id: a, address: "ws://a" },
  { id: b, address: "ws://b" },
]);
const born: Standing = {
  kind: "born",
  birth: { clusterId: ourCluster, configuration: founded },
  restored: emptyRestored(founded),
};

function registry(
  standing: Standing,
  seen: readonly (readonly [typeof a, Seen])[] = [],
  gate?: MachineGate,
): PeerRegistry {
  const log = { standing, seen: new Map(seen) } as unknown as LogStore;
  const configured = [
    { nodeId: "a" as NodeId, address: "ws://a" },
    { nodeId: "b" as NodeId, address: "ws://proxy" },
  ];
  return new PeerRegistry(log, a, configured, gate);
}

function hello(facts: Partial<PeerHello>): PeerHello {
  return {
    member: b,
    clusterId: ourCluster,
    start: "new",
    boot: 3,
    sequence: 9,
    address: "ws://b",
    priority: 1,
    machine: 1,
    ...facts,
  };
}

describe("a peer", () => {
  it("of the same cluster is admitted, even if it is not in the local configuration", () => {
    expect(registry(born).judge(hello({}))).toBeUndefined();
    expect(registry(born).judge(hello({ member: stranger }))).toBeUndefined();
  });

  it("is refused once the cluster requires a version that it does not support", () => {
    let required = 1;
    const told: string[] = [];
    const peers = registry(born, [], {
      required: () => required,
      complain: (sentence) => told.push(sentence),
    });
    const older = hello({ machine: 1 });
    expect(peers.judge(older)).toBeUndefined();
    peers.greeted(older);
    peers.greeted(hello({ member: stranger, machine: 3 }));
    expect([peers.machineOf(b), peers.machineOf(stranger), peers.machineOf(wipedB)]).toEqual([
      1,
      3,
      undefined,
    ]);
    expect(peers.isOutdated(b)).toBe(false);
    required = 2;
    const sentence = "b supports only version 1 of the state machine";
    expect(peers.judge(older)).toMatchObject({
      code: "oldMachine",
      reason: expect.stringContaining(sentence),
    });
    expect(peers.judge(hello({ member: wipedB, clusterId: undefined, machine: 1 }))?.code).toBe(
      "otherIncarnation",
    );
    // Existing connections are no longer used.
    expect([peers.isOutdated(b), peers.isOutdated(stranger), peers.isOutdated(wipedB)]).toEqual([
      true,
      false,
      true,
    ]);
    // A peer without a hello causes no warning, because its version is unknown.
    expect(told).toEqual([expect.stringContaining(sentence)]);
    expect(peers.judge(hello({ machine: 2 }))).toBeUndefined();
    peers.greeted(hello({ machine: 2 }));
    expect(peers.isOutdated(b)).toBe(false);
  });

  it("that is uninitialized is admitted if it is a member", () => {
    expect(registry(born).judge(hello({ clusterId: undefined }))).toBeUndefined();
  });

  it.each([
    ["of another cluster", { clusterId: "d".repeat(32) }, "otherCluster", "Check the peer addresses"],
    ["that was wiped", { member: wipedB, clusterId: undefined }, "otherIncarnation", "is new or was wiped"],
    ["that is not a member", { member: stranger, clusterId: undefined }, "notMember", "z is not a member"],
    ["that is this node", { member: a }, "self", "its own address is listed"],
    ["with a lower boot count", { boot: 2, sequence: 20 }, "rolledBack", "older copy"],
    [
      "with an older write",
      { boot: 4, sequence: 8 },
      "rolledBack",
      "an earlier run reached boot count 3 and write 9",
    ],
    ["with the boot count of another run", { boot: 3, sequence: 20 }, "rolledBack", "older copy"],
  ] as const)("%s is refused with a reason", (_, facts, code, words) => {
    const refusal = registry(born, [[b, { start: "old", boot: 3, sequence: 9 }]]).judge(hello(facts));
    expect(refusal?.code).toBe(code);
    expect(refusal?.reason).toContain(words);
  });

  it("is admitted if its hellos from one run are reordered", () => {
    const seen = { start: "same", boot: 3, sequence: 9 };
    expect(registry(born, [[b, seen]]).judge(hello({ start: "same", boot: 3, sequence: 8 }))).toBeUndefined();
  });

  it("is admitted after a restart with higher counters", () => {
    const seen = { start: "old", boot: 3, sequence: 9 };
    expect(registry(born, [[b, seen]]).judge(hello({ boot: 4, sequence: 10 }))).toBeUndefined();
  });

  it("with this node's id is refused", () => {
    const twin = memberId("a" as NodeId, "00000000000000a2");
    expect(registry(born).judge(hello({ member: twin }))?.code).toBe("sameName");
  });

  it("is dialled at its configured address, with the member id from the log", () => {
    const known = registry(born);
    expect(known.targets()).toEqual([{ nodeId: "b", addresses: ["ws://proxy"], members: [b] }]);
    known.greeted(hello({ address: "ws://moved" }));
    expect(known.addressOf(b)).toBe("ws://moved");
  });
});

describe("after a membership change", () => {
  function setPeers(peers: PeerRegistry, others: readonly Member[]): void {
    const linked = [{ id: a, address: "ws://a" }, ...others];
    peers.membershipChanged({ inForce: { index: asIndex(5), configuration: votersOnly(linked) }, linked });
  }

  it("a member that disconnected before its removal is no longer dialled", () => {
    const peers = registry(born);
    peers.greeted(hello({}));
    peers.lost(b);
    expect(peers.targets()).toHaveLength(1);
    setPeers(peers, []);
    expect(peers.targets()).toEqual([]);
  });

  it("a new member is dialled at its address in the log, and then at the configured one", () => {
    const peers = registry(born);
    setPeers(peers, [{ id: wipedB, address: "ws://new" }]);
    expect(peers.targets()).toEqual([
      { nodeId: "b", addresses: ["ws://new", "ws://proxy"], members: [wipedB] },
    ]);
    expect(peers.addressOf(wipedB)).toBe("ws://new");
  });
});
