import { relative } from "node:path";
import { silentLogger } from "@quorate/base";
import { type JoinOptions, join, type NodeCluster } from "@quorate/node";
import { freePortBlock } from "quorate/internal/freePorts";
import { describe, expect, it, onTestFinished } from "vitest";
import { nodeOptions } from "../../../packages/cli/src/node/options.ts";
import { toMessage } from "../../harness/notices.ts";
import { temporaryDirectory } from "../../harness/temporaryDirectory.ts";

const patiently = { timeout: 30_000 };
const ruledOut = "bootstrap option is false";

async function setUp(ids: string, autopilot: boolean) {
  const port = await freePortBlock(ids.length);
  const peers = Object.fromEntries([...ids].map((id, at) => [id, `ws://127.0.0.1:${port + at}`]));
  const directory = temporaryDirectory();
  const lines: string[] = [];
  const record = (_: unknown, message: string): void => void lines.push(message);
  const start = async (id: string, options: Partial<JoinOptions> = {}): Promise<NodeCluster> => {
    const cluster = await join({
      id,
      peers,
      dataDir: relative(".", `${directory}/${id}`),
      autopilot: autopilot && { bootstrapDelayMs: 0 },
      isolation: "inline",
      requestTimeoutMs: 30_000,
      logger: { ...silentLogger, info: record, warn: record },
      ...options,
    });
    onTestFinished(() => cluster.close());
    return cluster;
  };
  return { start, directory, log: () => lines.join("\n") };
}

describe.each([true, false])("bootstrap: false with autopilot: %s", (autopilot) => {
  it("keeps a single node waiting and says why, until the node restarts without it", async () => {
    const { start, directory, log } = await setUp("a", autopilot);
    const waiting = await start("a", { bootstrap: false });
    await expect(waiting.kv.put("k", 1, { timeoutMs: 300 })).rejects.toMatchObject({ outcome: "none" });
    expect(waiting.node.status().notReadyReason).toContain(ruledOut);
    expect(log()).toContain(ruledOut);
    await waiting.close();
    const first = await start("a");
    await first.kv.put("k", 1);
    expect(log()).toContain(
      `Bootstrapped the new cluster ${first.node.status().clusterId} in ${directory}/a.`,
    );
    await first.close();
    expect((await (await start("a", { bootstrap: false })).kv.get("k"))?.value).toBe(1);
  });

  it("makes no promise to a coordinator", async () => {
    const { start } = await setUp("ab", autopilot);
    const a = await start("a");
    const b = await start("b", { bootstrap: false });
    await expect.poll(() => a.node.status().warnings.map(toMessage).join(), patiently).toContain(ruledOut);
    await b.close();
    await (await start("b")).kv.put("k", 1);
  });
});

it("lets a node with bootstrap: false join a running cluster", async () => {
  const { start, directory, log } = await setUp("abc", true);
  const a = await start("a");
  const b = await start("b");
  const c = await start("c");
  await b.kv.put("k", 1);
  await c.kv.get("k");
  await a.close();
  const { node } = await start("a", { bootstrap: false, dataDir: `${directory}/new` });
  await expect.poll(() => node.status().standing, patiently).toMatch(/learner|voter/);
  expect(node.status().clusterId).toBe(b.node.status().clusterId);
  expect(node.status().warnings.map(toMessage).join()).not.toContain(ruledOut);
  expect(log()).not.toContain(`${directory}/new`);
});

it("reads --no-bootstrap and --small-revisions", async () => {
  const flags = { id: "a", listen: "ws://127.0.0.1:1", "data-dir": "/data" };
  const options = await nodeOptions({ ...flags, "no-bootstrap": true, "small-revisions": true }, {});
  expect(options).toMatchObject({ bootstrap: false, smallRevisions: true });
});
