import { getLease } from "@quorate/kv/machine";
import type { RequestBody } from "@quorate/protocol";
import { afterEach, describe, expect, it } from "vitest";
import { advance, FakeCluster } from "./fakeCluster.ts";

let nodes: FakeCluster;

afterEach(() => {
  expect(nodes.clock.timers).toBe(0);
});

/** Applies the first copy of each write, then closes the connection instead of responding. */
function dropEachResponseOnce(): { lost: number } {
  const seen = new Set<string>();
  const count = { lost: 0 };
  for (const node of nodes.nodes) {
    node.handler = (request, respond) => {
      const shown = keyOf(request.body);
      if (shown === undefined || seen.has(shown)) return respond();
      seen.add(shown);
      const response = respond();
      if (response.kind === "failed") return response;
      count.lost += 1;
      return "hang up";
    };
  }
  return count;
}

let renewals = 0;

function keyOf(body: RequestBody): string | undefined {
  if (body.kind === "execute") return Buffer.from(body.proposal).toString("hex");
  if (body.kind !== "renew" && body.kind !== "keepAlive") return undefined;
  // Renewals have no identity, so drop every second response.
  renewals += 1;
  return `${body.kind} ${Math.floor(renewals / 2)}`;
}

describe("if the first response to every write is lost", () => {
  it("counters are exact", async () => {
    nodes = await FakeCluster.start(3);
    const { clock } = nodes;
    const count = dropEachResponseOnce();
    await using cluster = nodes.connect();
    for (let n = 0; n < 30; n += 1) {
      const before = await advance(clock, 5_000, cluster.kv.get("n"));
      const condition = before === undefined ? { ifAbsent: true } : { ifRevision: before.modRevision };
      await advance(
        clock,
        5_000,
        cluster.kv.put("n", ((before?.value as number | undefined) ?? 0) + 1, condition),
      );
    }
    expect(await advance(clock, 5_000, cluster.kv.get("n"))).toMatchObject({ value: 30, version: 30 });
    expect(count.lost).toBeGreaterThan(30);
  });

  it("leases are queued, granted and released exactly once", async () => {
    nodes = await FakeCluster.start(3);
    const { clock } = nodes;
    const count = dropEachResponseOnce();
    await using a = nodes.connect();
    await using b = nodes.connect();
    const terms: number[] = [];
    for (let n = 0; n < 10; n += 1) {
      const first = await advance(clock, 20_000, a.lease.acquire("x"));
      const waiting = b.lease.acquire("x");
      await clock.pass(1_000);
      expect(getLease(nodes.store, "x")).toMatchObject({ waiting: 1, term: first.term });
      first.check();
      await advance(clock, 20_000, first.release());
      const second = await advance(clock, 40_000, waiting);
      terms.push(first.term, second.term);
      await advance(clock, 20_000, second.release());
    }
    expect(getLease(nodes.store, "x")).toMatchObject({ state: "free", transitions: 20 });
    expect(terms).toEqual([...terms].sort((one, other) => one - other));
    expect(count.lost).toBeGreaterThan(50);
    for (const session of nodes.store.sessions.values()) expect(session.acquisitions.size).toBe(0);
  });
});
