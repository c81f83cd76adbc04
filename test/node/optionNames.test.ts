import { clientOptions } from "@quorate/client/internal";
import { join } from "@quorate/node";
import { describe, expect, it } from "vitest";

type Loose = Record<string, (...given: readonly unknown[]) => Promise<unknown>>;

const refused = (message: string) => ({
  code: "INVALID_ARGUMENT",
  message: expect.stringContaining(message),
});
const strange = { strangeOption: 5 };

describe("join", () => {
  it.each([
    [{ endpoints: [] }, "Unknown option endpoints for join(): pass it to connect()."],
    [{ ttlMs: 5 }, "Unknown option ttlMs for join(): use sessionTtlMs instead."],
    [{ datadir: "x" }, "Unknown option datadir for join(): the closest match is dataDir."],
    [
      { snapshots: { every: 5 } },
      "Unknown option every for snapshots of join(): valid options are everyEntries, ",
    ],
    [
      { electionTimeoutMs: { min: 1_500, maximum: 3_000 } },
      "Unknown option maximum for electionTimeoutMs of join(): valid options are min, max.",
    ],
    [
      { tls: { certificate: "x" }, listen: "ws://127.0.0.1:0" },
      "Unknown option certificate for tls of join(): valid options are cert, certFile, key, keyFile, ca, caFile.",
    ],
  ])("rejects the unknown option in %j", async (options, message) => {
    await expect(join({ id: "a", ...options } as never)).rejects.toMatchObject(refused(message));
  });
});

describe("leases and watches", () => {
  it("reject unknown options and remain usable", async () => {
    await using cluster = await join({ id: "a" });
    await using lease = await cluster.lease.acquire("x");
    const watch = cluster.kv.watch({ key: "k" });
    const called: Readonly<Record<string, readonly unknown[]>> = {
      "watch.started": [],
      "lease.proclaim": [1],
      "lease.checkpoint": [1],
      "lease.lastCheckpoint": [],
      "lease.deleteCheckpoint": [],
      "lease.renew": [],
      "lease.ensure": [1],
      "lease.downgrade": [],
      "lease.release": [],
    };
    expect(Object.keys(clientOptions).filter((call) => /^(lease|watch)\./.test(call))).toEqual(
      Object.keys(called),
    );
    const objects = { lease, watch } as unknown as Record<string, Loose>;
    for (const [call, before] of Object.entries(called)) {
      const [subject = "", method = ""] = call.split(".");
      await expect(objects[subject]?.[method]?.(...before, strange)).rejects.toMatchObject(
        refused(`Unknown option strangeOption for ${call}(): valid options are `),
      );
    }
    lease.check();
    await watch.return();
    const lock = (): unknown => (cluster.lock as (...given: unknown[]) => unknown)("x", strange);
    expect(lock).toThrow("Unknown option strangeOption for cluster.lock(): it accepts no options.");
  });
});
