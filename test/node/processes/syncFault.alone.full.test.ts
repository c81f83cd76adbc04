/** Uses strace to make the sync system calls of an unmodified node fail. */
import { describe, expect, it } from "vitest";
import { tally } from "../../harness/real/history.ts";
import { Load } from "../../harness/real/load.ts";
import { RealCluster } from "../../harness/real/realCluster.ts";
import { missingRequirement } from "../../harness/real/requirements.ts";
import { expectDurable } from "../../harness/real/verification.ts";

/** Fails every sync starting with the `nth`. With -D, the node keeps its process id and exit code. */
function syncsFailFrom(nth: number): (commandLine: readonly string[]) => readonly string[] {
  const inject = `inject=fsync,fdatasync:error=EIO:when=${nth}+`;
  const strace = [
    "strace",
    "-D",
    "-f",
    "-qq",
    "-o",
    "/dev/null",
    "-e",
    "trace=fsync,fdatasync",
    "-e",
    inject,
  ];
  return (commandLine) => [...strace, ...commandLine];
}

describe("a sync that fails", () => {
  it("stops the node with exit code 70, and the node restarts without data loss", async ({ skip }) => {
    const missing = missingRequirement(["strace"], false);
    if (missing !== undefined) skip(missing);
    await using cluster = await RealCluster.prepare({ size: 3 });
    const [victim, ...others] = cluster.nodes;
    if (victim === undefined) throw new Error("Expected three nodes");
    for (const node of others) node.start();
    // strace counts calls per thread, so use one thread.
    victim.start({ wrap: syncsFailFrom(150), environment: { UV_THREADPOOL_SIZE: "1" } });
    await cluster.healthy();
    const load = new Load({ clients: [await cluster.client()], prefix: "eio/", perSecond: 200 });
    expect(await victim.ended(60_000)).toEqual({ code: 70, signal: null });
    expect(victim.log).toMatch(/STORAGE_FAILED/);
    await load.progress(50);
    victim.start();
    await cluster.healthy();
    await load.progress(50);
    const records = await load.stop();
    console.log(`EIO at a sync: ${JSON.stringify(tally(records))}`);
    await expectDurable(cluster, records, "eio/");
  });
});
