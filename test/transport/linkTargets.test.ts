/** What a link learned about one incarnation or address of a peer does not delay the next one. */
import type { NodeId } from "@quorate/raft";
import { describe, expect, it } from "vitest";
import { member, settle } from "./harness.ts";
import { link, type Node, node, world } from "./linkFixture.ts";

function setIncarnations(from: Node, incarnations: readonly number[], address = "ws://b:1"): void {
  const members = incarnations.map((incarnation) => member("b", incarnation));
  from.transport.setPeers([{ nodeId: "b" as NodeId, addresses: [address], members }]);
}

describe("an outgoing link", () => {
  it("ends its back-off when a new incarnation becomes a member, and only then", async () => {
    const at = world();
    const a = await node(at, "a");
    const b = await node(at, "b", 1, 2);
    a.refusals.set(b.hello.member, { kind: "refuse", code: "OTHER_INCARNATION", reason: "Not a member." });
    setIncarnations(a, [1]);
    await settle();
    setIncarnations(a, [1]);
    await settle();
    expect(at.dials).toHaveLength(1);
    a.refusals.clear();
    setIncarnations(a, [1, 2]);
    await settle();
    expect(a.events.connected).toEqual([b.hello.member]);
    await Promise.all([a.stop(), b.stop()]);
  });

  it("stays open when the connected incarnation becomes a member", async () => {
    const at = world();
    const a = await node(at, "a");
    const b = await node(at, "b");
    setIncarnations(a, []);
    await settle();
    setIncarnations(a, [1]);
    await settle();
    expect([at.dials.length, a.events.lost]).toEqual([1, []]);
    await Promise.all([a.stop(), b.stop()]);
  });

  it("does not wait for a dial to an old address", async () => {
    const at = world();
    const dial: typeof at.network.dial = (address, ...rest) =>
      address === "ws://old:1" ? new Promise(() => {}) : at.network.dial(address, ...rest);
    const a = await node({ ...at, network: { ...at.network, dial } }, "a");
    const b = await node(at, "b");
    setIncarnations(a, [1], "ws://old:1");
    setIncarnations(a, [1]);
    await settle();
    expect(a.events.connected).toEqual([b.hello.member]);
    await Promise.all([a.stop(), b.stop()]);
  });

  it("uses the address that the peer advertised before the link existed", async () => {
    const at = world();
    const a = await node(at, "a");
    const b = await node(at, "b");
    link(b, "a", a.hello.address);
    await settle();
    link(a, "b", "ws://old:1");
    await settle();
    expect(a.events.connected).toEqual([b.hello.member]);
    await Promise.all([a.stop(), b.stop()]);
  });
});
