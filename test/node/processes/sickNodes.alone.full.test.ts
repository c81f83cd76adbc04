/** Real followers that hear their leader but cannot keep up, with native clients and with etcdctl. */
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { freePortBlock } from "quorate/internal/freePorts";
import { expect, it } from "vitest";
import { run, start } from "../../etcd/programs.ts";
import { quorate } from "../../harness/real/nodeProcess.ts";
import { RealCluster } from "../../harness/real/realCluster.ts";
import { missingRequirement } from "../../harness/real/requirements.ts";
import { pause, until } from "../../harness/real/waiting.ts";
import { root } from "../../mutants/sources.ts";

/** Starts the nodes on the disk shim of jepsen-lite. Returns the URL of each node's etcd port. */
async function startNodes(cluster: RealCluster): Promise<Map<string, string>> {
  const [library, journal] = ["diskShim.so", "journal"].map((name) => join(cluster.directory, name)) as [
    string,
    string,
  ];
  await run([
    "cc",
    "-shared",
    "-fPIC",
    "-o",
    library,
    join(root, "jepsen-lite/src/nemeses/diskShim.c"),
    "-ldl",
  ]);
  mkdirSync(journal);
  const port = await freePortBlock(3);
  const urls = new Map(cluster.nodes.map(({ id }, at) => [id, `http://127.0.0.1:${port + at}`]));
  for (const [id, url] of urls) {
    const shim = { LD_PRELOAD: library, JEPSEN_FAULT: faultFile(cluster, id), JEPSEN_JOURNAL: journal };
    cluster
      .node(id)
      .start({ moreArguments: ["--etcd-listen", url], environment: { ...shim, UV_USE_IO_URING: "0" } });
  }
  await cluster.healthy();
  return urls;
}

const faultFile = (cluster: RealCluster, id: string): string => join(cluster.directory, `${id}.fault`);

const faults = {
  "disk hangs": (cluster: RealCluster, sick: string, _leader: string) => {
    writeFileSync(faultFile(cluster, sick), "0 0 3600000\n");
    return () => rmSync(faultFile(cluster, sick));
  },
  "link is saturated": (cluster: RealCluster, sick: string, leader: string) => {
    cluster.proxy(sick).set(leader, { bytesPerSecond: 20_000 });
    return () => cluster.proxy(sick).set(leader, { bytesPerSecond: Infinity });
  },
};

it.for(Object.entries(faults))(
  "the watchers of a follower whose %s move on",
  async ([, inject], { skip }) => {
    const missing = missingRequirement(["cc", "etcdctl"], false);
    if (missing !== undefined) skip(missing);
    await using cluster = await RealCluster.prepare({ size: 3, proxies: true });
    const urls = await startNodes(cluster);
    const { id: leader } = await cluster.leader();
    const sick = leader === "a" ? "b" : "a";
    const { kv } = await cluster.client([leader]);
    const { revision } = await kv.put("count", 0);
    const cache = await (await cluster.client([sick])).kv.cache("count");
    const watch = (endpoints: readonly unknown[]) =>
      start(["etcdctl", "--endpoints", endpoints.join(), "watch", "count", "--rev", String(revision)]);
    const alone = watch([urls.get(sick)]);
    // Each of these may choose the sick node.
    const balanced = Array.from({ length: 4 }, () => watch([urls.get(sick), urls.get(leader)]));
    await until("the watches run", () => [alone, ...balanced].every((each) => each.output().includes("PUT")));

    const heal = inject(cluster, sick, leader);
    const writes = 600;
    for (let count = 1; count <= writes; count += 1) {
      await Promise.all([kv.put("count", count), kv.put("load", "x".repeat(2_000)), pause(25)]);
    }
    await until("the cache has the last value", () => cache.getValue("count") === writes);
    const all = Array.from({ length: writes + 1 }, (_, count) => `PUT\ncount\n${count}\n`).join("");
    await until("etcdctl has each change once", () => balanced.every((each) => each.output() === all));
    await until("etcdctl reports that its only node is behind", () => alone.output().includes("no leader"), {
      withinMs: 30_000,
    });
    const { stdout } = await quorate("status", "--endpoints", cluster.endpoints.join());
    expect(stdout).toMatch(new RegExp(`${sick}: (DISK_STALLED|NOT_CURRENT): `));
    expect((await cluster.view(sick))?.leader).toBe(leader);

    heal();
    await until("the node is current again", () => cluster.node(sick).log.includes("NOT_CURRENT has ended"));
  },
);
