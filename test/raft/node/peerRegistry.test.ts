import {
  asIndex,
  type Lifecycle,
  type LogStore,
  type Member,
  memberId,
  type NodeId,
  type PeerHello,
  type PeerWatermark,
  votersOnly,
} from "@quorate/raft";
import { describe, expect, it } from "vitest";
import { PeerRegistry } from "../../../packages/raft/src/node/peers/registry.ts";
import { emptyRestored } from "./restored.ts";

const a = memberId("a" as NodeId, "00000000000000aa");
const b = memberId("b" as NodeId, "00000000000000bb");
const wipedB = memberId("b" as NodeId, "00000000000000b2");
const outsider = memberId("z" as NodeId, "00000000000000ff");
const ourCluster = "c".repeat(32);

const initialConfiguration = votersOnly([
  { id: a, address: "ws://a" },
  { id: b, address: "ws://b" },
]);
const initialized: Lifecycle = {
  kind: "initialized",
  bootstrap: { clusterId: ourCluster, configuration: initialConfiguration },
  restored: emptyRestored(initialConfiguration),
};

function registry(
  lifecycle: Lifecycle,
  seen: readonly (readonly [typeof a, PeerWatermark])[] = [],
  requiredVersion?: () => number,
): PeerRegistry {
  const log = { lifecycle, peerWatermarks: new Map(seen) } as unknown as LogStore;
  const configured = [
    { nodeId: "a" as NodeId, address: "ws://a" },
    { nodeId: "b" as NodeId, address: "ws://proxy" },
  ];
  return new PeerRegistry(log, a, configured, requiredVersion);
}

function hello(info: Partial<PeerHello>): PeerHello {
  return {
    member: b,
    clusterId: ourCluster,
    runId: "new",
    bootCount: 3,
    sequence: 9,
    address: "ws://b",
    priority: 1,
    supportedVersion: 1,
    ...info,
  };
}

