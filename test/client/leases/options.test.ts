import type { LeaseOptions } from "@quorate/client";
import { describe, expect, it } from "vitest";
import { withLeases } from "../../harness/simulated/leases.ts";

/** An unset environment variable parses to NaN, and a NaN deadline would never expire. */
const notANumber = Number.NaN;

const refused: readonly LeaseOptions[] = [
  { renewDeadlineMs: notANumber },
  { renewDeadlineMs: 0 },
  { renewDeadlineMs: -5 },
  { ttlMs: notANumber },
  { ttlMs: 0 },
  { renewIntervalMs: notANumber },
  { progressMs: notANumber },
  { lockDelayMs: notANumber },
  { priority: notANumber },
  { priority: 1.5 },
  { timeoutMs: notANumber },
];

describe("an acquire", () => {
  it.each(refused)("with %j is rejected", (options) =>
    withLeases({ seed: 91 }, async ({ a }) => {
      const acquiring = a.lease.acquire("x", options);
      await expect(acquiring).rejects.toMatchObject({
        code: "INVALID_ARGUMENT",
        outcome: "none",
        message: expect.stringMatching(`^${Object.keys(options)} .*is ${Object.values(options)}`),
      });
      expect(await a.lease.history("x")).toEqual([]);
    }),
  );

  it("names the range of an option that is outside it", () =>
    withLeases({ seed: 91 }, async ({ a }) => {
      await expect(a.lease.acquire("x", { ttlMs: 0 })).rejects.toThrow(
        "ttlMs must be an integer from 1 to 86400000, or Infinity, but is 0.",
      );
    }));
});

describe("work under a lease", () => {
  it.each([notANumber, -1])("does not start with exitOnLossMs %s", (exitOnLossMs) =>
    withLeases({ seed: 93 }, async ({ a }) => {
      const works = [
        () => a.election("x").lead(() => 1, { exitOnLossMs }),
        () => a.lock("x").run(() => 1, { exitOnLossMs }),
      ];
      for (const work of works) {
        await expect(work()).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
      }
      expect(await a.lease.history("x")).toEqual([]);
    }),
  );
});
