import type { LeaseOptions } from "@quorate/client";
import { describe, expect, it } from "vitest";
import { LeaseWorld } from "../harness/leaseWorld.ts";
import * as sim from "../harness/simulator.ts";

/** An unset environment variable parses to NaN, and a NaN deadline would never expire. */
const notANumber = Number.NaN;

const refused: readonly (readonly [LeaseOptions, RegExp])[] = [
  [{ renewDeadlineMs: notANumber }, /renewDeadlineMs is NaN/],
  [{ renewDeadlineMs: 0 }, /renewDeadlineMs is 0/],
  [{ renewDeadlineMs: -5 }, /renewDeadlineMs is -5/],
  [{ ttlMs: notANumber }, /ttlMs is NaN/],
  [{ ttlMs: 0 }, /ttlMs is 0/],
  [{ renewIntervalMs: notANumber }, /renewIntervalMs is NaN/],
  [{ progressMs: notANumber }, /progressMs is NaN/],
  [{ lockDelayMs: notANumber }, /lockDelayMs is NaN/],
  [{ priority: notANumber }, /priority is NaN/],
  [{ preference: 1.5 }, /preference is 1.5/],
  [{ timeoutMs: notANumber }, /timeoutMs is NaN/],
];

describe("an acquire", () => {
  it.each(refused)("with %j is rejected", async (options, pattern) => {
    const world = await LeaseWorld.open(sim, 91);
    const { cluster } = world.connect();
    const acquiring = cluster.lease.acquire("x", options);
    await expect(world.outcome(acquiring)).rejects.toMatchObject({
      code: "INVALID_ARGUMENT",
      outcome: "none",
      message: expect.stringMatching(pattern),
    });
    expect(await world.outcome(cluster.lease.get("x"))).toMatchObject({ state: "free", transitions: 0 });
  });
});

describe("work under a lease", () => {
  it.each([notANumber, -1])("does not start with exitOnLossMs %s", async (exitOnLossMs) => {
    const world = await LeaseWorld.open(sim, 93);
    const { cluster } = world.connect();
    const works = [
      () => cluster.election("x").lead(() => 1, { exitOnLossMs }),
      () => cluster.lock("x").run(() => 1, { exitOnLossMs }),
    ];
    for (const work of works) {
      await expect(world.outcome(work())).rejects.toMatchObject({ code: "INVALID_OPTIONS" });
    }
    expect(await world.outcome(cluster.lease.get("x"))).toMatchObject({ transitions: 0 });
  });
});
