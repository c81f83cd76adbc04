/** Uses strace to count the sync system calls of an unmodified node, and to make them fail. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { tally } from "../../harness/real/history.ts";
import { Load } from "../../harness/real/load.ts";
import { RealCluster } from "../../harness/real/realCluster.ts";
import { missingRequirement } from "../../harness/real/requirements.ts";
import { expectDurable } from "../../harness/real/verification.ts";
import { temporaryDirectory } from "../../harness/temporaryDirectory.ts";

/** Fails each of `calls` starting with the `nth`. With -D, the node keeps its process id and exit code. */
function syncsFailFrom(calls: string, nth: number): (commandLine: readonly string[]) => readonly string[] {
  const inject = `inject=${calls}:error=EIO:when=${nth}+`;
  const strace = ["strace", "-D", "-f", "-qq", "-o", "/dev/null", "-e", `trace=${calls}`, "-e", inject];
  return (commandLine) => [...strace, ...commandLine];
}

it("a put costs one sync, and a share of a checkpoint", async ({ skip }) => {
  const missing = missingRequirement(["strace"], false);
  if (missing !== undefined) skip(missing);
  await using cluster = await RealCluster.prepare({ size: 1 });
  const trace = join(temporaryDirectory(), "trace");
  const strace = ["strace", "-D", "-f", "-o", trace, "-e", "trace=fsync,fdatasync,pwrite64"];
  cluster.node("a").start({ wrap: (commandLine) => [...strace, ...commandLine] });
  await cluster.healthy();
  const { kv } = await cluster.client();
  const syncs = (): number => readFileSync(trace, "utf8").split(/(?:sync|pwrite64)\(/).length;
  await kv.put("key", 0);
  const before = syncs();
  for (let put = 1; put <= 500; put += 1) await kv.put("key", put);
  const count = syncs() - before;
  console.log(`${count} syncs for 500 puts`);
  expect(count).toBeGreaterThanOrEqual(500);
  expect(count).toBeLessThan(600);
});

describe("a sync that fails", () => {
  // The journal's file is opened with O_DSYNC, so its writes are its syncs.
  it.for([
    ["database", "fsync,fdatasync", 25],
    ["journal", "pwrite64", 150],
  ] as const)(
    "in the %s stops the node with exit code 70, and the node restarts without data loss",
    async ([, calls, nth], { skip }) => {
      const missing = missingRequirement(["strace"], false);
      if (missing !== undefined) skip(missing);
      await using cluster = await RealCluster.prepare({ size: 3 });
      const [victim, ...others] = cluster.nodes;
      if (victim === undefined) throw new Error("Expected three nodes");
      for (const node of others) node.start();
      // strace counts calls per thread, so use one thread.
      victim.start({ wrap: syncsFailFrom(calls, nth), environment: { UV_THREADPOOL_SIZE: "1" } });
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
    },
  );
});
