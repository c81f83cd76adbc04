/** Checks that the built simulator is deterministic. A nightly test covers other Node.js versions. */
import { describe, expect, it } from "vitest";
import { traceHashes } from "../harness/real/traceHash.ts";

describe("a seed of the simulator", () => {
  it("gives the same trace in another process, in a worker thread and with other heap settings", async () => {
    const hashes = await traceHashes({ seed: 7 });
    expect(hashes).toMatch(/^[0-9a-f]{8,} [0-9a-f]{8,}$/);
    expect(await traceHashes({ seed: 7 }), "again").toBe(hashes);
    expect(await traceHashes({ seed: 7, inWorker: true }), "in a worker").toBe(hashes);
    expect(await traceHashes({ seed: 7, nodeOptions: ["--max-semi-space-size=1"] }), "1 MiB").toBe(hashes);
    expect(await traceHashes({ seed: 7, nodeOptions: ["--max-semi-space-size=64"] }), "64 MiB").toBe(hashes);
    expect(await traceHashes({ seed: 8 }), "another seed").not.toBe(hashes);
  });
});
