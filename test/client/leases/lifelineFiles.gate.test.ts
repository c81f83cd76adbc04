/** The application runs in its own network namespace, so the next node has only the data directory as evidence. */
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { linkSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { errorCode, guardLogger } from "@quorate/base";
import { join, type NodeCluster } from "@quorate/node";
import { beforeEach, describe, expect, it, onTestFinished } from "vitest";
import { openLifelines } from "../../../packages/node/src/lifelines.ts";
import { missingRequirement } from "../../harness/real/requirements.ts";
import { endOf, settledState, startHolder } from "../../harness/real/witnesses.ts";
import { fullTag } from "../../harness/settings.ts";
import { temporaryDirectory } from "../../harness/temporaryDirectory.ts";

const full = { tags: [fullTag] };
const listen = "ws://127.0.0.1:0";

beforeEach(({ skip }) => {
  const missing = missingRequirement(["ip", "unshare", "mount"], true);
  if (missing !== undefined) skip(missing);
});

async function startContainer({
  isolation = "worker",
  dataDir = temporaryDirectory(),
  isInit = false,
  setUp = "true",
} = {}) {
  const unshare = [
    "unshare",
    "--net",
    "--uts",
    "--mount",
    ...(isInit ? ["--pid", "--kill-child", "--mount-proc"] : []),
  ];
  const script = `ip link set lo up && echo container > /proc/sys/kernel/hostname && ${setUp} && exec "$@"`;
  const holder = await startHolder("job", { id: "a", dataDir, isolation, listen }, [
    ...unshare,
    "sh",
    "-c",
    script,
    "sh",
  ]);
  return { dataDir, holder };
}

async function startNode(dataDir: string): Promise<NodeCluster> {
  const cluster = await join({ id: "a", dataDir, listen, requestTimeoutMs: 60_000, failureDetector: "ttl" });
  onTestFinished(() => cluster.close());
  return cluster;
}

async function stateIn(dataDir: string): Promise<string> {
  await using cluster = await startNode(dataDir);
  return await settledState(cluster, "job", { endpoints: [cluster.node.address] });
}

const socketsIn = (dataDir: string) => readdirSync(dataDir).filter((name) => name.startsWith(".lifeline-"));

function mount(...args: string[]): string {
  const path = temporaryDirectory();
  execFileSync("mount", [...args, path]);
  onTestFinished(() => void execFileSync("umount", ["-l", path]));
  return path;
}

const overlayOn = (lower: string) =>
  mount(
    "-t",
    "overlay",
    "-o",
    `lowerdir=${lower},upperdir=${temporaryDirectory()},workdir=${temporaryDirectory()}`,
    "overlay",
  );

describe("a dead application", () => {
  it.each(["inline", "worker", "process"])("loses its lock as process 1 (%s)", full, async (isolation) => {
    const { dataDir, holder } = await startContainer({ isolation, isInit: true });
    await holder.kill();
    expect(await endOf(await startNode(dataDir), "job")).toBe("crashed");
  });

  it("loses its lock in a long path on OverlayFS", full, async () => {
    const dataDir = `${overlayOn(temporaryDirectory())}/${"long".repeat(40)}`;
    await (await startContainer({ dataDir })).holder.kill();
    expect(await endOf(await startNode(dataDir), "job")).toBe("crashed");
  });

  it("loses its lock if the next container ends before its report", full, async () => {
    const { dataDir, holder } = await startContainer();
    await holder.kill();
    await openLifelines(guardLogger(undefined), dataDir);
    expect(socketsIn(dataDir)).toEqual([]);
    execFileSync("sed", ["-i", "1s/^/other-/", `${dataDir}/.lifelines`]);
    expect(await endOf(await startNode(dataDir), "job")).toBe("crashed");
  });

  it("keeps its lock if it ran on another kernel", full, async () => {
    const bootId = `${temporaryDirectory()}/boot_id`;
    writeFileSync(bootId, "other");
    const { dataDir, holder } = await startContainer({
      setUp: `mount --bind ${bootId} /proc/sys/kernel/random/boot_id`,
    });
    await holder.kill();
    expect(socketsIn(dataDir)).toHaveLength(1);
    expect(await stateIn(dataDir)).toBe("held");
  });

  it("keeps its lock on an unknown file system", full, async () => {
    const { dataDir, holder } = await startContainer({ dataDir: mount("-t", "ramfs", "ramfs") });
    await holder.kill();
    expect(await stateIn(dataDir)).toBe("held");
  });
});

describe("a live application", () => {
  it("keeps its lock while it is blocked and the thread of its node is dead, until it dies", async () => {
    const { dataDir, holder } = await startContainer();
    await holder.command("kill-thread");
    await holder.command("block");
    expect(await stateIn(dataDir)).toBe("held");
    await holder.kill();
    expect(await endOf(await startNode(dataDir), "job")).toBe("crashed");
  });

  it("keeps its lock in a copy of its directory", async () => {
    const { dataDir, holder } = await startContainer();
    holder.freeze();
    const copy = temporaryDirectory();
    execFileSync("cp", ["-a", `${dataDir}/.`, copy]);
    expect(socketsIn(copy)).toHaveLength(1);
    expect(await stateIn(copy)).toBe("held");
    expect(socketsIn(copy)).toEqual([]);
  });

  it("keeps its lock in an overlay of its directory", full, async () => {
    const { dataDir, holder } = await startContainer();
    holder.freeze();
    expect(await stateIn(overlayOn(dataDir))).toBe("held");
  });

  it.each([
    ["its lock files are deleted", "rm $0/log/LOCK $0/.quorate-lock/LOCK"],
    ["its directory is deleted and restored", "cp -a $0 $1/copy && rm -r $0 && cp -a $1/copy $0"],
  ])("keeps its lock if %s", full, async (_, script) => {
    const { dataDir, holder } = await startContainer();
    holder.freeze();
    execFileSync("sh", ["-c", script, dataDir, temporaryDirectory()]);
    expect(await stateIn(dataDir)).toBe("held");
  });

  it("keeps its lock if the process of its node is dead and its backlog is full", full, async () => {
    const { dataDir, holder } = await startContainer({ isolation: "process" });
    holder.freeze();
    process.kill(Number(readFileSync(`${dataDir}/lock`, "utf8")), "SIGKILL");
    const shortPath = `${temporaryDirectory()}/socket`;
    symlinkSync(`${dataDir}/${socketsIn(dataDir)[0]}`, shortPath);
    let code: unknown;
    while (code === undefined) {
      const socket = connect(shortPath);
      code = await once(socket, "connect").then(() => void socket.destroy(), errorCode);
    }
    expect(code).toBe("EAGAIN");
    expect(await stateIn(dataDir)).toBe("held");
  });

  it.each(["inline", "worker"] as const)(
    "deletes its file when it closes, but still listens (%s)",
    async (isolation) => {
      const dataDir = temporaryDirectory();
      const link = `${temporaryDirectory()}/link`;
      await using cluster = await join({ id: "a", dataDir, isolation });
      linkSync(`${dataDir}/${socketsIn(dataDir)[0]}`, link);
      await cluster.close();
      expect(socketsIn(dataDir)).toEqual([]);
      const socket = connect(link);
      await once(socket, "connect");
      socket.destroy();
    },
  );
});
