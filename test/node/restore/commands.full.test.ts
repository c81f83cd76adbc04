/** Tests backup, restore and the rebuild after a lost majority with the CLI and real nodes. */
import { execFile } from "node:child_process";
import { mkdtemp, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect } from "@quorate/client";
import { freePortBlock } from "quorate/internal/freePorts";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { NodeProcess, quorateCommand } from "../../harness/real/nodeProcess.ts";
import { until } from "../../harness/real/waiting.ts";

interface Result {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

function quorate(...args: readonly string[]): Promise<Result> {
  return new Promise((resolve) => {
    const done = (error: unknown, stdout: string, stderr: string): void => {
      const code = error === null ? 0 : Number((error as { code: number }).code);
      resolve({ code, stdout, stderr });
    };
    execFile(process.execPath, [quorateCommand, ...args], done);
  });
}

let directory: string;
const nodes: NodeProcess[] = [];

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), "quorate-rebuild-"));
});

afterEach(async () => {
  await Promise.all(nodes.splice(0).map((node) => node.kill()));
  await rm(directory, { recursive: true, force: true });
});

async function endpointsOf(...ids: readonly string[]): Promise<Readonly<Record<string, string>>> {
  const port = await freePortBlock(ids.length);
  return Object.fromEntries(ids.map((id, at) => [id, `ws://127.0.0.1:${port + at}`]));
}

