/**
 * Upgrades a real cluster to a next release and rolls it back, under the load of old and new clients. To start from an
 * earlier release instead of this checkout, set `QUORATE_TEST_PREVIOUS` to the path of its tarball.
 */

import { readdirSync } from "node:fs";
import { join } from "node:path";
import { defaultThresholds } from "@quorate/kv/machine";
import type { Cluster } from "quorate";
import { expect, it } from "vitest";
import type { NodeProcess } from "../../harness/real/nodeProcess.ts";
import { RealCluster } from "../../harness/real/realCluster.ts";
import {
  announce,
  buildNextRelease,
  type NextCluster,
  nextRelease,
  nextVersion,
  previousRelease,
  type Release,
  run,
} from "../../harness/real/releases.ts";
import { until } from "../../harness/real/waiting.ts";
import { fingerprint, temporaryDirectory } from "../../harness/temporaryDirectory.ts";

/** The outcome may be `unknown`, if the leader changed and the call was retried together with writes of the load. */
const pending = { code: "UPGRADE_PENDING" };

function start(node: NodeProcess, { bin }: Release): void {
  node.start({ wrap: (args) => args.with(1, bin), environment: { QUORATE_SNAPSHOTS_EVERY_ENTRIES: "200" } });
}

const httpGet = (node: NodeProcess, path: string): Promise<Response> =>
  fetch(node.spec.listen.replace("ws", "http") + path);
const untilReady = (node: NodeProcess) =>
  until(`${node.id} is ready`, async () => (await httpGet(node, "/readyz")).ok);
const quorate = ({ bin }: Release, ...args: string[]): Promise<string> =>
  run(process.execPath, [bin, ...args]);

async function deploy(nodes: readonly NodeProcess[], release: Release): Promise<void> {
  for (const node of nodes) {
    expect((await node.stop()).code).toBe(0);
    start(node, release);
    await untilReady(node);
  }
}

async function untilNewSnapshots({ nodes }: RealCluster): Promise<void> {
  const files = () =>
    nodes.map(({ spec }) =>
      readdirSync(spec.dataDir, { recursive: true }).filter((name) =>
        /^snapshots.(?!.*partial)/.test(String(name)),
      ),
    );
  const before = files();
  const isNew = () => files().every((names, at) => names.some((name) => !before[at]?.includes(name)));
  await until("every node has taken a snapshot", isNew, { withinMs: 120_000 });
}

/** Holds a lock, and writes under it. No call may fail. The result stops the load and checks every write. */
async function startLoad(client: Cluster, name: string): Promise<() => Promise<void>> {
  const fence = await client.lock(name).acquire();
  let [rounds, isRunning] = [0, true];
  const load = (async () => {
    for (; isRunning; rounds += 1) {
      await client.kv.put(`${name}/${rounds}`, rounds, { fence });
      await client.kv.increment(name, { fence });
      await client.queue(name).send(rounds);
      // The data makes the log grow faster than the store, which a snapshot waits for.
      await client.lock("shared").run(() => {}, { data: "x".repeat(8_192) });
    }
  })();
  load.catch((error) => console.error(`The load of the ${name} client failed in round ${rounds}.`, error));
  return async () => {
    isRunning = false;
    await load;
    expect(rounds).toBeGreaterThan(100);
    expect(await client.kv.count({ prefix: `${name}/` })).toMatchObject({ count: rounds });
    expect((await client.kv.get(name))?.value).toBe(rounds);
    expect((await client.queue(name).stats()).ready).toBe(rounds);
    expect((await client.lease.get(name))?.term).toBe(fence.term);
    fence.check();
  };
}

/** Waits for a corruption check, in which each node compares its digest with that of the leader. */
async function expectSameDigests(cluster: RealCluster): Promise<void> {
  const applied = async () => Math.min(...(await cluster.views()).map(({ appliedIndex }) => appliedIndex));
  const { checkIntervalEntries } = defaultThresholds;
  const checkedAt = Math.ceil(((await applied()) + 100) / checkIntervalEntries) * checkIntervalEntries;
  await until("the digests are compared", async () => (await applied()) > checkedAt + 100, {
    withinMs: 180_000,
  });
  expect((await cluster.views()).flatMap(({ warnings }) => warnings.map(({ code }) => code))).not.toContain(
    "STATE_DIVERGED",
  );
}

