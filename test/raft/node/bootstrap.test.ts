/** Tests the bootstrap protocol with fake logs and a lossy message queue. */
import { asIndex, asTerm, type MemberId, memberId, type NodeId, nodeIdOf } from "@quorate/raft";
import fc from "fast-check";
import { describe, expect, it } from "vitest";
import { BootstrapFixture, clusterIdOf, type Node } from "./bootstrapFixture.ts";

describe("bootstrap", () => {
  it("gives all listed nodes the same cluster id and configuration", async () => {
    const fixture = new BootstrapFixture();
    const nodes = ["a", "b", "c"].map((name) => fixture.add(name, ["a", "b", "c"]));
    fixture.linkAll();
    await fixture.deliver();
    const ids = new Set(nodes.map(clusterIdOf));
    expect(ids.size).toBe(1);
    expect([...ids][0]).toMatch(/^[0-9a-f]{32}$/);
    expect(nodes[0]?.bootstrapRecords[0]?.configuration.voters.map((voter) => nodeIdOf(voter.id))).toEqual([
      "a",
      "b",
      "c",
    ]);
  });

  it("ignores a late prepare while the bootstrap record is being written", async () => {
    const fixture = new BootstrapFixture();
    const [coordinator, node] = ["a", "b"].map((name) => fixture.add(name, ["a", "b"])) as [Node, Node];
    fixture.linkAll();
    const { initialize, promise } = node.log;
    const asked: MemberId[] = [];
    let written = (): void => {};
    const whenWritten = new Promise<void>((resolve) => {
      written = resolve;
    });
    node.log.initialize = async (bootstrap) => {
      await whenWritten;
      return initialize(bootstrap);
    };
    node.log.promise = (to) => {
      asked.push(to);
      return promise(to);
    };
    await fixture.deliver();
    expect(asked).toEqual([coordinator.member]);
    const peers = ["a", "b"].map((name) => ({ nodeId: name as NodeId, address: `ws://${name}` }));
    node.process.received(coordinator.member, { kind: "bootstrapPrepare", peers });
    expect(asked).toHaveLength(1);
    written();
    await fixture.deliver();
    await new Promise((resolve) => setImmediate(resolve));
    expect(clusterIdOf(node)).toBe(clusterIdOf(coordinator));
  });

  it("creates a single-node cluster immediately", async () => {
    const fixture = new BootstrapFixture();
    const node = fixture.add("a", ["a"]);
    await fixture.deliver();
    await Promise.resolve();
    expect(clusterIdOf(node)).toBeDefined();
  });

  it("waits for a promise from every listed node", async () => {
    const fixture = new BootstrapFixture();
    const a = fixture.add("a", ["a", "b", "c"]);
    const b = fixture.add("b", ["a", "b", "c"]);
    fixture.linkAll();
    await fixture.deliver();
    expect(clusterIdOf(a)).toBeUndefined();
    const c = fixture.add("c", ["a", "b", "c"]);
    fixture.linkAll();
    await fixture.deliver();
    expect(new Set([a, b, c].map(clusterIdOf)).size).toBe(1);
    expect(clusterIdOf(a)).toBeDefined();
  });

  it("fails and reports both peer lists if they differ", async () => {
    const fixture = new BootstrapFixture();
    const a = fixture.add("a", ["a", "b", "c"]);
    fixture.add("b", ["a", "b"]);
    fixture.add("c", ["a", "b", "c"]);
    fixture.linkAll();
    await fixture.deliver();
    expect(clusterIdOf(a)).toBeUndefined();
    expect(a.warnings.join()).toContain("its peers are a, b, but the coordinator's are a, b, c");
  });

  it("rejects a second coordinator until the directory is wiped", async () => {
    const fixture = new BootstrapFixture();
    const list = ["a", "b"];
    const b = fixture.add("b", list);
    await b.log.promise(memberId("a" as NodeId, "00000000000000aa"));
    const a = fixture.add("a", list, "00000000000000bb");
    fixture.linkAll();
    await fixture.deliver();
    expect(clusterIdOf(a)).toBeUndefined();
    expect(a.warnings.join()).toContain(
      "it already accepted coordinator a.00000000000000aa. Wipe the data directory of the rejecting node",
    );
  });

  it("does not let a wiped coordinator create a second cluster", async () => {
    const fixture = new BootstrapFixture();
    const list = ["a", "b", "c"];
    const [a, b, c] = list.map((name) => fixture.add(name, list)) as [Node, Node, Node];
    fixture.linkAll();
    await fixture.deliver();
    fixture.nodes.delete(a.member);
    const wiped = fixture.add("a", list, "00000000000000ff");
    fixture.link(wiped, b);
    fixture.link(wiped, c);
    fixture.link(b, wiped);
    await fixture.deliver();
    await fixture.repeat();
    await fixture.deliver();
    expect(clusterIdOf(wiped)).toBeUndefined();
  });

  it("is completed by any member if the coordinator dies", async () => {
    const fixture = new BootstrapFixture();
    const list = ["a", "b", "c"];
    const [a, b, c] = list.map((name) => fixture.add(name, list)) as [Node, Node, Node];
    fixture.linkAll();
    await fixture.deliver((queued) => !(queued.message.kind === "bootstrapCommit" && queued.to === c.member));
    expect(clusterIdOf(b)).toBe(clusterIdOf(a));
    expect(clusterIdOf(c)).toBeUndefined();
    fixture.nodes.delete(a.member);
    fixture.link(b, c);
    await fixture.deliver();
    expect(clusterIdOf(c)).toBe(clusterIdOf(b));
  });

  it("stops repeating the commit once it is acknowledged", async () => {
    const fixture = new BootstrapFixture();
    for (const name of ["a", "b", "c"]) fixture.add(name, ["a", "b", "c"]);
    fixture.linkAll();
    await fixture.deliver();
    for (let round = 0; round < 2; round++) {
      await fixture.repeat();
      await fixture.deliver();
    }
    expect(fixture.clock.timers).toBe(0);
  });

  it("rejects a prepare that races with another write, without stopping the node", async () => {
    const fixture = new BootstrapFixture();
    const list = ["a", "b"];
    const [a, b] = list.map((name) => fixture.add(name, list)) as [Node, Node];
    const question = {
      kind: "bootstrapPrepare",
      peers: list.map((nodeId) => ({ nodeId: nodeId as NodeId, address: `ws://${nodeId}` })),
    } as const;
    // Like the real log store, validate each write when it reaches the front of the queue.
    const { promise } = b.log;
    let turn: () => void = () => {};
    b.log.promise = (coordinator) =>
      new Promise<void>((done) => (turn = done)).then(() => promise(coordinator));
    b.process.received(a.member, question);
    b.process.received(a.member, {
      kind: "bootstrapCommit",
      bootstrap: {
        clusterId: "c1",
        configuration: { voters: [{ id: b.member, address: "ws://b" }], outgoing: [], learners: [] },
      },
    });
    await Promise.resolve();
    expect(clusterIdOf(b)).toBe("c1");
    turn();
    for (let hop = 0; hop < 5; hop++) await Promise.resolve();
    expect(fixture.queue.map(({ message }) => message.kind)).toEqual(["bootstrapReject"]);
  });

  it("gets no promise from a member that lost its metadata", async () => {
    const fixture = new BootstrapFixture();
    const list = ["a", "b"];
    const a = fixture.add("a", list);
    const b = fixture.add("b", list);
    b.log.lifecycle = {
      kind: "metadataLost",
      clusterId: "c1",
      recoveryTarget: { lastIndex: asIndex(7), lastTerm: asTerm(2) },
    };
    fixture.linkAll();
    await fixture.deliver();
    expect(clusterIdOf(a)).toBeUndefined();
    expect(a.warnings.join()).toContain("lost its cluster metadata");
  });

  it("restores the lost metadata of a joined member, but only from its own cluster", async () => {
    for (const isOwn of [true, false]) {
      const fixture = new BootstrapFixture();
      const d = memberId("d" as NodeId, "0000000000000001");
      const a = fixture.add("a", ["a"], undefined, { members: [d] });
      await fixture.deliver();
      const clusterId = clusterIdOf(a)!;
      const joined = fixture.add("d", ["d", "e"]);
      const recoveryTarget = { lastIndex: asIndex(7), lastTerm: asTerm(2) };
      joined.log.lifecycle = {
        kind: "metadataLost",
        clusterId: isOwn ? clusterId : "another",
        recoveryTarget,
      };
      fixture.linkAll();
      await fixture.deliver();
      expect(clusterIdOf(joined)).toBe(isOwn ? clusterId : undefined);
    }
  });

  it("never creates two clusters from one list, despite message loss and reconnects", async () => {
    await fc.assert(
      fc.asyncProperty(fc.infiniteStream(fc.integer({ min: 0, max: 9 })), async (draws) => {
        const fixture = new BootstrapFixture();
        const list = ["a", "b", "c"];
        const nodes = list.map((name) => fixture.add(name, list));
        const keep = (): boolean => Number(draws.next().value) > 4;
        for (let round = 0; round < 6; round++) {
          fixture.linkAll();
          await fixture.deliver(keep);
          await fixture.repeat();
          await fixture.deliver(keep);
        }
        fixture.linkAll();
        await fixture.deliver();
        const ids = nodes.map(clusterIdOf);
        expect(new Set(ids).size).toBe(1);
        expect(ids[0]).toBeDefined();
      }),
      { numRuns: 100 },
    );
  });

  it("sends the original record to a node that joins later", async () => {
    const joiner = memberId("d" as NodeId, "0000000000000001");
    const fixture = new BootstrapFixture();
    const coordinator = fixture.add("a", ["a"], "0000000000000001", { members: [joiner] });
    await fixture.deliver();
    const clusterId = clusterIdOf(coordinator);
    const joining = fixture.add("d", ["d"], "0000000000000001", { joins: clusterId! });
    fixture.link(coordinator, joining);
    await fixture.deliver();
    expect(joining.bootstrapRecords).toEqual(coordinator.bootstrapRecords);
    expect(clusterIdOf(joining)).toBe(clusterId);
  });

  it("neither sends the record to a non-member nor accepts it from the wrong cluster", async () => {
    const joiner = memberId("d" as NodeId, "0000000000000001");
    const fixture = new BootstrapFixture();
    const knows = fixture.add("a", ["a"], "0000000000000001", { members: [joiner] });
    const knowsNot = fixture.add("b", ["b"]);
    await fixture.deliver();
    const joining = fixture.add("d", ["d"], "0000000000000001", { joins: clusterIdOf(knowsNot)! });
    fixture.link(knowsNot, joining);
    fixture.link(knows, joining);
    await fixture.deliver();
    expect(joining.bootstrapRecords).toEqual([]);
  });

  it("is not started by a joining node, even if it lists no other peer", async () => {
    const fixture = new BootstrapFixture();
    const joining = fixture.add("d", ["d"], "0000000000000001", { joins: "f".repeat(32) });
    await fixture.deliver();
    expect(joining.bootstrapRecords).toEqual([]);
  });

  it("times out on a joining node that no member contacts", async () => {
    const fixture = new BootstrapFixture();
    fixture.add("d", ["d"], "0000000000000001", { joins: "f".repeat(32) });
    await fixture.clock.pass(2_999);
    expect(fixture.failures).toEqual([]);
    await fixture.clock.pass(1);
    expect(fixture.failures).toMatchObject([{ code: "TIMED_OUT", retryable: true, outcome: "none" }]);
    expect(String(fixture.failures[0])).toMatch(/can reach it at ws:.*listen address.*remove member d /);
  });

  it("cancels the join timeout when the record arrives or the node stops", async () => {
    const joiner = memberId("d" as NodeId, "0000000000000001");
    const fixture = new BootstrapFixture();
    const coordinator = fixture.add("a", ["a"], "0000000000000001", { members: [joiner] });
    await fixture.deliver();
    const joining = fixture.add("d", ["d"], "0000000000000001", { joins: clusterIdOf(coordinator)! });
    const closing = fixture.add("e", ["e"], "0000000000000001", { joins: clusterIdOf(coordinator)! });
    fixture.link(coordinator, joining);
    await fixture.deliver();
    await closing.standing.stop("none");
    // The commit is acknowledged when it is repeated.
    for (let round = 0; round < 2; round += 1) {
      await fixture.repeat();
      await fixture.deliver();
    }
    expect(fixture.clock.timers).toBe(0);
  });
});
