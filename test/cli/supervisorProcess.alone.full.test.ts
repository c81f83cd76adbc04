import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePortBlock } from "quorate/internal/freePorts";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import type { ProcessAction, Status } from "../../packages/node/src/dashboard/browser/model.ts";
import { quorate } from "../harness/real/nodeProcess.ts";
import {
  commandLineOf,
  isAlive,
  type SupervisedNode,
  SupervisorProcess,
} from "../harness/real/supervisorProcess.ts";
import { until } from "../harness/real/waiting.ts";

let directory: string;

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), "quorate-supervisor-"));
});

afterAll(async () => {
  await rm(directory, { recursive: true, force: true });
});

function endpointsOf(nodes: readonly SupervisedNode[]): string {
  return nodes.map((node) => node.endpoint).join(",");
}

async function noneLeft(nodes: readonly SupervisedNode[], withinMs: number): Promise<void> {
  await until("all nodes have exited", () => nodes.every((node) => !isAlive(node.pid)), { withinMs });
}

/** Starts a supervisor with free ports and its own directory. */
async function start(
  name: string,
  ...more: readonly string[]
): Promise<{ supervisor: SupervisorProcess; port: string }> {
  const port = String(await freePortBlock(5));
  const dataDir = join(directory, name);
  const supervisor = new SupervisorProcess(["--base-port", port, "--data-dir", dataDir, ...more]);
  return { supervisor, port };
}

