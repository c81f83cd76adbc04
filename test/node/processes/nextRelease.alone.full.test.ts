/** Upgrades a real cluster from this checkout to a next release and rolls it back, under old and new clients. */

import { mkdtempSync, rmSync } from "node:fs";
import { connect as connectTcp } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Network } from "@quorate/base";
import { websocketNetwork } from "@quorate/transport";
import type { Cluster } from "quorate";
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from "vitest";
import { withPorts } from "../../harness/internals.ts";
import type { NodeProcess } from "../../harness/real/nodeProcess.ts";
import { RealCluster } from "../../harness/real/realCluster.ts";
import {
  announce,
  buildNextRelease,
  type NextCluster,
  nextRelease,
  nextVersion,
  type Release,
  rewordedText,
  run,
  thisRelease,
} from "../../harness/real/releases.ts";
import { expectSameDigests, httpGet, untilNewSnapshots, untilReady } from "../../harness/real/rolling.ts";
import { until } from "../../harness/real/waiting.ts";
import { fingerprint } from "../../harness/temporaryDirectory.ts";
import { closeAll, server } from "../../transport/tcp.ts";

/** The outcome may be `unknown`, if the leader changed and the call was retried together with writes of the load. */
const pending = { code: "UPGRADE_PENDING" };

const builds = mkdtempSync(join(tmpdir(), "quorate-releases-"));
const previous = thisRelease();
let next: Release;

beforeAll(async () => {
  next = await buildNextRelease(join(builds, "next"));
}, 600_000);

afterAll(() => rmSync(builds, { recursive: true, force: true }));

function start(node: NodeProcess, { bin }: Release): void {
  node.start({ wrap: (args) => args.with(1, bin), environment: { QUORATE_SNAPSHOTS_EVERY_ENTRIES: "200" } });
}

const quorate = ({ bin }: Release, ...args: string[]): Promise<string> =>
  run(process.execPath, [bin, ...args]);

async function deploy(nodes: readonly NodeProcess[], release: Release): Promise<void> {
  for (const node of nodes) {
    expect((await node.stop()).code).toBe(0);
    start(node, release);
    await untilReady(node);
  }
}

/** Holds a lock, and writes under it. No call may fail. The result stops the load and checks every write. */
async function startLoad(client: Cluster, name: string): Promise<() => Promise<void>> {
  const fence = await client.lock(name).acquire();
  let rounds = 0;
  let isRunning = true;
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
    expect(await client.kv.count({ prefix: `${name}/` })).toBe(rounds);
    expect((await client.kv.get(name))?.value).toBe(rounds);
    expect((await client.queue(name).stats()).ready).toBe(rounds);
    expect((await client.lease.get(name))?.term).toBe(fence.term);
    fence.check();
  };
}

it("rolls forward, back and forward again, until something new is used", { timeout: 900_000 }, async () => {
  await using cluster = await RealCluster.prepare({ size: 3 });
  const { nodes, endpoints } = cluster;
  const a = cluster.node("a");
  const b = cluster.node("b");
  const c = cluster.node("c");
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
  const unknown = { code: "NO_BANNER", message: expect.stringMatching(rewordedText) };
  expect((await oldClient.status()).nodes[0]?.warnings).toContainEqual(unknown);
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
  for (const line of [`build_info{release="${nextRelease}"} 1`, `cluster_version ${nextVersion}`]) {
    expect(metrics).toContain(`\nquorate_${line}\n`);
  }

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

describe.each(["next", "previous"])("if only node a has the %s wording", { timeout: 180_000 }, (wording) => {
  const releaseOf = ({ id }: NodeProcess): Release =>
    (id === "a") === (wording === "next") ? next : previous;

  async function startMixed(): Promise<RealCluster> {
    const cluster = await RealCluster.prepare({ size: 3 });
    onTestFinished(() => cluster.dispose());
    for (const node of cluster.nodes) start(node, releaseOf(node));
    await Promise.all(cluster.nodes.map(untilReady));
    return cluster;
  }

  it("nodes without data stop with DATA_LOST once a reports the lost quorum", async () => {
    const wiped = (await startMixed()).nodes.slice(1);
    await Promise.all(wiped.map((node) => node.kill()));
    for (const node of wiped) {
      rmSync(node.spec.dataDir, { recursive: true });
      start(node, releaseOf(node));
    }
    const stopped = await until("a wiped node stops", () => wiped.find((node) => !node.isRunning), {
      withinMs: 60_000,
    });
    expect(stopped.log).toContain("DATA_LOST");
  });

  it("the leader ends the sessions of a client whose connection to the relay a breaks", async () => {
    const cluster = await startMixed();
    const admin = await cluster.client();
    await until("b leads", async () => (await admin.transferLeadership({ target: "b" })).leader === "b");
    onTestFinished(closeAll);
    const port = await server((near) => {
      const far = connectTcp(Number(new URL(cluster.node("a").spec.listen).port), "127.0.0.1");
      far.on("error", () => near.destroy());
      near.on("close", () => far.destroy());
      near.pipe(far).pipe(near);
    });
    const proxy = `ws://127.0.0.1:${port}`;
    const real = websocketNetwork();
    const network: Network = {
      listen: real.listen,
      dial: (to, ...rest) => (to === proxy ? real.dial(to, ...rest) : Promise.reject(new Error("No route."))),
    };
    await using client = previous.connect({
      endpoints: [proxy],
      ...withPorts({ network }),
      failureDetector: "connection",
    });
    await client.lease.acquire("relayed", { ttlMs: 300_000 });
    const state = async () => (await admin.lease.get("relayed"))?.state ?? "free";
    expect(await state()).toBe("held");
    await closeAll();
    await until("the lease has ended", async () => (await state()) === "free");
  });

  it("a and a node of another cluster both report their meeting in the metrics", async () => {
    const cluster = await startMixed();
    const foreign = await cluster.extraNode("c", { dataDir: join(cluster.directory, "foreign") });
    start(foreign, releaseOf(foreign));
    await untilReady(foreign);
    await Promise.all([foreign, cluster.node("b"), cluster.node("c")].map((node) => node.kill()));
    const { listen } = cluster.node("c").spec;
    const moved = await cluster.extraNode("c", { ...foreign.spec, listen, peers: { c: listen } });
    start(moved, releaseOf(moved));
    for (const node of [cluster.node("a"), moved]) {
      await until(`${node.id} reports the other cluster`, async () =>
        (await (await httpGet(node, "/metrics")).text()).includes(
          '\nquorate_warning{code="OTHER_CLUSTER"} 1\n',
        ),
      );
      const warning = (await cluster.view(node.id))?.warnings.find(({ code }) => code === "OTHER_CLUSTER");
      expect(warning?.message).toMatch(releaseOf(node) === next ? rewordedText : /[a-z]/);
    }
  });
});