it("rolls forward, back and forward again, until something new is used", { timeout: 900_000 }, async () => {
  const previous = await previousRelease(temporaryDirectory());
  const next = await buildNextRelease(temporaryDirectory());
  await using cluster = await RealCluster.prepare({ size: 3 });
  const { nodes, endpoints } = cluster;
  const [a, b, c] = [cluster.node("a"), cluster.node("b"), cluster.node("c")];
  for (const node of nodes) start(node, previous);
  await Promise.all(nodes.map(untilReady));
  await using oldClient = previous.connect({ endpoints });
  await using newClient = next.connect({ endpoints }) as NextCluster;
  const { version } = await oldClient.status();
  const loads = [await startLoad(oldClient, "old"), await startLoad(newClient, "new")];
  const expectRefusals = async (message: RegExp): Promise<void> => {
    const calls = [
      newClient.kv.put("early", 1, announce),
      newClient.setBanner("early"),
      newClient.kv.put("plain", 1),
    ];
    const refused = { reason: { ...pending, message: expect.stringMatching(message) } };
    expect(await Promise.allSettled(calls)).toMatchObject([refused, refused, { status: "fulfilled" }]);
  };

  await expectRefusals(/does not know this request/);
  await expect(newClient.banner()).rejects.toMatchObject(pending);
  await deploy([a], next);
  await until("a leads", async () => (await oldClient.transferLeadership({ target: "a" })).leader === "a");
  await expectRefusals(/Cannot raise the cluster version|does not know this request/);
  await expect(oldClient.upgrade()).rejects.toMatchObject(pending);
  await expectSameDigests(cluster);
  await deploy([b, c], next);
  await untilNewSnapshots(cluster);
  const upgraded = { release: nextRelease, supportedVersion: nextVersion };
  expect(await oldClient.status()).toMatchObject({ version, nodes: [upgraded, upgraded, upgraded] });
  const backup = join(cluster.directory, "backup");
  await quorate(next, "snapshot", "save", backup, "--endpoints", endpoints.join());
  await quorate(previous, "snapshot", "inspect", backup);

  await deploy(nodes, previous);
  await untilNewSnapshots(cluster);
  await deploy(nodes, next);

  await newClient.setBanner("first");
  expect(await newClient.banner()).toBe("first");
  await newClient.kv.put("second", 1, announce);
  expect(await quorate(previous, "upgrade", "--endpoints", endpoints.join())).toContain(
    `version ${nextVersion}`,
  );
  await cluster.healthy();
  const metrics = await (await httpGet(c, "/metrics")).text();
  for (const line of [`build_info{release="${nextRelease}"} 1`, `cluster_version ${nextVersion}`])
    expect(metrics).toContain(`\nquorate_${line}\n`);

  const refusal = `Use Quorate ${nextRelease} or later.`;
  await c.kill();
  const files = fingerprint(c.spec.dataDir);
  start(c, previous);
  expect((await c.ended()).code).toBe(70);
  expect(c.log).toContain(`${refusal} Nothing was changed.`);
  await expect(quorate(previous, "doctor", c.spec.dataDir)).rejects.toThrow(refusal);
  expect(fingerprint(c.spec.dataDir) === files, "no file has changed").toBe(true);
  start(c, next);
  await untilReady(c);

  await untilNewSnapshots(cluster);
  await deploy(nodes, next);
  expect(await newClient.banner()).toBe("second");
  expect(await oldClient.kv.get("early")).toBeUndefined();
  await Promise.all(loads.map((finish) => finish()));
  await Promise.all([oldClient.close(), newClient.close()]);
  await cluster.agree(["a", "b", "c"]);
  await Promise.all(nodes.map((node) => node.kill()));
  const saves = nodes.map(({ id, spec }) =>
    quorate(next, "snapshot", "save", backup + id, "--data-dir", spec.dataDir, "--json"),
  );
  const digests = (await Promise.all(saves)).map((summary) => JSON.parse(summary).digest);
  expect([...new Set(digests)]).toEqual([expect.any(String)]);
  await expect(quorate(previous, "snapshot", "inspect", `${backup}a`)).rejects.toThrow(refusal);
});
