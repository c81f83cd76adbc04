import { QuorateError } from "@quorate/base";
import { createMachineHost, type MachineHost } from "@quorate/kv";
import { beginGrace } from "@quorate/kv/machine";
import { encodeProposal } from "@quorate/protocol";
import { describe, expect, it } from "vitest";
import { flappingLosses } from "../../../packages/kv/src/server/tasks/flappingDetector.ts";
import { settle } from "../../transport/harness.ts";
import { ClientWire, connect, serverOf } from "../harness/clientWire.ts";
import { Gate } from "../harness/fakeRaftNode.ts";
import { heartbeatMs, SessionFixture } from "../harness/sessionFixture.ts";
import { acquireCommand } from "../machine/harness/leaseFixture.ts";

describe("a leader's term", () => {
  it("becomes ready only after a read index, and asks again if that fails", async () => {
    const fixture = new SessionFixture();
    fixture.node.onRead = () => Promise.reject(new QuorateError("UNAVAILABLE", "No quorum."));
    const leadership = fixture.start();
    await fixture.clock.pass(3 * heartbeatMs);
    expect(leadership.current).toMatchObject({ term: 1, ready: undefined });
    fixture.node.onRead = () => undefined;
    await fixture.clock.pass(2 * heartbeatMs);
    expect(leadership.current?.ready).toBeDefined();
  });

  it("starts no task if it ends before its read index arrives", async () => {
    const fixture = new SessionFixture();
    const gate = new Gate();
    fixture.node.onRead = () => gate.promise;
    const term = fixture.start().current;
    fixture.node.startTerm(2, false);
    gate.open();
    await settle();
    expect(term).toMatchObject({ term: 1, ready: undefined });
  });

  it("leaves no timer and no waiting request when it ends", async () => {
    const fixture = new SessionFixture();
    const { node, host, clock } = fixture;
    beginGrace(host.store, 20_000);
    const wire = connect(serverOf(node, host, clock, {}), new ClientWire());
    const session = fixture.open();
    wire.request(
      { kind: "awaitSession", session, version: 0 },
      { kind: "awaitMessages", name: "q", session, max: 1, ticket: 0 },
    );
    await clock.pass(10);
    expect(wire.codes()).toEqual([]);
    node.startTerm(2, false);
    await clock.pass(200);
    expect(wire.codes()).toEqual(["NOT_LEADER", "NOT_LEADER"]);
    expect([clock.timers, node.proposed]).toEqual([0, []]);
  });

  it("detects flapping from its own losses, while the server counts those of all terms", async () => {
    const fixture = new SessionFixture();
    const { node, host, clock } = fixture;
    const server = serverOf(node, host, clock, {});
    const lose = async (leaderTerm: number, times: number): Promise<unknown> => {
      node.startTerm(leaderTerm, true);
      await settle();
      for (let n = 0; n < times; n += 1) {
        const session = fixture.open();
        const origin = { kind: "session", session, sequence: 1, ackedBelow: 1 } as const;
        node.commit(encodeProposal({ origin, command: acquireCommand(["x"], "") }));
        fixture.commit({ kind: "expireSessions", leaderTerm, sessions: [{ session, renewals: 0 }] });
      }
      return server.leadership.current?.ready?.flapping.names;
    };
    expect(await lose(1, flappingLosses)).toEqual(["x"]);
    expect(await lose(2, flappingLosses - 1)).toEqual([]);
    expect(await lose(2, 1)).toEqual(["x"]);
    expect(server.grantsEnded.get("expired")).toBe(2 * flappingLosses);
  });
});

describe("the observers of the store", () => {
  function observed(host: MachineHost): string[] {
    const calls: string[] = [];
    host.observe({ applied: () => calls.push("applied"), restored: () => calls.push("restored") });
    host.observe({ accessChanged: () => calls.push("access") });
    return calls;
  }

  it("learn of changed permissions before any of them sees the entry or the snapshot", () => {
    const fixture = new SessionFixture();
    const follower = createMachineHost();
    const byEntry = observed(fixture.host);
    const bySnapshot = observed(follower);
    fixture.commit({ kind: "addUser", name: "u", roles: [], hashes: [] });
    fixture.open();
    const restoration = follower.machine.restore();
    for (const chunk of fixture.host.machine.view().chunks()) restoration.add(chunk);
    restoration.finish();
    expect(byEntry).toEqual(["access", "applied", "applied"]);
    expect(bySnapshot).toEqual(["access", "restored"]);
  });
});
