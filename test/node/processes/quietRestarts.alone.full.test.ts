import { connect } from "@quorate/client";
import { expect, it } from "vitest";
import type { NodeProcess } from "../../harness/real/nodeProcess.ts";
import { RealCluster } from "../../harness/real/realCluster.ts";
import { until } from "../../harness/real/waiting.ts";

const secret = "correct horse battery staple";

function statusOf({ spec }: NodeProcess, path: string, token: string): Promise<number | undefined> {
  const headers = { authorization: `Bearer ${token}` };
  return fetch(spec.listen.replace("ws:", "http:") + path, { headers }).then(
    (response) => response.text().then(() => response.status),
    () => undefined,
  );
}

function untilStatus(node: NodeProcess, path: string, token: string, status: number): Promise<unknown> {
  const hasStatus = async () => (await statusOf(node, path, token)) === status || undefined;
  return until(`${path} of ${node.id} returns ${status}`, hasStatus);
}

function warningsOf({ log }: NodeProcess): string[] {
  return log.split("\n").filter((line) => /"level":[456]0/.test(line));
}

it("restarts log no warning while clients use valid tokens, but a wrong token does", async () => {
  await using cluster = await RealCluster.prepare({ size: 3 });
  const { nodes, endpoints } = cluster;
  const [first, ...others] = nodes as [NodeProcess, ...NodeProcess[]];
  const start = (node: NodeProcess): void => node.start({ environment: { QUORATE_SECRET: secret } });
  const stop = async (node: NodeProcess): Promise<void> => {
    await node.stop();
    expect(warningsOf(node)).toEqual([]);
  };
  nodes.forEach(start);
  await using admin = connect({ endpoints, secret });
  const token = await admin.users.add("app", { roles: ["admin"] });
  await using client = connect({ endpoints, token });
  const serves = async (node: NodeProcess): Promise<void> => {
    await untilStatus(node, "/metrics", token, 200);
    await untilStatus(node, "/readyz", token, 200);
    await client.kv.put("key", node.id);
  };
  for (const node of nodes) await serves(node);

  for (const node of nodes) {
    await stop(node);
    start(node);
    await serves(node);
  }

  await Promise.all(nodes.map(stop));
  start(first);
  await untilStatus(first, "/healthz", token, 200);
  expect(await statusOf(first, "/metrics", token), "the node does not know the token yet").toBe(503);
  others.forEach(start);
  for (const node of nodes) await serves(node);
  expect(nodes.flatMap(warningsOf)).toEqual([]);

  const wrong = token.slice(0, -1) + (token.endsWith("0") ? "1" : "0");
  expect(await statusOf(first, "/metrics", wrong)).toBe(401);
  await expect.poll(() => warningsOf(first)).toEqual([expect.stringContaining('"audit":"denied"')]);
});
