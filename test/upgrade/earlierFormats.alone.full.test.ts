/** Follows the steps that a node prints for a directory of the store from a build before 0.1.0. */
import { renameSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { commandIn, type NodeProcess } from "../harness/real/nodeProcess.ts";
import { checkoutOf, commandOf, missingHistory } from "../harness/real/pastBuilds.ts";
import { RealCluster } from "../harness/real/realCluster.ts";
import { httpGet, untilReady } from "../harness/real/rolling.ts";
import { until } from "../harness/real/waiting.ts";
import { root } from "../tidy/repoFiles.ts";

it.for(["format-19", "format-20"])(
  "converts three nodes of %s",
  { timeout: 600_000 },
  async (name, { skip }) => {
    const missing = missingHistory(name);
    skip(missing !== undefined, missing);
    const old = await checkoutOf(name);
    await using cluster = await RealCluster.prepare({ size: 3 });
    const { nodes } = cluster;
    const first = cluster.node("a");
    const oldCommand = (...args: string[]) =>
      commandOf(old, ...args, "--endpoints", cluster.endpoints.join());
    const startOld = (node: NodeProcess) => node.start({ wrap: (args) => args.with(1, commandIn(old)) });
    for (const node of nodes) startOld(node);
    await Promise.all(nodes.map(untilReady));
    await oldCommand("user", "add", "app");
    await first.stop();
    await oldCommand("put", "late", "only on b and c");
    await oldCommand("queue", "send", "mail", '"hello"');
    await Promise.all(nodes.map((node) => node.kill()));

    first.start();
    expect((await first.ended()).code).not.toBe(0);
    const [doctor = "", save = "", restore = ""] = first.log.match(/(?<=`quorate )[^`]+(?=`)/g) ?? [];
    const words: Record<string, string> = {
      FILE: join(cluster.directory, "backup"),
      DIR: first.spec.dataDir,
      ID: first.id,
      ADDRESS: first.spec.listen,
    };
    const follow = (checkout: string, command: string, OLD_DIR = ""): Promise<string> =>
      commandOf(checkout, ...command.split(" ").map((word) => ({ ...words, OLD_DIR })[word] ?? word));

    const logs: { directory: string; verifiedTerm: number; verifiedTo: number }[] = [];
    for (const { spec } of nodes) {
      const directory = `${spec.dataDir}-old`;
      renameSync(spec.dataDir, directory);
      logs.push({ directory, ...JSON.parse(await follow(old, `${doctor} --json`, directory)).log });
    }
    logs.sort((one, other) => other.verifiedTerm - one.verifiedTerm || other.verifiedTo - one.verifiedTo);
    await follow(old, save, logs[0]!.directory);
    await follow(root, restore);
    const moreArguments = ["--no-bootstrap"];
    const forgotten = await cluster.extraNode("b", {
      ...nodes[1]!.spec,
      dataDir: `${nodes[1]!.spec.dataDir}-old`,
    });
    startOld(forgotten);
    await until("an old node listens", () => httpGet(forgotten, "/readyz"));
    first.start({ moreArguments });
    expect((await first.ended()).code).not.toBe(0);
    expect(first.log).toContain("Stop all old nodes");
    await forgotten.kill();
    for (const node of nodes) {
      node.start({ moreArguments });
      await untilReady(node);
    }

    const client = await cluster.client();
    const voters = async () => (await client.members.list()).members.filter(({ role }) => role === "voter");
    await until("the cluster has three voters", async () => (await voters()).length === 3, {
      withinMs: 60_000,
    });
    expect((await client.kv.get("late"))?.value).toBe("only on b and c");
    expect(await client.users.list()).toMatchObject([{ name: "app" }]);
    expect(await client.queue("mail").peek("ready")).toMatchObject([{ body: "hello" }]);
    expect((await client.status()).version).toBe(1);
  },
);
