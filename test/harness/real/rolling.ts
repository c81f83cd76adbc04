/** The waits and checks of a rolling upgrade. */
import { readdirSync } from "node:fs";
import { defaultThresholds } from "@quorate/kv/machine";
import { expect } from "vitest";
import type { NodeProcess } from "./nodeProcess.ts";
import type { RealCluster } from "./realCluster.ts";
import { until } from "./waiting.ts";

export const httpGet = (node: NodeProcess, path: string): Promise<Response> =>
  fetch(node.spec.listen.replace("ws", "http") + path);
export const untilReady = (node: NodeProcess) =>
  until(`${node.id} is ready`, async () => (await httpGet(node, "/readyz")).ok);

export async function untilNewSnapshots({ nodes }: RealCluster): Promise<void> {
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

/** Waits for a corruption check, in which each node compares its digest with that of the leader. */
export async function expectSameDigests(cluster: RealCluster): Promise<void> {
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