describe("a peer", () => {
  it("of the same cluster is admitted, even if it is not in the local configuration", () => {
    expect(registry(initialized).validate(hello({}))).toBeUndefined();
    expect(registry(initialized).validate(hello({ member: outsider }))).toBeUndefined();
  });

  it("that connected before the bootstrap is dialled when it sends, even if it is no member", () => {
    const peers = registry(initialized);
    peers.recordHello(hello({ member: outsider, clusterId: undefined }));
    expect(peers.recordMessage(outsider)).toBe(true);
    expect(peers.targets().map(({ nodeId }) => nodeId)).toContain("z");
  });

  it("is refused once the cluster requires a version that it does not support", () => {
    let required = 1;
    const peers = registry(initialized, [], () => required);
    const warnings = () => [...peers.memberHellos()].flatMap((one) => peers.outdatedWarning(one) ?? []);
    const older = hello({ supportedVersion: 1 });
    expect(peers.validate(older)).toBeUndefined();
    peers.recordHello(older);
    peers.recordHello(hello({ member: outsider, supportedVersion: 3 }));
    expect([
      peers.supportedVersionOf(b),
      peers.supportedVersionOf(outsider),
      peers.supportedVersionOf(wipedB),
    ]).toEqual([1, 3, undefined]);
    expect(peers.isOutdated(b)).toBe(false);
    required = 2;
    const message = "b supports only cluster version 1";
    expect(peers.validate(older)).toMatchObject({
      code: "OUTDATED",
      reason: expect.stringContaining(message),
    });
    expect(peers.validate(hello({ member: wipedB, clusterId: undefined, supportedVersion: 1 }))?.code).toBe(
      "OTHER_INCARNATION",
    );
    // Existing connections are no longer used.
    expect([peers.isOutdated(b), peers.isOutdated(outsider), peers.isOutdated(wipedB)]).toEqual([
      true,
      false,
      true,
    ]);
    // A peer without a hello causes no warning, because its version is unknown.
    expect(warnings()).toEqual([expect.stringContaining(message)]);
    expect(peers.validate(hello({ supportedVersion: 2 }))).toBeUndefined();
    peers.recordHello(hello({ supportedVersion: 2 }));
    expect([peers.isOutdated(b), warnings()]).toEqual([false, []]);
  });

  it("that is uninitialized is admitted if it is a member", () => {
    expect(registry(initialized).validate(hello({ clusterId: undefined }))).toBeUndefined();
  });

  it.each([
    [
      "of another cluster",
      { clusterId: "d".repeat(32) },
      "OTHER_CLUSTER",
      "Both clusters can grant the same lock",
    ],
    ["that was wiped", { member: wipedB, clusterId: undefined }, "OTHER_INCARNATION", "is new or was wiped"],
    ["that is not a member", { member: outsider, clusterId: undefined }, "NOT_MEMBER", "z is not a member"],
    ["that is this node", { member: a }, "SELF", "its own address is listed"],
    ["with a lower boot count", { bootCount: 2, sequence: 20 }, "ROLLED_BACK", "older copy"],
    [
      "with an older write",
      { bootCount: 4, sequence: 8 },
      "ROLLED_BACK",
      "an earlier run reached boot count 3 and write sequence 9",
    ],
    ["with the boot count of another run", { bootCount: 3, sequence: 20 }, "ROLLED_BACK", "older copy"],
  ] as const)("%s is refused with a reason", (_, info, code, text) => {
    const refusal = registry(initialized, [[b, { runId: "old", bootCount: 3, sequence: 9 }]]).validate(
      hello(info),
    );
    expect(refusal?.code).toBe(code);
    expect(refusal?.reason).toContain(text);
  });

  it("is admitted if its hellos from one run are reordered", () => {
    const seen = { runId: "same", bootCount: 3, sequence: 9 };
    expect(
      registry(initialized, [[b, seen]]).validate(hello({ runId: "same", bootCount: 3, sequence: 8 })),
    ).toBeUndefined();
  });

  it("is admitted after a restart with higher counters", () => {
    const seen = { runId: "old", bootCount: 3, sequence: 9 };
    expect(
      registry(initialized, [[b, seen]]).validate(hello({ bootCount: 4, sequence: 10 })),
    ).toBeUndefined();
  });

  it("with this node's id is refused", () => {
    const twin = memberId("a" as NodeId, "00000000000000a2");
    expect(registry(initialized).validate(hello({ member: twin }))?.code).toBe("SAME_ID");
  });

  it("is dialled at its configured address, with the member id from the log", () => {
    const known = registry(initialized);
    expect(known.targets()).toEqual([{ nodeId: "b", addresses: ["ws://proxy"], members: [b] }]);
    known.recordHello(hello({ address: "ws://moved" }));
    expect(known.addressOf(b)).toBe("ws://moved");
  });
});

describe("after a membership change", () => {
  function setPeers(peers: PeerRegistry, others: readonly Member[]): void {
    const connected = [{ id: a, address: "ws://a" }, ...others];
    peers.membershipChanged({
      effective: { index: asIndex(5), configuration: votersOnly(connected) },
      peers: connected,
    });
  }

  it("a member that disconnected before its removal is no longer dialled", () => {
    const peers = registry(initialized);
    peers.recordHello(hello({}));
    peers.lost(b);
    expect(peers.targets()).toHaveLength(1);
    setPeers(peers, []);
    expect(peers.targets()).toEqual([]);
  });

  it.for(["before", "after"])(
    "a member that disconnects %s its removal is forgotten until it sends again",
    (when) => {
      const peers = registry(initialized);
      peers.recordHello(hello({}));
      const steps = [() => peers.lost(b), () => setPeers(peers, [])];
      for (const step of when === "before" ? steps : steps.toReversed()) {
        expect(peers.helloOf(b)).toBeDefined();
        step();
      }
      expect(peers.helloOf(b)).toBeUndefined();
      peers.restoreHello(hello({}));
      expect(peers.recordMessage(b)).toBe(true);
      expect(peers.targets()).toMatchObject([{ nodeId: "b" }]);
    },
  );

  it("a new member is dialled at its address in the log, and then at the configured one", () => {
    const peers = registry(initialized);
    setPeers(peers, [{ id: wipedB, address: "ws://new" }]);
    expect(peers.targets()).toEqual([
      { nodeId: "b", addresses: ["ws://new", "ws://proxy"], members: [wipedB] },
    ]);
    expect(peers.addressOf(wipedB)).toBe("ws://new");
  });
});
