import type { LeaseOptions } from "@quorate/client";
import { describe, expect, it } from "vitest";
import { withLeases } from "../../harness/simulated/leases.ts";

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
  [{ priority: 1.5 }, /priority is 1.5/],
  [{ timeoutMs: notANumber }, /timeoutMs is NaN/],
];

describe("an acquire", () => {
  it.each(refused)("with %j is rejected", (options, pattern) =>
    withLeases({ seed: 91 }, async ({ a }) => {
      const acquiring = a.lease.acquire("x", options);
      await expect(acquiring).rejects.toMatchObject({
        code: "INVALID_ARGUMENT",
        outcome: "none",
        message: expect.stringMatching(pattern),
      });
      expect(await a.lease.history("x")).toEqual([]);
    }),
  );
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
