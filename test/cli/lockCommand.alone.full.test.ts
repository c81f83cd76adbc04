/**
 * Tests `quorate lock`, `schedule` and `lease` as real processes. If the cluster becomes unreachable, the
 * wrapped command must be dead before another client gets the lock.
 */

import { type ChildProcess, spawn } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { type AddressInfo, createServer, type Server } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Network, silentLogger } from "@quorate/base";
import { type Cluster, connect } from "@quorate/client";
import { websocketNetwork } from "@quorate/transport";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { withPorts } from "../harness/internals.ts";
import { quorateCommand } from "../harness/real/nodeProcess.ts";
import { RealCluster } from "../harness/real/realCluster.ts";
import { isRunning, readPid } from "../harness/real/running.ts";
import { until, within } from "../harness/real/waiting.ts";
import { staying } from "../harness/simulated/leases.ts";

interface Running {
  readonly child: ChildProcess;
  readonly ended: Promise<number | null>;
  readonly out: () => string;
}

let cluster: RealCluster;
let folder: string;
/** A client that bypasses the proxies that the commands use. */
let contender: Cluster;
/** Processes to kill after a failed test. */
const wrappers: ChildProcess[] = [];
const commands: number[] = [];

function quorate(...args: readonly string[]): Running {
  return quorateAt(cluster.endpoints.join(","), ...args);
}

function quorateAt(endpoints: string, ...args: readonly string[]): Running {
  const env = { ...process.env, QUORATE_ENDPOINTS: endpoints };
  const child = spawn(process.execPath, [quorateCommand, ...args], { env, stdio: ["pipe", "pipe", "pipe"] });
  wrappers.push(child);
  let out = "";
  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding("utf8").on("data", (text: string) => {
      out += text;
    });
  }
  const ended = new Promise<number | null>((resolve) => {
    child.once("close", resolve);
  });
  return { child, ended, out: () => out };
}

/** An endpoint that immediately closes every connection. */
class DeadEndpoint implements AsyncDisposable {
  readonly #server: Server;

  private constructor(server: Server) {
    this.#server = server;
  }

  static async open(): Promise<DeadEndpoint> {
    const server = createServer((socket) => socket.destroy());
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    return new DeadEndpoint(server);
  }