describe("the supervisor", () => {
  it("reports working endpoints, and starts nodes with recognizable command lines", async () => {
    const { supervisor } = await start("serves");
    await using _ = supervisor;
    const nodes = await supervisor.ready();
    console.log(`ready after ${Math.round(performance.now() - supervisor.startedMs)} ms`);
    expect(nodes.map((node) => node.id)).toEqual(["a", "b", "c"]);
    for (const node of nodes) {
      expect(commandLineOf(node.pid)).toMatch(new RegExp(`quorate\\S* node .*--id ${node.id} .*--data-dir`));
    }
    const endpoints = endpointsOf(nodes);
    expect(await quorate("put", "greeting", "hello", "--endpoints", endpoints)).toMatchObject({ code: 0 });
    expect(await quorate("get", "greeting", "--endpoints", endpoints)).toMatchObject({
      code: 0,
      stdout: "hello",
    });
    const status = JSON.parse((await quorate("status", "--json", "--endpoints", endpoints)).stdout);
    expect(Object.keys(status).sort()).toEqual([
      "alarms",
      "clusterId",
      "leader",
      "nodes",
      "raftTerm",
      "revision",
      "version",
    ]);
    expect(status.nodes.map((node: SupervisedNode) => node.pid).sort()).toEqual(
      nodes.map((node) => node.pid).sort(),
    );
  });

  it.each(["SIGINT to the group", "SIGTERM"] as const)(
    "stops its nodes in turn on %s and exits with 0",
    async (how) => {
      const { supervisor } = await start(`stops-${how.slice(0, 6)}`);
      await using _ = supervisor;
      const nodes = await supervisor.ready();
      const startedMs = performance.now();
      if (how === "SIGTERM") supervisor.signal("SIGTERM");
      else supervisor.ctrlC();
      expect(await supervisor.ended()).toEqual({ code: 0, signal: null });
      expect(performance.now() - startedMs).toBeLessThan(5_000);
      await noneLeft(nodes, 100);
      const exits = supervisor.events.filter((event) => event.event === "exit");
      expect(exits.map((event) => event.code)).toEqual([0, 0, 0]);
    },
  );

  it("does not restart a removed node, and keeps the others running", async () => {
    const { supervisor } = await start("removed");
    await using _ = supervisor;
    const endpoints = endpointsOf(await supervisor.ready());
    expect(await quorate("member", "remove", "b", "--endpoints", endpoints)).toMatchObject({ code: 0 });
    expect(await supervisor.event("failed")).toMatchObject({ id: "b", nodesLeft: 2 });
    expect(supervisor.events.find(({ event }) => event === "exit")).toMatchObject({ id: "b", code: 6 });
    expect(supervisor.events.filter(({ event }) => event === "restart")).toEqual([]);
    expect(await quorate("put", "key", "two are left", "--endpoints", endpoints)).toMatchObject({ code: 0 });
  });

  it("stops immediately on a second Ctrl-C, even if nodes are unresponsive", async () => {
    const { supervisor } = await start("impatient");
    await using _ = supervisor;
    const nodes = await supervisor.ready();
    for (const node of nodes) process.kill(node.pid, "SIGSTOP");
    supervisor.ctrlC();
    await supervisor.event("stopping");
    const startedMs = performance.now();
    await until("the supervisor has exited", async () => {
      supervisor.ctrlC();
      return supervisor.ended(300).catch(() => undefined);
    });
    expect(performance.now() - startedMs).toBeLessThan(2_000);
    await noneLeft(nodes, 1_000);
  });

  it("leaves no node behind when it is killed, and a new one on the same ports finds the data", async () => {
    const { supervisor: first, port } = await start("killed");
    await using _first = first;
    const nodes = await first.ready();
    expect((await quorate("put", "kept", "yes", "--endpoints", endpointsOf(nodes))).code).toBe(0);
    first.signal("SIGKILL");
    await first.ended();
    await noneLeft(nodes, 2_000);
    const options = ["--base-port", port, "--data-dir", join(directory, "killed")];
    await using second = new SupervisorProcess(options);
    const endpoints = endpointsOf(await second.ready());
    expect(await quorate("get", "kept", "--endpoints", endpoints)).toMatchObject({ stdout: "yes" });
  });

  it("is checked by a helper that treats a zombie as exited", async () => {
    // The shell execs a program that never reaps its child. The child exits only after that.
    const parent = spawn("sh", ["-c", "exec 3<&0; cat <&3 & echo $!; exec sleep 60"], {
      stdio: ["pipe", "pipe", "inherit"],
    });
    try {
      const [line] = (await once(parent.stdout, "data")) as [Buffer];
      const orphan = Number(line.toString());
      await until("the shell has called exec", () => commandLineOf(parent.pid ?? 0).startsWith("sleep"));
      expect(isAlive(orphan)).toBe(true);
      parent.stdin.end();
      await until("the child has exited", () => !isAlive(orphan));
      expect(() => process.kill(orphan, 0)).not.toThrow();
    } finally {
      parent.kill("SIGKILL");
    }
  });

  it("restarts a crashed node, which rejoins the cluster", async () => {
    const { supervisor } = await start("crash");
    await using _ = supervisor;
    const [first] = (await supervisor.ready()) as [SupervisedNode];
    process.kill(first.pid, "SIGKILL");
    const restart = await supervisor.event("restart");
    expect(restart).toMatchObject({ id: "a" });
    await until("the node is a follower or leader", () => {
      const last = supervisor.events.filter((event) => event.event === "status").at(-1);
      const nodes = (last?.nodes ?? []) as readonly { id: string; pid: number; role: string }[];
      return nodes.some((node) => node.pid === restart.pid && /leader|follower/.test(node.role));
    });
  });

  it("keeps its data if the ports change, and rejects a different number of nodes", async () => {
    const { supervisor: first } = await start("moved");
    await using _first = first;
    const endpoints = endpointsOf(await first.ready());
    expect((await quorate("put", "kept", "yes", "--endpoints", endpoints)).code).toBe(0);
    first.signal("SIGTERM");
    await first.ended();

    const { supervisor: five } = await start("moved", "--nodes", "5");
    await using _five = five;
    expect((await five.ended()).code).toBe(2);
    expect(five.errors).toMatch(/3/);
    expect(five.errors).toMatch(/5/);

    const { supervisor: moved } = await start("moved");
    await using _moved = moved;
    const now = endpointsOf(await moved.ready());
    expect(await quorate("get", "kept", "--endpoints", now)).toMatchObject({ stdout: "yes" });
  });

  it.each(["1", "5"])("removes its temporary directory with --nodes %s", async (count) => {
    const port = String(await freePortBlock(5));
    await using supervisor = new SupervisorProcess(["--base-port", port, "--ephemeral", "--nodes", count]);
    const nodes = await supervisor.ready();
    expect(nodes).toHaveLength(Number(count));
    const { dataDir } = (await supervisor.event("ready")) as unknown as { dataDir: string };
    expect((await quorate("put", "k", "v", "--endpoints", endpointsOf(nodes))).code).toBe(0);
    supervisor.signal("SIGTERM");
    expect(await supervisor.ended()).toEqual({ code: 0, signal: null });
    await expect(rm(dataDir)).rejects.toThrow(/ENOENT/);
  });

  it("reports a port that is in use", async () => {
    const { supervisor, port } = await start("first-there");
    await using _ = supervisor;
    await supervisor.ready();
    await using late = new SupervisorProcess(["--base-port", port, "--data-dir", join(directory, "late")]);
    expect((await late.ended()).code).not.toBe(0);
    expect(late.errors).toContain(port);
  });
});

