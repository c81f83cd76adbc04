/**
 * Rolls three embedded replicas from the last release to this checkout, back and forward again, and then raises the
 * cluster version. A client of each release works beside them.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { latestClusterVersion } from "@quorate/protocol";
import type { Cluster } from "quorate";
import { expect, it } from "vitest";
import { type NodeProcess, quorate } from "../harness/real/nodeProcess.ts";
import { checkoutOf, lastRelease, missingHistory } from "../harness/real/pastBuilds.ts";
import { RealCluster } from "../harness/real/realCluster.ts";
import { expectSameDigests, untilNewSnapshots, untilReady } from "../harness/real/rolling.ts";
import { until } from "../harness/real/waiting.ts";
import { root } from "../tidy/repoFiles.ts";

interface Notes {
  count: number;
  key: string;
  message: { id: string; fails: boolean };
  command: { id: string; throws: boolean };
  run: string;
  ids: string[];
  error: string;
}

class Service {
  readonly cluster: RealCluster;
  readonly clients: NodeProcess[] = [];
  readonly #journal: string;

  constructor(cluster: RealCluster) {
    this.cluster = cluster;
    this.#journal = join(cluster.directory, "journal");
    writeFileSync(this.#journal, "");
  }

  get processes(): readonly NodeProcess[] {
    return [...this.cluster.nodes, ...this.clients];
  }

  start(node: NodeProcess, checkout: string): void {
    const { id, peers, dataDir } = node.spec;
    const options = this.clients.includes(node)
      ? { endpoints: this.cluster.endpoints }
      : { id, peers, dataDir, snapshots: { everyEntries: 200 } };
    const script = join(import.meta.dirname, "replica.js");
    node.start({ wrap: () => [process.execPath, script, checkout, this.#journal, JSON.stringify(options)] });
  }

  async startClient(id: string, checkout: string): Promise<void> {
    const client = await this.cluster.extraNode(id);
    this.clients.push(client);
    this.start(client, checkout);
  }

  noted<Kind extends keyof Notes>(kind: Kind, by?: NodeProcess): Notes[Kind][] {
    const lines = readFileSync(this.#journal, "utf8").split("\n").slice(0, -1);
    const notes = lines.map((line) => JSON.parse(line)).filter((note) => note.kind === kind);
    return notes.filter(({ pid }) => by === undefined || pid === by.pid).map(({ value }) => value);
  }

  /** Waits until every process has done more of each kind of work, and the nodes have compared their states. */
  async expectProgress(): Promise<void> {
    const counts = (): number[] => [
      this.noted("run").length,
      ...this.processes.flatMap((each) =>
        (["count", "key", "message", "command"] as const).map((kind) => this.noted(kind, each).length),
      ),
    ];
    const before = counts();
    await expectSameDigests(this.cluster);
    await until("all work advances", () => counts().every((count, at) => count > before[at]!));
  }

  /** Each release leads once while the members run both. */
  async roll(checkout: string, admin: Cluster): Promise<void> {
    for (const node of this.cluster.nodes) {
      expect((await node.stop()).code, node.log).toBe(0);
      this.start(node, checkout);
      await untilReady(node);
      const target = node.id === "a" ? "a" : "c";
      await until(
        `${target} leads`,
        async () => (await admin.transferLeadership({ target })).leader === target,
      );
      await this.expectProgress();
    }
    await untilNewSnapshots(this.cluster);
  }
}

async function keysBelow({ kv }: Cluster, prefix: string): Promise<Set<string>> {
  const found = new Set<string>();
  for await (const { entries } of kv.pages({ prefix }, { keysOnly: true })) {
    for (const { key } of entries) found.add(key.slice(prefix.length));
  }
  return found;
}

async function expectAllWrites(service: Service, admin: Cluster): Promise<void> {
  const { processes } = service;
  for (const each of processes) each.signal("SIGUSR2");
  await until("the load has ended", () => service.noted("ids").length === processes.length);
  expect(service.noted("error")).toEqual([]);

  const counts = service.noted("count").sort((a, b) => a - b);
  expect(counts).toEqual(counts.map((_, at) => at + 1));
  expect((await admin.kv.get("counter"))?.value).toBe(counts.length);

  expect(await keysBelow(admin, "long/")).toEqual(new Set(service.noted("key")));
  await until("the short keys have expired", async () => (await admin.kv.count({ prefix: "short/" })) === 0);

  const runs = service.noted("run");
  expect([...(await keysBelow(admin, "runs/"))]).toEqual(expect.arrayContaining(runs));
  expect(new Set(runs).size, "no run was repeated").toBe(runs.length);

  const jobs = admin.queue<Notes["message"]>("jobs");
  const sent = (fails: boolean) =>
    service.noted("message").flatMap((body) => (body.fails === fails ? body.id : []));
  const drained = { ready: 0, heldBack: 0, delayed: 0, inFlight: 0, dead: sent(true).length };
  await until("the queue is drained", async () => expect(await jobs.stats()).toMatchObject(drained) ?? true);
  expect(await keysBelow(admin, "handled/")).toEqual(new Set(sent(false)));
  for (const id of sent(true)) expect(await jobs.cancel({ deduplicationId: id }), id).toBe(true);

  const applied = service.noted("command").flatMap(({ id, throws }) => (throws ? [] : id));
  const longest = service.noted("ids").reduce((one, other) => (other.length > one.length ? other : one));
  expect(longest.toSorted()).toEqual(applied.sort());
  for (const ids of service.noted("ids")) expect(ids).toEqual(longest.slice(0, ids.length));
}

/** Has the last release store a dead letter and its successors. Returns the check for the end of the test. */
async function storeMessages(admin: Cluster): Promise<() => Promise<void>> {
  const queue = admin.queue("stored", { deadLetterRetentionMs: 86_400_000 });
  const bodies = ["dead", { a: 1 }, Buffer.of(0, 255), "é"];
  for (const body of bodies) await queue.send(body, { orderingKey: "key" });
  await (await queue.receive()).fail("Planned.");
  return async () => {
    await queue.redrive();
    for (const body of [...bodies.slice(1), "dead"]) {
      const message = await queue.receive();
      expect(message.body).toEqual(body);
      await message.ack();
    }
  };
}

it(`rolls from ${lastRelease} forward, back and forward again`, { timeout: 1_200_000 }, async ({ skip }) => {
  const missing = missingHistory(lastRelease);
  skip(missing !== undefined, missing);
  const released = await checkoutOf(lastRelease);
  await using cluster = await RealCluster.prepare({ size: 3 });
  const service = new Service(cluster);
  const command = async (name: string): Promise<string> =>
    (await quorate(name, "--endpoints", cluster.endpoints.join())).stdout;
  for (const node of cluster.nodes) service.start(node, released);
  await Promise.all(cluster.nodes.map(untilReady));
  await service.startClient("old", released);
  await service.startClient("new", root);
  const admin = await cluster.client();
  const { version } = await admin.status();
  const expectStoredMessages = await storeMessages(admin);
  await service.expectProgress();

  for (const checkout of [root, released, root]) {
    await service.roll(checkout, admin);
    expect((await admin.status()).version).toBe(version);
    const canRise = checkout === root && latestClusterVersion > version!;
    expect((await command("status")).includes("quorate upgrade")).toBe(canRise);
  }

  expect(await command("upgrade")).toContain(`version ${latestClusterVersion}`);
  await service.expectProgress();
  expect(await command("status")).not.toContain("quorate upgrade");
  await expectAllWrites(service, admin);
  await expectStoredMessages();
});
