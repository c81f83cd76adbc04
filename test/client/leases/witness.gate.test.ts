/** A session ends when its process is certainly dead, and in no other case. Other files cover namespaces. */
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { connect as connectTcp, type Socket } from "node:net";
import { type JoinOptions, join, type NodeCluster } from "@quorate/node";
import { freePortBlock } from "quorate/internal/freePorts";
import { afterEach, describe, expect, it, onTestFinished } from "vitest";
import { saveDirectory } from "../../../packages/node/src/restore/backup.ts";
import { until } from "../../harness/real/waiting.ts";
import { endOf, settledState, startHolder } from "../../harness/real/witnesses.ts";
import { temporaryDirectory } from "../../harness/temporaryDirectory.ts";
import { closeAll, server } from "../../transport/tcp.ts";

afterEach(closeAll);

async function startNode(options: Partial<JoinOptions> = {}): Promise<NodeCluster> {
  const cluster = await join({
    id: "a",
    memory: options.dataDir === undefined,
    listen: "ws://127.0.0.1:0",
    requestTimeoutMs: 60_000,
    ...options,
  });
  onTestFinished(() => cluster.close());
  return cluster;
}

const beside = ({ node }: NodeCluster) => ({ endpoints: [node.address] });
const stateOf = (cluster: NodeCluster) => settledState(cluster, "job", beside(cluster));
const recorded = (dataDir: string) =>
  until("the witness has recorded the holder", () =>
    readFileSync(`${dataDir}/.lifelines`, "utf8").includes("\n"),
  );

/** Starts a node that is reachable only through a proxy. */
async function behindProxy() {
  const port = await freePortBlock(1);
  const nodeSide: Socket[] = [];
  const front = await server((near) => {
    const far = connectTcp(port, "127.0.0.1").on("error", () => {});
    near.pipe(far).pipe(near, { end: false });
    near.on("close", () => far.destroy());
    nodeSide.push(far);
  });
  const cluster = await startNode({ listen: `ws://127.0.0.1:${port}`, advertise: `ws://127.0.0.1:${front}` });
  const closeNodeSide = () => nodeSide.map((far) => far.destroy());
  return { cluster, closeNodeSide };
}

describe("a client beside a node", () => {
  it.each(["frozen", "blocked"])(
    "keeps its lock while it is %s, and loses it when it dies",
    async (state) => {
      const cluster = await startNode();
      const holder = await startHolder("job", beside(cluster));
      await (state === "frozen" ? holder.freeze() : holder.command("block"));
      expect(await stateOf(cluster)).toBe("held");
      await holder.kill();
      expect(await endOf(cluster, "job")).toBe("crashed");
    },
  );

  it("keeps its lock if a proxy closes one side, unless it has chosen otherwise", async () => {
    const { cluster, closeNodeSide } = await behindProxy();
    await startHolder("job", beside(cluster));
    (await startHolder("eager", { ...beside(cluster), failureDetector: "connection" })).freeze();
    closeNodeSide();
    expect(await endOf(cluster, "eager")).toBe("disconnected");
    expect(await stateOf(cluster)).toBe("held");
  });

  it("keeps its lock if it has no free descriptor while its witness restarts", async () => {
    const dataDir = temporaryDirectory();
    const first = await startNode({ dataDir });
    const holder = await startHolder("job", beside(first), ["sh", "-c", 'ulimit -n 64 && exec "$@"', "sh"]);
    await holder.command("exhaust");
    await first.close();
    const second = await startNode({ dataDir });
    expect(await stateOf(second)).toBe("held");
    await holder.kill();
    expect(await endOf(second, "job")).toBe("crashed");
  });

  it("loses its lock as a worker of node:cluster whose primary lives on", async () => {
    const cluster = await startNode();
    (await startHolder("job", { ...beside(cluster), forks: true })).send("die");
    expect(await endOf(cluster, "job")).toBe("crashed");
  });

  it('keeps its lock after its death with failureDetector: "ttl"', async () => {
    const cluster = await startNode();
    await (await startHolder("job", { ...beside(cluster), failureDetector: "ttl" })).kill();
    expect(await stateOf(cluster)).toBe("held");
  });
});

describe("an application that embeds a node", () => {
  async function startApplication(isolation: string) {
    const dataDir = temporaryDirectory();
    const holder = await startHolder("job", { id: "a", dataDir, isolation, listen: "ws://127.0.0.1:0" });
    await recorded(dataDir);
    // Within one network namespace, the witness must not depend on the lifeline file.
    for (const name of readdirSync(dataDir)) if (name.startsWith(".lifeline-")) rmSync(`${dataDir}/${name}`);
    return { dataDir, holder };
  }

  it.each(["inline", "worker", "process"])("frees its old lock when it restarts (%s)", async (isolation) => {
    const { dataDir, holder } = await startApplication(isolation);
    await holder.kill();
    expect(await endOf(await startNode({ dataDir }), "job")).toBe("crashed");
  });

  it("leaves the id of its lifeline out of a backup of its directory", async () => {
    const { dataDir, holder } = await startApplication("inline");
    await holder.kill();
    const backup = `${temporaryDirectory()}/backup`;
    expect(await saveDirectory(dataDir, backup)).toMatchObject({ sessions: 1 });
    expect(readFileSync(backup, "latin1")).not.toMatch(/\d-[0-9a-f]{32}/);
  });

  it("frees nothing if the directory comes from another host", async () => {
    const { dataDir, holder } = await startApplication("inline");
    await holder.kill();
    writeFileSync(`${dataDir}/.lifelines`, `other-${readFileSync(`${dataDir}/.lifelines`, "utf8")}`);
    expect(await stateOf(await startNode({ dataDir }))).toBe("held");
  });

  it("keeps its lock in a copy of its directory", async () => {
    const { dataDir, holder } = await startApplication("inline");
    holder.freeze();
    const copy = temporaryDirectory();
    cpSync(dataDir, copy, { recursive: true });
    expect(await stateOf(await startNode({ dataDir: copy }))).toBe("held");
  });

  it("keeps its lock if only the thread of its node dies", async () => {
    const { dataDir, holder } = await startApplication("worker");
    await holder.command("kill-thread");
    expect(await stateOf(await startNode({ dataDir }))).toBe("held");
  });
});
