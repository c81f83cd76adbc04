/** Tests backup, restore and the rebuild after a lost majority with the CLI and real nodes. */
import { readdir, readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { connect } from "@quorate/client";
import { describe, expect, it } from "vitest";
import { quorate } from "../../harness/real/nodeProcess.ts";
import { RealCluster } from "../../harness/real/realCluster.ts";
import { until } from "../../harness/real/waiting.ts";

/** Writes `count` keys, each `key/N` with the text `value N`. */
async function fill(endpoint: string, count: number): Promise<void> {
  const client = connect({ endpoints: [endpoint], requestTimeoutMs: 15_000 });
  try {
    for (let n = 0; n < count; n += 1) await client.kv.put(`key/${n}`, `value ${n}`);
  } finally {
    await client.close();
  }
}

async function keysOf(endpoint: string, timeoutMs = 15_000): Promise<Readonly<Record<string, unknown>>> {
  const client = connect({ endpoints: [endpoint], session: false, requestTimeoutMs: timeoutMs });
  try {
    const { entries } = await client.kv.list({ prefix: "key/" });
    return Object.fromEntries(entries.map(({ key, value }) => [key, value]));
  } finally {
    await client.close();
  }
}

const filled = Object.fromEntries(Array.from({ length: 20 }, (_, n) => [`key/${n}`, `value ${n}`]));

describe("quorate snapshot", () => {
  it("saves and inspects a backup, and restores it as a new cluster that other nodes can join", async () => {
    await using old = await RealCluster.start({ size: 1 });
    const a = old.node("a");
    const directory = old.directory;
    const y = await old.extraNode("y");
    const z = await old.extraNode("z");
    await fill(a.spec.listen, 20);
    const file = join(directory, "backup.snapshot");
    const running = join(directory, "running.snapshot");
    const live = await quorate("snapshot", "save", running, "--endpoints", a.spec.listen, "--json");
    expect(live).toMatchObject({ code: 0, stderr: "" });
    const { revision } = JSON.parse(live.stdout) as { revision: number };
    expect(revision % 100).toBe(20);
    expect(revision).toBeGreaterThan(2 ** 32);
    expect(JSON.parse(live.stdout)).toMatchObject({ pairs: 20, members: ["a"] });
    const early = await quorate("snapshot", "save", file, "--data-dir", join(directory, "a"));
    expect([early.code, early.stderr]).toEqual([1, expect.stringContaining("use --endpoints")]);
    await a.stop();

    const saved = await quorate("snapshot", "save", file, "--data-dir", join(directory, "a"), "--json");
    expect(saved).toMatchObject({ code: 0, stderr: "" });
    const summary = JSON.parse(saved.stdout) as { pairs: number; revision: number; sessions: number };
    expect(summary).toMatchObject({ pairs: 20, revision, members: ["a"] });
    const again = await quorate("snapshot", "save", file, "--data-dir", join(directory, "a"));
    expect([again.code, again.stderr]).toEqual([2, expect.stringContaining("already exists")]);
    const inspected = await quorate("snapshot", "inspect", file);
    expect(inspected.stdout).toMatch(/digest [\da-f]{16}\n {2}20 keys, .* 0 messages/);

    const data = join(directory, "z");
    const args = ["--data-dir", data, "--id", "z", "--listen", z.spec.listen];
    const earliest = (Date.now() - Date.UTC(2026, 0)) * 100;
    const restored = await quorate("snapshot", "restore", running, ...args, "--json");
    expect(restored).toMatchObject({ code: 0, stderr: "" });
    const cluster = JSON.parse(restored.stdout) as { revision: number; clusterId: string };
    expect(cluster.revision).toBeGreaterThanOrEqual(earliest);
    expect(cluster.revision).toBeLessThanOrEqual((Date.now() - Date.UTC(2026, 0)) * 100);
    const twice = await quorate("snapshot", "restore", file, ...args);
    expect([twice.code, twice.stderr]).toEqual([2, expect.stringContaining("is not empty")]);

    const peers = { y: y.spec.listen, z: z.spec.listen };
    z.start({ peers });
    expect(await keysOf(z.spec.listen)).toEqual(filled);
    const put = await quorate("put", "more", "value", "--endpoints", z.spec.listen);
    expect(Number(put.stdout)).toBe(cluster.revision + 1);

    const reachZ = ["--endpoints", z.spec.listen];
    expect(await quorate("lease", "skip-grace-period", ...reachZ)).toMatchObject({ code: 0, stderr: "" });
    expect(await quorate("lock", "job", "--try", ...reachZ, "--", "true")).toMatchObject({
      code: 0,
      stderr: "",
    });
    const late = await quorate("lease", "skip-grace-period", ...reachZ);
    expect([late.code, late.stderr]).toEqual([5, expect.stringContaining("not in a grace period")]);

    y.start({ join: [z.spec.listen] });
    const list = await until("node y is a voter", async () => {
      const { stdout } = await quorate("member", "list", "--json", "--endpoints", z.spec.listen);
      const { members } = JSON.parse(stdout) as { members: { id: string; role: string }[] };
      return members.some(({ id, role }) => id === "y" && role === "voter") ? members : undefined;
    });
    expect(list).toHaveLength(2);
    await z.stop();
    z.start({ peers });
    expect(await keysOf(y.spec.listen)).toEqual(filled);
  });

  it("lets only one node serve if a backup is restored on each, until the others are emptied", async () => {
    await using cluster = await RealCluster.start({ size: 3 });
    await fill(cluster.endpoints[0]!, 20);
    const file = join(cluster.directory, "backup.snapshot");
    await quorate("snapshot", "save", file, "--endpoints", cluster.endpoints.join());
    for (const { spec } of cluster.nodes) {
      await cluster.node(spec.id).kill();
      await rm(spec.dataDir, { recursive: true });
      const target = ["--data-dir", spec.dataDir, "--id", spec.id, "--listen", spec.listen];
      expect((await quorate("snapshot", "restore", file, ...target)).stdout).toContain("on this node only");
    }
    const a = cluster.node("a");
    const b = cluster.node("b");
    const c = cluster.node("c");
    const moreArguments = ["--no-bootstrap"];
    b.start({ moreArguments });
    expect(await keysOf(b.spec.listen)).toEqual(filled);
    for (const [node, changes] of [
      [a, { moreArguments }],
      [c, { join: [b.spec.listen] }],
    ] as const) {
      node.start(changes);
      expect([(await node.ended()).code, node.log]).toEqual([
        1,
        expect.stringContaining("with an empty directory"),
      ]);
      expect(await quorate("doctor", node.spec.dataDir)).toMatchObject({
        code: 1,
        stdout: expect.stringContaining("one node only"),
      });
      await rm(node.spec.dataDir, { recursive: true });
      node.start(changes);
    }
    await cluster.healthy();
    expect(await keysOf(a.spec.listen)).toEqual(filled);
  });

  it("shows progress on standard error", async () => {
    await using old = await RealCluster.start({ size: 1 });
    const a = old.node("a");
    const directory = old.directory;
    await fill(a.spec.listen, 1);
    const file = join(directory, "backup.snapshot");
    const saved = await quorate("snapshot", "save", file, "--endpoints", a.spec.listen);
    expect(saved.stderr).toMatch(/^Saving: [\d.]+ MiB\n.*Verifying: [\d.]+ MiB \(100%\)\n$/s);
    const args = ["--data-dir", join(directory, "z"), "--id", "z", "--listen", a.spec.listen];
    const restored = await quorate("snapshot", "restore", file, ...args);
    expect(restored.stderr).toMatch(/^Verifying: .*\nRestoring: .*%/s);
  });

  it("restores a cluster that grants no lease until the old cluster's leases have expired", async () => {
    await using old = await RealCluster.start({ size: 1 });
    const a = old.node("a");
    const directory = old.directory;
    const z = await old.extraNode("z");
    const holding = connect({ endpoints: [a.spec.listen], sessionTtlMs: 18_000 });
    const held = await holding.lease.acquire("job");
    const file = join(directory, "backup.snapshot");
    expect(await quorate("snapshot", "save", file, "--endpoints", a.spec.listen)).toMatchObject({
      code: 0,
    });
    await a.kill();

    const args = ["--data-dir", join(directory, "z"), "--id", "z", "--listen", z.spec.listen];
    const restored = await quorate("snapshot", "restore", file, ...args);
    expect(restored.stdout).toContain(" 18 s ");
    const startedMs = performance.now();
    z.start();
    const reach = ["--endpoints", z.spec.listen];
    const status = await until("z reports its grace period", async () => {
      const { stdout } = await quorate("status", ...reach);
      return stdout.includes("No lease is granted until the grace period ends") ? stdout : undefined;
    });
    expect(status).toContain("leader");
    const tried = await quorate("lock", "job", "--try", ...reach, "--", "true");
    expect([tried.code, tried.stderr]).toEqual([
      120,
      expect.stringMatching(/Cannot grant .* ends within \d+ ms/),
    ]);
    const remainingMs = held.remainingMs();
    const waited = await quorate(
      "lock",
      "job",
      "--wait",
      "60s",
      ...reach,
      "--",
      "sh",
      "-c",
      "echo $QUORATE_TERM",
    );
    expect(waited).toMatchObject({ code: 0 });
    expect(performance.now() - startedMs).toBeGreaterThan(18_000);
    expect(remainingMs).toBeGreaterThan(0);
    expect(held.remainingMs()).toBe(0);
    expect(Number(waited.stdout)).toBeGreaterThan(held.term + 10_000);
    expect((await quorate("status", ...reach)).stdout).not.toContain("No lease is granted");
    await holding.close();
  });

  it("rejects a corrupt backup without creating a directory", async () => {
    await using old = await RealCluster.start({ size: 1 });
    const a = old.node("a");
    const directory = old.directory;
    await fill(a.spec.listen, 5);
    await a.stop();
    const file = join(directory, "backup.snapshot");
    await quorate("snapshot", "save", file, "--data-dir", join(directory, "a"));
    const bytes = await readFile(file);
    bytes[40] = bytes[40]! ^ 1;
    await writeFile(file, bytes);
    const inspected = await quorate("snapshot", "inspect", file, "--json");
    expect(inspected.code).toBe(1);
    expect(JSON.parse(inspected.stderr)).toMatchObject({ error: { code: "SNAPSHOT_CORRUPT" } });
    const data = join(directory, "new");
    const args = ["--data-dir", data, "--id", "b", "--listen", "ws://127.0.0.1:1"];
    expect((await quorate("snapshot", "restore", file, ...args)).code).toBe(1);
    expect(await readdir(directory)).not.toContain("new");
  });
});

describe("quorate rebuild", () => {
  it("turns one node into a new cluster after confirmation, and records the rebuild", async () => {
    await using old = await RealCluster.start({ size: 3 });
    const a = old.node("a");
    const directory = old.directory;
    await fill(a.spec.listen, 20);
    await until("node a has caught up", async () => {
      const { stdout } = await quorate("status", "--json", "--endpoints", old.endpoints.join(","));
      const { nodes: views } = JSON.parse(stdout) as { nodes: { id: string; appliedIndex: number }[] };
      return new Set(views.map(({ appliedIndex }) => appliedIndex)).size === 1;
    });
    await Promise.all(old.nodes.map((node) => node.kill()));
    const data = join(directory, "a");

    const asked = await quorate("rebuild", data);
    expect(asked.code).toBe(2);
    expect(asked.stderr).toContain(`quorate rebuild ${data} --confirm a`);
    expect(asked.stderr).toContain("are permanently lost");
    expect(asked.stderr).toContain("No lease is granted until 15 s after");
    expect((await quorate("rebuild", data, "--confirm", "b")).code).toBe(2);
    a.start();
    await until("node a has opened its directory", async () => {
      const holder = await readFile(join(data, "lock"), "utf8");
      return Number(holder) === a.pid;
    });
    expect((await quorate("rebuild", data, "--confirm", "a")).stderr).toContain("Stop it");
    await a.kill();

    const done = await quorate(
      "rebuild",
      data,
      "--confirm",
      "a",
      "--min-revision",
      String(7e15),
      "--skip-grace-period",
      "--json",
    );
    expect(done).toMatchObject({ code: 0, stderr: "" });
    const record = JSON.parse(await readFile(join(data, "rebuilt.json"), "utf8")) as {
      from: { directory: string; clusterId: string };
      to: { clusterId: string };
    };
    expect(record).toEqual(JSON.parse(done.stdout));
    expect(record).toMatchObject({ nodeId: "a", graceMs: 0, to: { revision: 7e15 } });
    expect(record.to.clusterId).not.toBe(record.from.clusterId);
    expect(await readdir(record.from.directory)).toContain("superblock");

    a.start();
    expect(await keysOf(a.spec.listen)).toEqual(filled);
    const put = await quorate("put", "after", "it", "--endpoints", a.spec.listen);
    expect(put).toMatchObject({ code: 0, stdout: `${7e15 + 1}\n` });
    expect(await quorate("lock", "job", "--try", "--endpoints", a.spec.listen, "--", "true")).toMatchObject({
      code: 0,
      stderr: "",
    });
  });
});