describe("a node that the dashboard isolates", () => {
  const api = ({ endpoint }: SupervisedNode) => `${endpoint.replace("ws", "http")}/ui/api`;
  const statusAt = async (at: SupervisedNode) => (await (await fetch(`${api(at)}/status`)).json()) as Status;
  const memberAt = async (at: SupervisedNode, { id }: SupervisedNode) =>
    (await statusAt(at)).members.find((member) => member.id === id);
  const polling = { timeout: 20_000 };

  async function press(at: SupervisedNode, action: ProcessAction, { id }: SupervisedNode): Promise<void> {
    const request = { method: "POST", headers: { "x-requested-with": "quorate" } };
    expect(await (await fetch(`${api(at)}/process?node=${id}&action=${action}`, request)).text()).toBe(
      "true",
    );
  }

  it("steps down and receives nothing, even after a restart, until it is reconnected", async () => {
    await using supervisor = (await start("isolated")).supervisor;
    const nodes = await supervisor.ready();
    const { leader } = await supervisor.event("ready");
    const old = nodes.find(({ id }) => id === leader)!;
    const other = nodes.find((node) => node !== old)!;
    await press(old, "isolate", old);
    const deposed = { role: "candidate", isIsolated: true };
    await expect.poll(() => memberAt(other, old), polling).toMatchObject(deposed);
    expect(await quorate("put", "k", "v", "--endpoints", endpointsOf(nodes))).toMatchObject({ code: 0 });

    await press(other, "restart", old);
    await supervisor.event("restart");
    await expect.poll(() => memberAt(old, old), polling).toMatchObject(deposed);
    // The revision is the highest one among the nodes that the node's own client reaches.
    expect((await statusAt(old)).revision).toBeLessThan((await statusAt(other)).revision);
    expect((await quorate("status", "--endpoints", old.endpoint)).stdout).toContain("candidate");

    await press(old, "reconnect", old);
    await expect.poll(() => memberAt(other, old), polling).toMatchObject({ lag: 0, isIsolated: false });
  });

  it("forms no majority with another isolated node, even if it was paused at the time", async () => {
    await using supervisor = (await start("two-isolated")).supervisor;
    const [a, b, c] = (await supervisor.ready()) as [SupervisedNode, SupervisedNode, SupervisedNode];
    for (const action of ["pause", "isolate", "resume"] as const) await press(c, action, a);
    await press(c, "isolate", b);
    const roles = async () => (await statusAt(a)).members.map(({ role }) => role);
    await expect.poll(roles, polling).toEqual(["candidate", "candidate", "candidate"]);
    await press(c, "reconnect", b);
    await expect.poll(async () => (await statusAt(a)).leader, polling).toMatch(/b|c/);
  });
});

describe("a restore of the local cluster", () => {
  it("grows to three voters from the restored node, and never starts an empty cluster beside it", async () => {
    const backup = join(directory, "backup.snapshot");
    {
      await using old = (await start("old", "--nodes", "1")).supervisor;
      const endpoints = ["--endpoints", endpointsOf(await old.ready())];
      await quorate("put", "greeting", "hello", ...endpoints);
      await quorate("snapshot", "save", backup, ...endpoints);
    }
    const restore = (path: string) =>
      quorate(
        "snapshot",
        "restore",
        backup,
        "--data-dir",
        join(directory, path),
        "--id",
        "b",
        "--listen",
        "ws://127.0.0.1:1",
      );
    await restore("misplaced");
    await using refused = (await start("misplaced")).supervisor;
    expect([(await refused.ended()).code, refused.errors]).toEqual([
      2,
      expect.stringContaining("would not use"),
    ]);

    await restore("restored/b");
    for (const run of ["first", "second"]) {
      await using restored = (await start("restored")).supervisor;
      const endpoints = ["--endpoints", endpointsOf(await restored.ready())];
      expect((await quorate("get", "greeting", ...endpoints)).stdout, run).toContain("hello");
      await until("all nodes vote", async () => {
        const { stdout } = await quorate("member", "list", "--json", ...endpoints);
        return stdout.match(/"role":"voter"/g)?.length === 3;
      });
    }
  });
});