function startNode(
  id: string,
  peers: Readonly<Record<string, string>>,
  dataDir = join(directory, id),
): NodeProcess {
  const node = new NodeProcess({ id, listen: peers[id] as string, peers, dataDir });
  nodes.push(node);
  node.start();
  return node;
}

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
    const peers = await endpointsOf("a", "z", "y");
    const old = startNode("a", { a: peers.a as string });
    await fill(peers.a as string, 20);
    const file = join(directory, "backup.snapshot");
    const running = join(directory, "running.snapshot");
    const live = await quorate("snapshot", "save", running, "--endpoints", peers.a as string, "--json");
    expect(live).toMatchObject({ code: 0, stderr: "" });
    const { revision } = JSON.parse(live.stdout) as { revision: number };
    expect(revision % 100).toBe(20);
    expect(revision).toBeGreaterThan(2 ** 32);
    expect(JSON.parse(live.stdout)).toMatchObject({ pairs: 20, members: ["a"] });
    const early = await quorate("snapshot", "save", file, "--data-dir", join(directory, "a"));
    expect([early.code, early.stderr]).toEqual([1, expect.stringContaining("has")]);
    await old.stop();

    const saved = await quorate("snapshot", "save", file, "--data-dir", join(directory, "a"), "--json");
    expect(saved).toMatchObject({ code: 0, stderr: "" });
    const summary = JSON.parse(saved.stdout) as { pairs: number; revision: number; sessions: number };
    expect(summary).toMatchObject({ pairs: 20, revision, members: ["a"] });
    const again = await quorate("snapshot", "save", file, "--data-dir", join(directory, "a"));
    expect([again.code, again.stderr]).toEqual([2, expect.stringContaining("already exists")]);
    const inspected = await quorate("snapshot", "inspect", file);
    expect(inspected.stdout).toMatch(/digest [\da-f]{16}\n {2}20 keys, .* 0 messages/);

    const data = join(directory, "z");
    const args = ["--data-dir", data, "--id", "z", "--listen", peers.z as string];
    const earliest = (Date.now() - Date.UTC(2026, 0)) * 100;
    const restored = await quorate("snapshot", "restore", running, ...args, "--json");
    expect(restored).toMatchObject({ code: 0, stderr: "" });
    const cluster = JSON.parse(restored.stdout) as { revision: number; clusterId: string };
    expect(cluster.revision).toBeGreaterThanOrEqual(earliest);
    expect(cluster.revision).toBeLessThanOrEqual((Date.now() - Date.UTC(2026, 0)) * 100);
    const twice = await quorate("snapshot", "restore", file, ...args);
    expect([twice.code, twice.stderr]).toEqual([2, expect.stringContaining("is not empty")]);

    startNode("z", { y: peers.y as string, z: peers.z as string });
    expect(await keysOf(peers.z as string)).toEqual(filled);
    const put = await quorate("put", "more", "value", "--endpoints", peers.z as string);
    expect(Number(put.stdout)).toBe(cluster.revision + 1);

    const reachZ = ["--endpoints", peers.z as string];
    expect(await quorate("lease", "skip-grace-period", ...reachZ)).toMatchObject({ code: 0, stderr: "" });
    expect(await quorate("lock", "job", "--try", ...reachZ, "--", "true")).toMatchObject({
      code: 0,
      stderr: "",
    });
    const late = await quorate("lease", "skip-grace-period", ...reachZ);
    expect([late.code, late.stderr]).toEqual([5, expect.stringContaining("not in a grace period")]);

    const joining = new NodeProcess({
      id: "y",
      listen: peers.y as string,
      peers: {},
      join: [peers.z as string],
      dataDir: join(directory, "y"),
    });
    nodes.push(joining);
    joining.start();
    const list = await until("node y is a voter", async () => {
      const { stdout } = await quorate("member", "list", "--json", "--endpoints", peers.z as string);
      const { members } = JSON.parse(stdout) as { members: { id: string; role: string }[] };
      return members.some(({ id, role }) => id === "y" && role === "voter") ? members : undefined;
    });
    expect(list).toHaveLength(2);
    await nodes.find((node) => node.id === "z")?.stop();
    nodes.find((node) => node.id === "z")?.start();
    expect(await keysOf(peers.y as string)).toEqual(filled);
  });

  it("shows progress on standard error", async () => {
    const { a = "" } = await endpointsOf("a");
    startNode("a", { a });
    await fill(a, 1);
    const file = join(directory, "backup.snapshot");
    const saved = await quorate("snapshot", "save", file, "--endpoints", a);
    expect(saved.stderr).toMatch(/^Saving: [\d.]+ MiB\n.*Verifying: [\d.]+ MiB \(100%\)\n$/s);
    const args = ["--data-dir", join(directory, "z"), "--id", "z", "--listen", a];
    const restored = await quorate("snapshot", "restore", file, ...args);
    expect(restored.stderr).toMatch(/^Verifying: .*\nRestoring: .*%/s);
  });

  it("restores a cluster that grants no lease until the old cluster's leases have expired", async () => {
    const peers = await endpointsOf("a", "z");
    const old = startNode("a", { a: peers.a as string });
    const holding = connect({ endpoints: [peers.a as string], sessionTtlMs: 18_000 });
    const held = await holding.lease.acquire("job");
    const file = join(directory, "backup.snapshot");
    expect(await quorate("snapshot", "save", file, "--endpoints", peers.a as string)).toMatchObject({
      code: 0,
    });
    await old.kill();

    const args = ["--data-dir", join(directory, "z"), "--id", "z", "--listen", peers.z as string];
    const restored = await quorate("snapshot", "restore", file, ...args);
    expect(restored.stdout).toContain("The cluster grants no lease until 18 s after it elects a leader");
    const startedMs = performance.now();
    startNode("z", { z: peers.z as string });
    const reach = ["--endpoints", peers.z as string];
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
    const peers = await endpointsOf("a");
    const node = startNode("a", peers);
    await fill(peers.a as string, 5);
    await node.stop();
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
    const peers = await endpointsOf("a", "b", "c");
    const [a] = ["a", "b", "c"].map((id) => startNode(id, peers));
    await fill(peers.a as string, 20);
    await until("node a has caught up", async () => {
      const { stdout } = await quorate("status", "--json", "--endpoints", Object.values(peers).join(","));
      const { nodes: views } = JSON.parse(stdout) as { nodes: { id: string; appliedIndex: number }[] };
      return new Set(views.map(({ appliedIndex }) => appliedIndex)).size === 1;
    });
    await Promise.all(nodes.map((node) => node.kill()));
    const data = join(directory, "a");

    const asked = await quorate("rebuild", data);
    expect(asked.code).toBe(2);
    expect(asked.stderr).toContain(`quorate rebuild ${data} --confirm a`);
    expect(asked.stderr).toContain("are permanently lost");
    expect(asked.stderr).toContain("No lease is granted until 15 s after");
    expect((await quorate("rebuild", data, "--confirm", "b")).code).toBe(2);
    a?.start();
    await until("node a has opened its directory", async () => {
      const holder = await readFile(join(data, "lock"), "utf8");
      return Number(holder) === a?.pid;
    });
    expect((await quorate("rebuild", data, "--confirm", "a")).stderr).toContain("Stop it");
    await a?.kill();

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

    a?.start();
    expect(await keysOf(peers.a as string)).toEqual(filled);
    const put = await quorate("put", "after", "it", "--endpoints", peers.a as string);
    expect(put).toMatchObject({ code: 0, stdout: `${7e15 + 1}\n` });
    expect(
      await quorate("lock", "job", "--try", "--endpoints", peers.a as string, "--", "true"),
    ).toMatchObject({
      code: 0,
      stderr: "",
    });
  });
});
