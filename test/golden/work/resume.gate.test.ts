/** Opens what `service.js` stored with each past build, and finishes its work. */
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { join as pathOf } from "node:path";
import { systemClock } from "@quorate/base";
import { inspectLog, restoreLog, restoreSnapshot } from "@quorate/node/restore";
import type { NodeId } from "@quorate/raft";
import { inspectDirectory, inspectSnapshotFile } from "@quorate/storage";
import { type Cluster, connect, join, type NodeCluster, type ScheduleRun } from "quorate";
import { FencedResource, fileTermStore } from "quorate/fencing";
import { freePortBlock } from "quorate/internal/freePorts";
import { startNode } from "quorate/raft";
import { describe, expect, it } from "vitest";
import { withPorts } from "../../harness/internals.ts";
import { quorate } from "../../harness/real/nodeProcess.ts";
import { pastBuilds } from "../../harness/real/pastBuilds.ts";
import { until } from "../../harness/real/waiting.ts";
import { copyOf, temporaryDirectory } from "../../harness/temporaryDirectory.ts";
import { frozenFolder } from "../checksums.ts";
import { ledger, wordList } from "./machines.js";

interface Facts {
  readonly revision: number;
  readonly token: string;
  readonly runs: Readonly<Record<"retried" | "active" | "requested" | "cancelled" | "crashing", string>>;
  readonly killedMs: number;
}

const hourMs = 3_600_000;
const yearMs = 8_760 * hourMs;
const never = "0 0 29 2 *";
const nodeId = "a" as NodeId;
const freeAddress = async (): Promise<string> => `ws://127.0.0.1:${await freePortBlock(1)}`;

/** The wall clock starts at `wallMs`, so that the result does not depend on the date. */
async function start(dataDir: string, wallMs: number): Promise<NodeCluster> {
  const offsetMs = wallMs - Date.now();
  const cluster = await join({
    id: "a",
    listen: await freeAddress(),
    dataDir,
    machines: [ledger],
    etcd: { listen: "http://127.0.0.1:0" },
    isolation: "inline",
    requestTimeoutMs: 20_000,
    ...withPorts({ clock: { ...systemClock(), wallMs: () => Date.now() + offsetMs } }),
  });
  await cluster.node.waitUntilReady();
  return cluster;
}

async function expectData(cluster: NodeCluster, { revision, token }: Facts): Promise<void> {
  await using client = connect({ endpoints: [cluster.node.address], token });
  const { entries } = await client.kv.list({ prefix: "keys/" });
  expect(entries.map(({ key, value, modRevision }) => [key, value, modRevision - revision])).toMatchObject([
    ["keys/bytes", { 0: 255, length: 1 }, 2],
    ["keys/json", { list: [1] }, 1],
    ["keys/text", "caf\u00e9", 0],
  ]);
  await expect(client.kv.get("expiring")).rejects.toMatchObject({ code: "PERMISSION_DENIED" });
  expect(await cluster.kv.remainingMs("expiring")).toBeGreaterThan(yearMs - hourMs);
  expect((await cluster.kv.get("quorate/schedule/overwritten"))?.value).toBe("{");
  expect(await cluster.machine(ledger).query("total")).toBe(5);
  expect(await cluster.barrier("maintenance").isSet()).toBe(true);
  expect(await cluster.setLimits({})).toMatchObject({ quotaBytes: 65_536 });
  expect((await cluster.status()).version).toBe(1);
  const request = { method: "POST", body: JSON.stringify({ ID: 77, keys: true }) };
  const lease = await (await fetch(`${cluster.node.etcdUrl}/v3/lease/timetolive`, request)).json();
  expect(lease).toMatchObject({ grantedTTL: "600", keys: [btoa("leased")] });
  const { stdout } = await quorate("status", "--endpoints", cluster.node.address);
  expect(stdout).toContain('"exporter" waits after 5 crashes in a row');
  expect(stdout).toContain("run quorate upgrade");
}

async function resumeMessages(cluster: Cluster): Promise<void> {
  const mail = cluster.queue("mail");
  expect(await mail.peek("dead")).toMatchObject([{ body: "dead", attempts: 1, reason: "No such address." }]);
  expect(await mail.peek("delayed")).toMatchObject([{ body: "delayed" }]);
  expect(await mail.send("again", { deduplicationId: "d" })).toMatchObject({ duplicate: true });
  const crashed = { body: "delivered", attempts: 0, crashes: 1 };
  await until("the delivered message is back", async () => (await mail.stats()).ready === 2);
  expect(await mail.peek("ready")).toMatchObject([crashed, { body: "ready" }]);
  const received: unknown[] = [];
  while (received.length < 3) {
    const message = await mail.receive();
    received.push(message.body);
    await message.ack();
  }
  expect(received.filter((body) => body !== "ready")).toEqual(["delivered", "held back"]);
  expect(await cluster.queue("slow").peek("ready")).toMatchObject([{ attempts: 1, crashes: 1 }]);
}

async function resumeLeasedWork(cluster: Cluster): Promise<void> {
  const retention = { retentionMs: yearMs };
  expect(await cluster.once("done", () => ({}), retention)).toEqual({ ran: false, result: { rows: 3 } });
  const started = await cluster.once("started", async (lease) => [await lease.lastCheckpoint()], retention);
  expect(started).toEqual({ ran: true, result: [{ row: 1 }] });
  expect(await cluster.lock("export").run((lease) => lease.lastCheckpoint())).toEqual({ row: 2 });
  const shards = cluster.shards("tenants");
  const found: unknown[] = [];
  void shards.run(async ({ key, signal, lastCheckpoint }) => {
    const stopped = once(signal, "abort");
    found.push(key, await lastCheckpoint());
    await stopped;
  });
  await until("the shard runs", () => found.length > 0);
  expect(found).toEqual(["t1", { row: 3 }]);
  await shards.close({ timeoutMs: 0 });
}

