/** Timers stop while the machine is suspended, but lease deadlines keep approaching. */
import { decodeProposal, type RequestBody } from "@quorate/protocol";
import { describe, expect, it } from "vitest";
import { settle } from "../transport/harness.ts";
import { advance, FakeCluster, type FakeNode } from "./fakeCluster.ts";

const sessionTtlMs = 2_000;

/**
 * Delays the first matching request until the returned function is called. After that, the node stops
 * responding.
 */
function delayLastResponse(node: FakeNode, isIt: (body: RequestBody) => boolean): () => void {
  let release = (): void => {};
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  let isHeldBack = false;
  let isOver = false;
  node.handler = ({ body }, respond) => {
    if (isOver) return "silence";
    if (isHeldBack || !isIt(body)) return respond();
    isHeldBack = true;
    return released.then(respond);
  };
  return () => {
    isOver = true;
    release();
  };
}

function isClaim(body: RequestBody): boolean {
  if (body.kind !== "execute") return false;
  const decoded = decodeProposal(body.proposal);
  return decoded.kind === "proposal" && decoded.proposal.command.kind === "claimLease";
}

describe("the signal of a lease aborts in time", () => {
  it("if the machine is suspended between the confirming renewal and the claim response", async () => {
    const nodes = await FakeCluster.start(1);
    const { clock } = nodes;
    const a = nodes.connect({ sessionTtlMs });
    const b = nodes.connect({ sessionTtlMs });
    const first = await advance(clock, 5_000, a.lease.acquire("x"));
    const waiting = b.lease.acquire("x");
    await settle();
    const response = delayLastResponse(nodes.node("a"), isClaim);
    await first.release();
    await clock.pass(sessionTtlMs / 2);
    clock.sleep(0.5 * sessionTtlMs);
    response();
    const second = await advance(clock, 10, waiting);
    expect(second.signal.aborted).toBe(false);
    await clock.pass(second.remainingMs());
    expect(second.signal.aborted).toBe(true);
    await advance(clock, 60_000, Promise.all([a.close(), b.close()]));
  });

  it("if the machine is suspended while a renewal is in flight", async () => {
    const nodes = await FakeCluster.start(1);
    const { clock } = nodes;
    const cluster = nodes.connect({ sessionTtlMs });
    const lease = await advance(clock, 5_000, cluster.lease.acquire("x"));
    const response = delayLastResponse(nodes.node("a"), ({ kind }) => kind.startsWith("renew"));
    await clock.pass(sessionTtlMs / 4);
    clock.sleep(0.4 * sessionTtlMs);
    response();
    await settle();
    expect(lease.signal.aborted).toBe(false);
    await clock.pass(lease.remainingMs());
    expect(lease.signal.aborted).toBe(true);
    await advance(clock, 60_000, cluster.close());
  });
});
