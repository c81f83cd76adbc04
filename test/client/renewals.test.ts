import type { Lease } from "@quorate/client";
import type { ClientCluster } from "@quorate/client/internal";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { advance, FakeCluster } from "./fakeCluster.ts";

const ttlMs = 8_000;

let nodes: FakeCluster;
let cluster: ClientCluster;
let leases: Lease[];

/** Each lease gets a dedicated session, because its TTL differs from the client's. */
beforeEach(async () => {
  nodes = await FakeCluster.start(2);
  cluster = nodes.connect({ sessionTtlMs: 600_000 });
  const acquired = Array.from({ length: 200 }, (_, n) => cluster.lease.acquire(`lease/${n}`, { ttlMs }));
  leases = await advance(nodes.clock, 1_000, Promise.all(acquired));
  for (const node of nodes.nodes) node.received.length = 0;
});

afterEach(async () => {
  await advance(nodes.clock, 2_000, cluster.close());
  expect(nodes.clock.timers).toBe(0);
});

function received(kind: string, id: string = "a"): number {
  return nodes.node(id).received.filter((body) => body.kind === kind).length;
}

describe("sessions that are due together", () => {
  it("are renewed by one request, four times per TTL", async () => {
    await nodes.clock.pass(ttlMs + 100);
    expect(leases.map(({ status }) => status).filter((status) => status !== "held")).toEqual([]);
    expect(received("renew")).toBe(0);
    expect(received("renewAll")).toBeGreaterThanOrEqual(4);
    expect(received("renewAll")).toBeLessThanOrEqual(8);
    for (const lease of leases) expect(lease.remainingMs()).toBeGreaterThan(ttlMs / 2);
  });

  it("are renewed by the new leader after a leader change", async () => {
    nodes.elect("b");
    await nodes.clock.pass(2 * ttlMs);
    expect(received("renewAll", "b")).toBeGreaterThanOrEqual(4);
    for (const lease of leases) expect(lease.remainingMs()).toBeGreaterThan(ttlMs / 2);
  });

  it("need an individual renewal if the batch response excludes them", async () => {
    const [excluded] = leases as [Lease];
    const session = sessionOf(excluded);
    nodes.node("a").handler = ({ body }, respond) => {
      if (body.kind === "renewAll" && body.sessions.includes(session)) {
        return { kind: "renewedAll", excluded: [session] };
      }
      return body.kind === "renew" && body.session === session ? "silence" : respond();
    };
    await nodes.clock.pass(ttlMs + 100);
    expect(received("renew")).toBeGreaterThanOrEqual(3);
    expect(excluded.status).toBe("lost");
    expect(leases.filter(({ status }) => status !== "held")).toEqual([excluded]);
  });

  it("stay alive if one of them ends", async () => {
    const [gone] = leases as [Lease];
    nodes.store.sessions.delete(sessionOf(gone));
    await nodes.clock.pass(ttlMs / 4 + 100);
    expect(gone.status).toBe("lost");
    expect(leases.filter(({ status }) => status !== "held")).toEqual([gone]);
  });

  it("are lost at their deadline if no response arrives", async () => {
    nodes.node("a").handler = ({ body }, respond) => (body.kind === "renewAll" ? "silence" : respond());
    await nodes.clock.pass(ttlMs + 100);
    expect(leases.filter(({ status }) => status !== "lost")).toEqual([]);
  });

  it("are lost at their deadline if the node rejects the batch", async () => {
    const message = "Rejected.";
    nodes.node("a").handler = ({ body }, respond) =>
      body.kind === "renewAll"
        ? {
            kind: "failed",
            failure: {
              code: "PROTOCOL_MISMATCH",
              message,
              retryable: false,
              outcome: "none",
              leaderEndpoint: "",
            },
          }
        : respond();
    await nodes.clock.pass(ttlMs + 100);
    expect(received("renewAll")).toBeGreaterThanOrEqual(3);
    expect(leases.filter(({ status }) => status !== "lost")).toEqual([]);
  });

  it("are no longer renewed after their leases are released", async () => {
    await advance(nodes.clock, 1_000, Promise.all(leases.map((lease) => lease.release())));
    nodes.node("a").received.length = 0;
    await nodes.clock.pass(ttlMs);
    expect(received("renewAll") + received("renew")).toBe(0);
  });
});

function sessionOf(lease: Lease): number {
  const session = nodes.store.leases.get(lease.name)?.grants[0]?.session;
  if (session === undefined) throw new Error(`nobody holds ${lease.name}`);
  return session;
}