const describeRun = async (run: ScheduleRun) => ({ attempt: run.attempt, found: await run.lastCheckpoint() });
const options = { maxAttempts: 2, retryDelayMs: hourMs, onError() {} };

/** Runs a schedule until its history has `count` records, and returns them, oldest first. */
async function finishRuns(cluster: Cluster, name: string, count: number): Promise<readonly unknown[]> {
  const schedule = cluster.schedule(name, never, describeRun, options);
  await until(`${name} has ${count} records`, async () => (await schedule.history()).length >= count);
  await schedule.close();
  return (await schedule.history()).toReversed();
}

async function resumeRuns(cluster: Cluster, { runs }: Facts): Promise<void> {
  const retrying = cluster.schedule("retrying", never, describeRun, options);
  const report = cluster.namespace("tenant/").schedule("report", never, describeRun, { historyLimit: 1 });
  expect(await report.info()).toMatchObject({ isPaused: true, cron: never });
  expect(await report.history()).toMatchObject([{ status: "completed", result: { pages: "\u00bd" } }]);
  const next = await report.trigger({ wait: true });
  expect(await report.history(), "the next record replaces the old one").toEqual([next]);
  expect(await cluster.schedule("crashing").info()).toMatchObject({ active: [{ attempts: 1, crashes: 5 }] });
  expect(await finishRuns(cluster, "billing", 2)).toMatchObject([
    { id: runs.active, status: "completed", crashes: 1, result: { attempt: 1, found: { customer: 60 } } },
    { id: runs.requested, status: "completed", crashes: 0 },
  ]);
  expect(await finishRuns(cluster, "cancelling", 1)).toMatchObject([
    { id: runs.cancelled, status: "cancelled" },
  ]);
  expect(await finishRuns(cluster, "crashing", 1)).toMatchObject([{ id: runs.crashing, status: "failed" }]);
  expect(await retrying.info(), "the retry is not due yet").toMatchObject({
    runner: expect.any(String),
    active: [{ id: runs.retried, failures: 1, isRunning: false }],
  });
  await Promise.all([retrying.close(), report.close()]);
}

async function resume(dataDir: string, facts: Facts): Promise<void> {
  {
    await using cluster = await start(dataDir, facts.killedMs + 60_000);
    await expectData(cluster, facts);
    await until("the old session has ended", async () => (await cluster.kv.get("attached")) === undefined);
    await Promise.all([resumeMessages(cluster), resumeLeasedWork(cluster), resumeRuns(cluster, facts)]);
  }
  await using later = await start(dataDir, facts.killedMs + 2 * hourMs);
  const message = await later.queue("mail").receive({ timeoutMs: 20_000 });
  expect(message.body).toBe("delayed");
  await message.ack();
  const retried = { id: facts.runs.retried, status: "completed", result: { attempt: 2 } };
  expect(await finishRuns(later, "retrying", 1)).toMatchObject([retried]);
}

/** Starts twice, because the second start reads a mix of old records and new ones. */
async function expectWords(dataDir: string, address: string): Promise<void> {
  const expected = ["in the snapshot", "in the log"];
  for (const word of ["first start", "second start"]) {
    const machine = wordList();
    await using node = await startNode({ id: "a", peers: { a: address }, dataDir, machine });
    await until("the node leads", () => node.status().role === "leader");
    await node.propose(Buffer.from(word));
    expected.push(word);
    expect(machine.words).toEqual(expected);
  }
}

describe.each(Object.keys(pastBuilds))("the data of %s", (name) => {
  const stored = (file: string): string => pathOf(frozenFolder, "builds", name, file);
  const facts: Facts = JSON.parse(readFileSync(stored("facts.json"), "utf8"));

  // test/storage/earlierFormats.test.ts has the refusal of the other directories.
  if (!name.startsWith("format-")) {
    it("resumes from the store's directory", async () => {
      const dataDir = copyOf(stored("store"));
      const { snapshots, log, sequence } = await inspectDirectory(dataDir);
      expect(log?.lastIndex, "entries follow the snapshot").toBeGreaterThan(snapshots[0]!.index);
      expect(sequence.journal, "the last entries are only in the journal").not.toEqual([]);
      await resume(dataDir, facts);
    });
  }

  it("resumes from the store's backup", async () => {
    const dataDir = temporaryDirectory();
    const backup = stored("store.backup");
    const first = { dataDir, nodeId, address: await freeAddress(), now: new Date(facts.killedMs + 1_000) };
    await restoreSnapshot(backup, await inspectSnapshotFile(backup), { ...first, skipGracePeriod: true });
    await resume(dataDir, facts);
  });

  it("continues from the directory of quorate/raft", async () => {
    await expectWords(copyOf(stored("raft")), await freeAddress());
  });

  it("continues from the backup of quorate/raft", async () => {
    const backup = stored("raft.backup");
    const file = await inspectSnapshotFile(backup);
    expect(await inspectLog(backup, file)).toMatchObject({ commands: 1 });
    const first = { directory: temporaryDirectory(), nodeId, address: await freeAddress() };
    await restoreLog(backup, file, first);
    await expectWords(first.directory, first.address);
  });

  it("keeps the term of a fenced resource", async () => {
    const resource = await FencedResource.open({ resource: "file", store: fileTermStore(stored("term")) });
    expect(resource.highest).toBe(34);
  });
});
