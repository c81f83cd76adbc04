import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { silentLogger, systemClock, systemRandom } from "@quorate/base";
import { type AssembledNode, assembleNode, raftStatusOf } from "@quorate/node/internal";
import type { NodeId } from "@quorate/raft";
import { inspectDirectory, openDirectory } from "@quorate/storage";
import { memoryNetwork } from "@quorate/transport/links";
import { describe, expect, it } from "vitest";
import { NodeRoutes } from "../../packages/node/src/routes.ts";
import { temporaryDirectory } from "../harness/temporaryDirectory.ts";

async function start(directory: string): Promise<AssembledNode> {
  const random = systemRandom();
  const log = await openDirectory(directory, { nodeId: "a" as NodeId, random });
  return assembleNode(
    { log, network: memoryNetwork(), clock: systemClock(), random, logger: silentLogger },
    {
      id: "a",
      listen: undefined,
      peers: undefined,
      raft: {
        heartbeatMs: 50,
        electionTimeoutMinMs: 150,
        electionTimeoutMaxMs: 300,
        snapshotEntries: 100,
        snapshotGrowthPercent: 0,
        compactionTailEntries: 10,
        compactionTailBytes: 1_000,
      },
      client: { requestTimeoutMs: 10_000, sessionTtlMs: 15_000, session: true },
      pid: 1,
    },
  );
}

async function write(node: AssembledNode, from: number, count: number): Promise<void> {
  const keys = Array.from({ length: count }, (_, n) => from + n);
  for (let at = 0; at < keys.length; at += 50) {
    await Promise.all(keys.slice(at, at + 50).map((n) => node.kv.put(`key/${n}`, `value ${n}`)));
  }
}

/** Writes until the log is compacted, which takes two snapshots. Returns the number of keys written. */
async function live(directory: string): Promise<number> {
  const node = await start(directory);
  const endMs = performance.now() + 20_000;
  for (let written = 0; ; ) {
    await write(node, written, 100);
    written += 100;
    const { compactedIndex } = raftStatusOf(node.node);
    if (compactedIndex > 0) {
      await node.close();
      return written;
    }
    if (performance.now() > endMs) {
      throw new Error(`the log begins after entry ${compactedIndex} after ${written} writes`);
    }
  }
}

/** Excludes unfinished files, which the next start removes. */
function snapshotFiles(directory: string): string[] {
  const names = readdirSync(join(directory, "snapshots"));
  return names.filter((name) => name.endsWith(".snapshot")).sort();
}

function damage(path: string): void {
  const bytes = readFileSync(path);
  bytes[200] = bytes[200]! ^ 1;
  writeFileSync(path, bytes);
}

describe("a node with frequent snapshots", () => {
  it("keeps two files and falls back to the older one if the newest is corrupt", async () => {
    const directory = temporaryDirectory();
    const written = await live(directory);
    expect(snapshotFiles(directory)).toHaveLength(2);
    const report = await inspectDirectory(directory);
    expect(report).toMatchObject({ startupOutcome: "voter", findings: [], log: { fault: undefined } });
    expect(report.snapshots.map(({ intact }) => intact)).toEqual([true, true]);
    expect(report.log?.firstIndex).toBeLessThanOrEqual((report.snapshots[1]?.index ?? 0) + 1);

    for (const isDamaged of [false, true]) {
      if (isDamaged) damage(join(directory, "snapshots", snapshotFiles(directory).at(-1) as string));
      const node = await start(directory);
      const tooEarly = {
        code: "UNAVAILABLE",
        retryable: true,
        message: expect.stringMatching(/restoring its newest snapshot/),
      };
      const routes = new NodeRoutes();
      routes.open({ ...node, clock: systemClock() });
      const ready = {
        path: "/readyz",
        query: new URLSearchParams(),
        method: "GET" as const,
        headers: {},
        caller: { kind: "open" } as const,
        disconnect: () => {},
        authenticated: () => {},
        signal: new AbortController().signal,
      };
      expect(await routes.handle(ready)).toMatchObject({
        status: 503,
        body: expect.stringMatching(/restoring its newest snapshot/),
      });
      await expect(node.raft.readIndex()).rejects.toMatchObject(tooEarly);
      const { entries } = await node.kv.list({ prefix: "key/" }, { limit: 10_000 });
      const found = new Map(entries.map(({ key, value }) => [key, value]));
      expect(found.size).toBe(written);
      for (let n = 0; n < written; n += 1) expect(found.get(`key/${n}`)).toBe(`value ${n}`);
      expect(await routes.handle(ready)).toMatchObject({ status: 200 });
      await node.close();
    }
  });
});
