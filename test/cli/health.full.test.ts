/** The exit codes of the checks, and the warnings behind them, on real nodes. */
import { rm } from "node:fs/promises";
import { expect, it } from "vitest";
import { type NodeProcess, quorate } from "../harness/real/nodeProcess.ts";
import { RealCluster } from "../harness/real/realCluster.ts";
import { until } from "../harness/real/waiting.ts";

const ask = (node: NodeProcess, ...args: string[]) => quorate(...args, "--endpoints", node.spec.listen);

async function exitCodesAt(node: NodeProcess, ...flags: string[]): Promise<number[]> {
  const codes: number[] = [];
  for (const command of ["status", "health", "ok-to-stop"]) {
    codes.push((await ask(node, command, "--timeout", "3s", ...flags)).code);
  }
  return codes;
}

async function warningsAt(node: NodeProcess): Promise<string[]> {
  const { nodes } = JSON.parse((await ask(node, "status", "--json")).stdout);
  return nodes.flatMap(({ warnings }: { warnings: { code: string }[] }) => warnings.map(({ code }) => code));
}

it("ok-to-stop waits for a voter that is down or recovering, whose warning then ends", async () => {
  await using cluster = await RealCluster.start({ size: 3 });
  const a = cluster.node("a");
  const c = cluster.node("c");
  expect(await ask(a, "ok-to-stop", "--timeout", "20s")).toMatchObject({ stdout: "ok to stop one voter\n" });
  await c.kill();
  expect(await ask(a, "health", "--timeout", "20s")).toMatchObject({ code: 0 });
  expect(await exitCodesAt(a)).toEqual([0, 0, 3]);
  expect((await ask(a, "ok-to-stop", "--timeout", "1s")).stderr).toMatch(/2 of 3.* c: .*ECONNREFUSED/);

  await rm(`${c.spec.dataDir}/log`, { recursive: true });
  const waiting = ask(a, "ok-to-stop", "--timeout", "30s", "--json");
  c.start();
  expect(await waiting).toMatchObject({ code: 0, stdout: '{"okToStop":true}\n' });
  expect(c.log).toContain('"standing":"recovering"');
  expect(await warningsAt(a)).not.toContain("RECOVERING");
});

it("a full store fails status and health, but no probe and no restart", async () => {
  await using cluster = await RealCluster.start({ size: 3 });
  const a = cluster.node("a");
  const client = await cluster.client();
  const { kv } = client;
  await kv.put("large", new Uint8Array(100_000));
  await client.setLimits({ quotaBytes: 100_000 });
  expect((await ask(a, "put", "small", "1")).stderr).toContain("quota");
  expect(await exitCodesAt(a)).toEqual([1, 1, 0]);
  for (const path of ["healthz", "readyz"]) {
    expect((await fetch(`${a.spec.listen.replace("ws", "http")}/${path}`)).status).toBe(200);
  }
  await kv.delete("large");
  expect(await exitCodesAt(a)).toEqual([0, 0, 0]);
});

it("a rebuilt node that runs alone is at risk, and the return of the old cluster fails every check", async () => {
  await using cluster = await RealCluster.start({ size: 3 });
  const a = cluster.node("a");
  const b = cluster.node("b");
  const c = cluster.node("c");
  await Promise.all(cluster.nodes.map((node) => node.kill()));
  await quorate("rebuild", a.spec.dataDir, "--confirm", "a", "--skip-grace-period");
  a.start();
  expect(await ask(a, "put", "k", "v", "--timeout", "30s")).toMatchObject({ code: 0 });
  expect(await warningsAt(a)).toContain("QUORUM_AT_RISK");
  expect(await exitCodesAt(a)).toEqual([0, 0, 3]);

  for (const node of [b, c]) node.start();
  await until(
    "there are two leaders",
    async () => (await cluster.views()).filter(({ role }) => role === "leader")[1],
  );
  expect(await exitCodesAt(a)).toEqual([1, 1, 1]);
  expect(await exitCodesAt(b)).toEqual([1, 1, 1]);

  const lines = cluster.nodes.flatMap(({ log }) => log.split("\n")).filter((line) => line.startsWith("{"));
  expect(lines.join()).toContain("Refused a peer");
  // Parsing would drop one of two equal keys.
  for (const line of lines) expect(JSON.stringify(JSON.parse(line))).toBe(line);
});

it("status fails as soon as the quorum is lost, although the leader has not noticed yet", async () => {
  await using cluster = await RealCluster.prepare({ size: 3 });
  for (const node of cluster.nodes) node.start({ environment: { QUORATE_ELECTION_TIMEOUT_MS: "2500-3750" } });
  await cluster.healthy();
  const leader = await cluster.leader();
  await Promise.all(cluster.nodes.filter((node) => node !== leader).map((node) => node.kill()));
  const { code, stdout } = await ask(leader, "status", "--timeout", "1s");
  expect([code, stdout]).toEqual([3, expect.stringContaining(`leader ${leader.id},`)]);
});