  get address(): string {
    return `ws://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await new Promise((resolve) => this.#server.close(resolve));
  }
}

/** Returns a network that dials each node's listen address instead of its proxy. */
function directNetwork(): Network {
  const network = websocketNetwork({ logger: silentLogger });
  const own = new Map(cluster.nodes.map(({ id, spec }) => [spec.peers[id] as string, spec.listen]));
  return { ...network, dial: (address, ...more) => network.dial(own.get(address) ?? address, ...more) };
}

async function pidIn(file: string): Promise<number> {
  const pid = await readPid(join(folder, file));
  commands.push(pid);
  return pid;
}

async function waiters(name: string): Promise<number> {
  return (await contender.lease.get(name))?.waiting ?? 0;
}

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), "quorate-lock-"));
  cluster = await RealCluster.start({ size: 3, proxies: true });
  contender = connect({ endpoints: cluster.endpoints, ...withPorts({ network: directNetwork() }) });
});

afterAll(async () => {
  for (const child of wrappers) child.kill("SIGKILL");
  for (const pid of commands.filter(isRunning)) process.kill(pid, "SIGKILL");
  await contender.close();
  await cluster.dispose();
  rmSync(folder, { recursive: true, force: true });
});

async function finished(...args: readonly string[]): Promise<string> {
  const { ended, out } = quorate(...args);
  return `${await within("the end", ended)}: ${out()}`;
}

describe("quorate schedule", () => {
  it("resumes the run of a killed replica, retries a failure and shows the result", async () => {
    const script = `echo "$QUORATE_RUN_ID" $$; [ -e ${folder}/run ] || { echo $$ > ${folder}/run; exec sleep 100; }
      [ -e ${folder}/failed ] || { : > ${folder}/failed; exit 3; }`;
    const replica = () =>
      quorate(
        "schedule",
        "run",
        "list",
        "0 0 29 2 *",
        "--ttl=3s",
        "--max-attempts=2",
        "--retry-delay=1ms",
        "--",
        "sh",
        "-c",
        script,
      );
    const first = replica();
    await until("the schedule exists", () => contender.schedule("list").info());
    const second = replica();
    const id = /^0: (list@manual-\d+)\n$/.exec(await finished("schedule", "trigger", "list"))?.[1];
    const pid = await pidIn("run");
    first.child.kill("SIGKILL");
    await until("the run has a result", async () => (await contender.schedule("list").history())[0]);
    expect(isRunning(pid)).toBe(false);
    second.child.kill("SIGTERM");
    expect(await within("the end", second.ended)).toBe(0);
    expect(second.out()).toContain(`of run ${id} failed. The command exited with code 3.`);
    expect(second.out()).toMatch(new RegExp(`^${id} \\d+$`, "m"));
    expect(await finished("schedule", "show", "list")).toMatch(new RegExp(`^${id} +completed`, "m"));
    expect(await finished("schedule", "list", "--json")).toMatch(/^0: {"name":"list".*"runner":null/);
    expect(await finished("schedule", "pause", "list")).toBe("0: ");
    expect(await contender.schedule("list").info()).toMatchObject({ isPaused: true });
    expect(await finished("schedule", "cancel", "list", String(id))).toMatch(/^5: .*no active run/);
    expect(await finished("schedule", "remove", "list")).toBe("0: ");
    expect(await finished("schedule", "run", "list", "61 * * * *", "--", "true")).toMatch(
      /^2: .*Invalid cron/,
    );
    expect(await finished("schedule", "show", "list")).toContain("does not exist");
  });

  it("lets a running command finish after SIGTERM", async () => {
    const replica = quorate(
      "schedule",
      "run",
      "drain",
      "0 0 29 2 *",
      "--",
      "sh",
      "-c",
      `echo $$ > ${folder}/drain; sleep 1`,
    );
    const schedule = contender.schedule("drain");
    await until("the schedule exists", () => schedule.info());
    await schedule.trigger();
    await pidIn("drain");
    replica.child.kill("SIGTERM");
    expect(await within("the end", replica.ended)).toBe(0);
    expect(await schedule.history()).toMatchObject([{ status: "completed" }]);
  });

  it("stops a command at its timeout, and reports the failure to a waiting trigger", async () => {
    const replica = quorate(
      "schedule",
      "run",
      "slow",
      "0 0 29 2 *",
      "--run-timeout=200ms",
      "--",
      "sleep",
      "100",
    );
    await until("the schedule exists", () => contender.schedule("slow").info());
    expect(await finished("schedule", "trigger", "slow", "--wait=1m")).toMatch(
      /^1: .* failed .*within 200 ms/s,
    );
    replica.child.kill("SIGTERM");
    expect(await within("the end", replica.ended)).toBe(0);
  });
});

describe("quorate group", () => {
  it("lists groups and their members", async () => {
    await using _member = await contender.group("api").join({ id: "x", data: { port: 80 } });
    expect(await finished("group", "list")).toBe("0: NAME  MEMBERS\napi   1\n");
    expect(await finished("group", "show", "api")).toMatch(/^x +\d+ +{"port":80}$/m);
  });
});

describe("inside quorate lock", () => {
  const self = `${process.execPath} ${quorateCommand}`;

  it("the same lock fails at once, but not after its release", async () => {
    const inner = [process.execPath, quorateCommand, "lock"];
    const nested = await finished(
      "lock",
      "outer",
      "--",
      ...inner,
      "middle",
      "--",
      ...inner,
      "outer",
      "--",
      "true",
    );
    expect(nested).toMatch(/^125: quorate: An enclosing quorate lock already holds "outer"/);
    await finished("lock", "outer", "--", "sh", "-c", `export -p > ${folder}/environment`);
    expect(
      await finished(
        "lock",
        "x",
        "--",
        "sh",
        "-c",
        `. ${folder}/environment; ${self} lock outer -- echo ran`,
      ),
    ).toBe("0: ran\n");
  });

  it("writes are fenced, except with --no-fence or in another cluster", async () => {
    await using other = await RealCluster.start({ size: 1 });
    const writes = [
      "put k 2",
      "delete k",
      "txn -",
      "queue send q 1",
      "schedule remove s",
      `lock in -- ${self} put k 2`,
    ];
    const alias = cluster.endpoints[0]!.replace("127.0.0.1", "localhost");
    const unfenced = [
      "put free 1 --no-fence",
      `lock fenced -- ${self} put free 2`,
      `put k 3 --endpoints ${other.endpoints[0]}`,
    ];
    const late = [...writes, `put k 2 --endpoints ${alias}`, ...unfenced].map(
      (write) => `echo '{"then":[]}' | ${self} ${write} >/dev/null; echo "exit $?"`,
    );
    const script = `${self} put k 1; export -p > ${folder}/fenced`;
    expect(await finished("lock", "fenced", "--", "sh", "-c", script)).toMatch(/^0: /);
    const output = await finished("lock", "x", "--", "sh", "-c", `. ${folder}/fenced; ${late.join("; ")}`);
    expect(output.match(/(?<=exit )\d+/g)).toEqual([..."4444444000"]);
    expect(output).toContain(
      'under the lease "fenced", which fences its writes and needs read permission. To write without a fence, add --no-fence',
    );
    expect((await contender.kv.get("k"))?.value).toBe(1);
  });
});

describe("quorate lock", () => {
  it("passes the term and deadline to the command, returns its exit code and releases the lease", async () => {
    const script = 'echo "$QUORATE_TERM $QUORATE_DEADLINE"; exit 7';
    const { ended, out } = quorate("lock", "codes", "--", "sh", "-c", script);
    expect(await within("the end", ended), out()).toBe(7);
    const [term = 0, deadline = 0] = out().trim().split(" ").map(Number);
    expect(await contender.lease.history("codes")).toMatchObject([{ term, toMs: expect.any(Number) }]);
    expect(deadline).toBeGreaterThan(performance.timeOrigin + performance.now());
  });

  it("exits with 120 if the lock is held, 127 if the command is missing and 125 on its own errors", async () => {
    const lease = await contender.lease.acquire("taken");
    const tried = quorate("lock", "taken", "--try", "--", "true");
    const waited = quorate("lock", "taken", "--wait", "300ms", "--", "true");
    expect(await within("the end", tried.ended), tried.out()).toBe(120);
    expect(await within("the end", waited.ended), waited.out()).toBe(120);
    expect(await waiters("taken")).toBe(0);
    await lease.release();
    const missing = quorate("lock", "taken", "--", join(folder, "missing"));
    expect(await within("the end", missing.ended), missing.out()).toBe(127);
    const wrong = quorate("lock", "taken", "--ttl", "soon", "--", "true");
    expect(await within("the end", wrong.ended), wrong.out()).toBe(125);
    expect(await contender.lease.get("taken")).toBeUndefined();
  });

  it("exits with 125 if the cluster is unreachable", async () => {
    await using dead = await DeadEndpoint.open();
    for (const args of [
      ["--wait", "100ms"],
      ["--try", "--timeout", "300ms"],
    ]) {
      const { ended, out } = quorateAt(dead.address, ...args, "lock", "x", "--", "true");
      expect(await within("the end", ended), out()).toBe(125);
      expect(out()).toMatch(/Timed out after \d+ ms\./);
    }
    const waiting = quorateAt(dead.address, "lock", "x", "--timeout", "100ms", "--", "true");
    await until("the command reports that the cluster is unreachable", () =>
      waiting.out().includes("cluster is not responding"),
    );
    waiting.child.kill("SIGTERM");
    expect(await within("the end", waiting.ended), waiting.out()).toBe(125);
    const inJson = quorateAt(dead.address, "lock", "x", "--try", "--timeout", "100ms", "--", "cmd", "--json");
    expect(await within("the end", inJson.ended), inJson.out()).toBe(125);
    expect(inJson.out()).toMatch(/^quorate: Timed out after/);
  });

  it.each(["SIGINT", "SIGTERM", "SIGHUP", "SIGQUIT"] as const)(
    "leaves the queue and exits with 120 on %s",
    async (signal) => {
      await using lease = await contender.lease.acquire("queue");
      const { child, ended, out } = quorate("lock", "queue", "--", "true");
      await until("the command is queued", async () => (await waiters(lease.name)) === 1);
      child.kill(signal);
      expect(await within("the end", ended), out()).toBe(120);
      expect(await waiters(lease.name)).toBe(0);
    },
  );

  it("releases the lease even if a signal arrives after the command has exited", async () => {
    const script = `trap 'exit 9' TERM; echo $$ > ${folder}/twice; while :; do sleep 0.05; done`;
    const { child, ended, out } = quorate("lock", "twice", "--", "sh", "-c", script);
    const pid = await pidIn("twice");
    // Block the connection, so that the second signal arrives during the release.
    for (const { id } of cluster.nodes) cluster.proxy(id).set("client", { mode: "frozen" });
    try {
      child.kill("SIGTERM");
      await until("the command has exited", () => !isRunning(pid));
      child.kill("SIGTERM");
    } finally {
      for (const { id } of cluster.nodes) cluster.proxy(id).set("client", { mode: "open" });
    }
    expect(await within("the end", ended), out()).toBe(9);
    expect(await contender.lease.get("twice")).toBeUndefined();
  });

  it("terminates the command and exits with 121 on a handover request", async () => {
    const script = `trap 'exit 0' TERM; echo $$ > ${folder}/asked; while :; do sleep 0.05; done`;
    const { ended, out } = quorate("lock", "asked", "--", "sh", "-c", script);
    await pidIn("asked");
    const request = quorate("lease", "request-handover", "asked");
    expect(await within("the end", request.ended), request.out()).toBe(0);
    expect(await within("the end of the command", ended), out()).toBe(121);
    expect(await contender.lease.get("asked")).toBeUndefined();
  });

  it("forwards signals, and reports a fatal signal in its exit code", async () => {
    const script = `trap 'exit 9' TERM; echo $$ > ${folder}/signalled; while :; do sleep 0.05; done`;
    const { child, ended, out } = quorate("lock", "signals", "--", "sh", "-c", script);
    await pidIn("signalled");
    child.kill("SIGTERM");
    expect(await within("the end", ended), out()).toBe(9);
    const killed = quorate("lock", "signals", "--", "sh", "-c", "kill -KILL $$");
    expect(await within("the end", killed.ended), killed.out()).toBe(137);
  });

  it("kills the command before the next grant if its connection is black-holed", async () => {
    const script = `trap '' TERM; sleep 60 & echo $! > ${folder}/inner; echo $$ > ${folder}/outer; wait; sleep 60`;
    const { ended, out } = quorate("lock", "x", "--ttl", "2s", "--", "sh", "-c", script);
    const pids = [await pidIn("outer"), await pidIn("inner")];
    expect(pids.every(isRunning)).toBe(true);
    const next = contender.lease.acquire("x");
    await until("the other client waits", async () => (await waiters("x")) === 1);
    for (const { id } of cluster.nodes) cluster.proxy(id).set("client", { mode: "frozen" });
    try {
      const lease = await within("the lock is passed on", next);
      const alive = pids.filter(isRunning);
      expect(alive).toEqual([]);
      expect(await within("the end of the wrapper", ended), out()).toBe(121);
      await lease.release();
    } finally {
      for (const { id } of cluster.nodes) cluster.proxy(id).set("client", { mode: "open" });
    }
  });

  it("kills the process group before the next grant if it is killed or stopped itself", async () => {
    const signals = ["SIGKILL", "SIGSTOP", "SIGTSTP", "SIGALRM"] as const;
    const checks = signals.map(async (signal) => {
      const script = `trap '' TERM; sleep 60 & echo $! > ${folder}/${signal}; wait`;
      const { child, ended } = quorate("lock", signal, "--ttl", "3s", "--", "sh", "-c", script);
      const worker = await pidIn(signal);
      child.kill(signal);
      await using _lease = await within("the next grant", contender.lease.acquire(signal));
      expect(isRunning(worker), signal).toBe(false);
      child.kill("SIGCONT");
      return within("the exit", ended);
    });
    expect(await Promise.all(checks)).toEqual([null, 121, 121, null]);
  });

  it("suspends the command on Ctrl-Z and continues it while the lease is valid", async () => {
    const script = `trap 'echo $$ > ${folder}/forwarded' USR2; echo $$ > ${folder}/suspended; until read line; do :; done; exit $line`;
    const { child, ended } = quorate("lock", "suspended", "--", "sh", "-c", script);
    const pids = [await pidIn("suspended"), child.pid];
    child.kill("SIGUSR2");
    await pidIn("forwarded");
    child.kill("SIGTSTP");
    await until("both processes are stopped", () =>
      pids.every((pid) => /^State:\tT/m.test(readFileSync(`/proc/${pid}/status`, "utf8"))),
    );
    child.kill("SIGCONT");
    child.stdin?.write("6\n");
    expect(await within("the exit", ended)).toBe(6);
  });

  it("terminates the command if an administrator breaks the lease", async () => {
    const { ended, out } = quorate(
      "lock",
      "broken",
      "--ttl",
      "3s",
      "--",
      "sh",
      "-c",
      `echo $$ > ${folder}/broken; sleep 60`,
    );
    const pid = await pidIn("broken");
    const breaking = quorate("lease", "break", "broken");
    expect(await within("the end", breaking.ended), breaking.out()).toBe(0);
    expect(await within("the end of the command", ended), out()).toBe(121);
    expect(isRunning(pid)).toBe(false);
  });
});

describe("quorate lock --reacquire", () => {
  it("campaigns again after losing the lease, and returns the command's exit code", async () => {
    const script = `echo "$QUORATE_TERM" >> ${folder}/terms; test $(wc -l < ${folder}/terms) = 2 && exit 5; sleep 60`;
    const { ended, out } = quorate("lock", "again", "--reacquire", "--ttl", "2s", "--", "sh", "-c", script);
    const terms = (): number[] => readFileSync(join(folder, "terms"), "utf8").trim().split("\n").map(Number);
    await until("the command is elected", () => existsSync(join(folder, "terms")) && terms().length === 1);
    await contender.lease.break("again");
    expect(await within("the end", ended), out()).toBe(5);
    const [first = 0, second = 0] = terms();
    expect(second).toBeGreaterThan(first);
  });

  it("exits with 121 if it is stopped while it waits again, because the command has run", async () => {
    const { child, ended, out } = quorate(
      "lock",
      "ousted",
      "--reacquire",
      "--",
      "sh",
      "-c",
      "echo held; exec cat",
    );
    await until("the lease is held", () => out().includes("held"));
    const acquiring = contender.lease.acquire("ousted");
    await until("the contender waits", async () => (await contender.lease.get("ousted"))?.waiting === 1);
    await contender.lease.requestHandover("ousted");
    await using _lease = await acquiring;
    await until("the command waits again", () => out().includes("waiting for it again"));
    child.kill("SIGTERM");
    expect(await within("the end", ended), out()).toBe(121);
  });

  it("does not campaign again after SIGTERM, even if it lost the lease at the same time", async () => {
    const script = `trap 'echo asked >> ${folder}/ending; sleep 0.5; exit 0' TERM; echo $$ > ${folder}/stopping; while :; do sleep 0.05; done`;
    const { child, ended, out } = quorate("lock", "stopping", "--reacquire", "--", "sh", "-c", script);
    await pidIn("stopping");
    await contender.lease.requestHandover("stopping");
    await until("the command has received SIGTERM", () => existsSync(join(folder, "ending")));
    child.kill("SIGTERM");
    expect(await within("the end", ended), out()).toBe(121);
  });
});

describe("quorate lease", () => {
  it("holds a lease until stdin closes, and shows its state", async () => {
    const holding = quorate("lock", "shown", "--", "sh", "-c", "echo $QUORATE_TERM; exec cat");
    await until("the lease is held", () => holding.out().includes("\n"));
    const term = Number(holding.out());
    const shown = quorate("lease", "show", "shown", "--json");
    expect(await within("the end", shown.ended), shown.out()).toBe(0);
    expect(JSON.parse(shown.out())).toMatchObject({
      name: "shown",
      state: "held",
      term,
      history: [{ term, end: null, toRevision: null }],
    });
    const listed = quorate("lease", "list", "sho");
    expect(await within("the end", listed.ended), listed.out()).toBe(0);
    expect(listed.out()).toMatch(new RegExp(`^shown +held +${term} `, "m"));
    const sessions = quorate("session", "list", "--json");
    expect(await within("the end", sessions.ended), sessions.out()).toBe(0);
    const rows = sessions
      .out()
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line) as Record<string, unknown>);
    const [row] = rows.filter(({ holder }) => String(holder).endsWith(`/${holding.child.pid}`));
    expect(row).toMatchObject({ ttlMs: 15_000, held: 1, waiting: 0, keys: 0 });
    const closing = quorate("session", "close", String(row?.session));
    expect(await within("the end", closing.ended), closing.out()).toBe(1);
    expect(closing.out()).toMatch(/holds or waits for at least one lease/);
    holding.child.stdin?.end();
    expect(await within("the end", holding.ended), holding.out()).toBe(0);
    expect(await contender.lease.get("shown")).toBeUndefined();
    const after = quorate("lease", "show", "shown");
    expect(await within("the end", after.ended), after.out()).toBe(0);
    expect(after.out()).toMatch(new RegExp(`^${term} +\\d+ .* (released|closed) +\\S+Z +\\S+Z$`, "m"));
    const [grant] = await contender.lease.history("shown");
    const times = {
      [new Date(grant?.fromMs ?? 0).toISOString()]: 0,
      "2001-01-01T03:00": 5,
      [`${(new Date().getHours() + 12) % 24}:00`]: 5,
      "25:00": 2,
    };
    for (const [at, code] of Object.entries(times)) {
      const { ended, out } = quorate("lease", "show", "shown", "--at", at);
      expect(await within("the end", ended), out()).toBe(code);
      expect(out().includes(String(row?.holder))).toBe(code === 0);
    }
  });

  it("shows the workers and owners of a shard set", async () => {
    await using shards = contender.shards("parts", { keys: ["p0", "p1"], holder: "w", concurrency: 1 });
    await new Promise((resolve, reject) => shards.run(staying(resolve)).catch(reject));
    const { ended, out } = quorate("shards", "parts");
    expect(await within("the end", ended), out()).toBe(0);
    expect(out()).toMatch(/^w +\d+ +1 +1\n\n.*\np0 +w +\d+ +\d+\np1 +- +- +-$/m);
  });

  it("releases a lease on a handover request", async () => {
    const holding = quorate("lock", "wanted", "--", "sh", "-c", "echo held; exec cat");
    await until("the lease is held", () => holding.out().includes("\n"));
    expect(await finished("lease", "request-handover", "wanted")).toMatch(/^0: .*keeps the lease until/);
    expect(await within("the end", holding.ended), holding.out()).toBe(121);
    expect(await contender.lease.get("wanted")).toBeUndefined();
  });

  it("exits with 5 if the lease or session does not exist", async () => {
    for (const args of [
      ["lease", "break", "nobody"],
      ["lease", "request-handover", "nobody"],
      ["session", "close", "999999999"],
    ]) {
      const { ended, out } = quorate(...args);
      expect(await within("the end", ended), out()).toBe(5);
    }
  });
});
