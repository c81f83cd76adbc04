import { QuorateError } from "@quorate/base";
import { describe, expect, it } from "vitest";
import { resolveRaftOptions } from "../../../packages/raft/src/node/options.ts";

describe("raft options", () => {
  it("default to the paper's timeouts", () => {
    expect(resolveRaftOptions()).toMatchObject({
      heartbeatMs: 50,
      electionTimeoutMinMs: 150,
      electionTimeoutMaxMs: 300,
    });
  });

  it.each([
    [{ heartbeatMs: 100 }, "heartbeatMs (100) must be at most half of electionTimeoutMinMs (150)"],
    [{ electionTimeoutMinMs: 300 }, "electionTimeoutMinMs (300) must be below electionTimeoutMaxMs (300)"],
    [{ heartbeatMs: 0 }, "heartbeatMs must be"],
    [{ maxAppendBytes: 1.5 }, "maxAppendBytes must be"],
    [{ maxInflightBytes: Number.NaN }, "maxInflightBytes must be"],
    [{ snapshotEntries: 0 }, "snapshotEntries must be"],
    [{ snapshotChunkBytes: 2 ** 21 }, "snapshotChunkBytes must be an integer from 1 to 1048576"],
    [
      { heartbeat: 50 } as object,
      "Unknown option heartbeat for a Raft node: the closest match is heartbeatMs",
    ],
  ])("reject %j", (options, message) => {
    expect(() => resolveRaftOptions(options)).toThrowError(QuorateError);
    expect(() => resolveRaftOptions(options)).toThrowError(message);
  });

  it("allow an empty compaction tail", () => {
    expect(resolveRaftOptions({ compactionTailEntries: 0 }).compactionTailEntries).toBe(0);
  });

  it("use the default for an undefined option", () => {
    expect(resolveRaftOptions(JSON.parse("{}")).heartbeatMs).toBe(50);
  });
});
