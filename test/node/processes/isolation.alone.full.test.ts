/** Embedded nodes in worker threads and child processes, and what happens if either side hangs or dies. */

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createInterface } from "node:readline";
import type { Worker } from "node:worker_threads";
import { raftStatusOf } from "@quorate/node/internal";
import { connect, type JoinOptions, join, QuorateError } from "quorate";
import { freePortBlock } from "quorate/internal/freePorts";
import { describe, expect, it, onTestFinished } from "vitest";
import type { Message } from "../../../packages/node/src/isolation/link.ts";
import { toMessage } from "../../harness/notices.ts";
import { isRunning } from "../../harness/real/running.ts";
import { until, within } from "../../harness/real/waiting.ts";
import { temporaryDirectory } from "../../harness/temporaryDirectory.ts";

const listen = "ws://127.0.0.1:0";

interface Host {
  readonly child: ChildProcess;
  readonly address: string;
  readonly nodePid: number;
  line(): Promise<string>;
  exit(): Promise<unknown>;
}

/** Starts an application in its own process group. `program` runs after `join()`, and may call `ready()`. */
async function startHost(options: Partial<JoinOptions>, program: string, env = {}): Promise<Host> {
  const script = `
    import { join } from "quorate";
    const cluster = await join(${JSON.stringify({ id: "a", memory: options.dataDir === undefined, ...options })});
    await cluster.kv.put("started", true, { timeoutMs: 20_000 });
    let nodePid;
    while (!nodePid) nodePid = (await cluster.status()).nodes[0].pid;
    const ready = () => console.log(JSON.stringify({ address: cluster.node.address, nodePid }));
    ${program}`;
  const child = spawn(process.execPath, ["--input-type=module", "-e", script], {
    detached: true,
    env: { ...process.env, ...env },
    stdio: ["ignore", "pipe", "inherit"],
  });
  onTestFinished(() => void child.kill("SIGKILL"));
  const exited = once(child, "exit").then(([code, signal]) => code ?? signal);
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  const line = async (): Promise<string> => (await within("the host's output", lines.next(), 60_000)).value;
  return { child, line, exit: () => within("the host's exit", exited), ...JSON.parse(await line()) };
}

/** Returns a state machine module that runs `code` inside the node. */
function machineWith(code: string, apply = ""): string {
  const path = `${temporaryDirectory()}/machine.mjs`;
  writeFileSync(path, `${code}; export default { name: "m", initial: () => ({}), apply() { ${apply} } };`);
  return `file://${path}`;
}

const keepWriting = `
  for (let caller = 0; caller < 16; caller += 1) {
    void (async () => { for (;;) await cluster.kv.put("load", new Uint8Array(10_000)); })().catch(() => {});
  }`;

describe.each(["worker", "process"] as const)("a node with %s isolation", (isolation) => {
  it("has the API, errors, logs and metrics of an inline node", async () => {
    const messages: string[] = [];
    const log = (_: object, message: string) => void messages.push(message);
    const logger = { debug: log, info: log, warn: log, error: log };
    await using inline = await join({ id: "a" });
    await using cluster = await join({
      id: "a",
      memory: true,
      isolation,
      listen,
      logger,
      requestTimeoutMs: 20_000,
    });
    expect(Object.keys(cluster.node).sort()).toEqual(Object.keys(inline.node).sort());
    const value = "x".repeat(500_000);
    await cluster.kv.put("large", value);
    const { appliedIndex } = cluster.node.status();
    await cluster.kv.put("small", 1);
    await until("the status is refreshed", () => cluster.node.status().appliedIndex > appliedIndex);
    const reads = await Promise.all(Array.from({ length: 40 }, () => cluster.kv.get("large")));
    expect(reads.every((read) => read?.value === value)).toBe(true);
    for (const options of [{ target: "b" }, { signal: AbortSignal.abort() }, { unknown: 1 } as never]) {
      const { code, message } = await inline.transferLeadership(options).catch((error) => error);
      const failure = cluster.transferLeadership(options);
      await expect(failure).rejects.toBeInstanceOf(QuorateError);
      await expect(failure).rejects.toMatchObject({ code, message });
    }
    expect(messages).toContain("The node started.");
    await expect(cluster.close({ unknown: 1 } as never)).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
    await cluster.lease.acquire("job");
    const url = `${cluster.node.address.replace("ws", "http")}/metrics`;
    await until("the node exports the client's lease", async () =>
      /^quorate_client_leases_acquired_total [1-9]/m.test(await (await fetch(url)).text()),
    );
    await Promise.all([cluster.close(), cluster.close(), cluster.node.closed]);
    expect(cluster.node.status().standing).toBe("closed");
    await expect(cluster.kv.get("small")).rejects.toMatchObject({ code: "CLOSED" });
  });

  it("aborts its start", async () => {
    const options = { id: "a", memory: true, isolation, listen, signal: AbortSignal.abort() };
    await expect(join(options)).rejects.toMatchObject({ code: "ABORTED" });
  });

  it("rejects join() if it crashes while it starts", async () => {
    const machines = [
      machineWith('await new Promise(() => setTimeout(() => { throw new Error("deliberate"); }))'),
    ];
    await expect(join({ id: "a", isolation, machines })).rejects.toMatchObject({ code: "NODE_CRASHED" });
  });

  it.each([
    ["promise", "void (async () => { await 0; void (async () => fail())(); })()"],
    ["timer", "setTimeout(fail)"],
  ])("survives and reports a failing %s of a machine", async (_what, apply) => {
    const machines = [machineWith('const fail = () => { throw new Error("deliberate"); }', apply)];
    await using cluster = await join({ id: "a", isolation, machines });
    const machine = cluster.machine({ name: "m", initial: () => ({}), apply() {} });
    await machine.propose(undefined);
    await until("the node warns", async () =>
      /asynchronous work.*deliberate/.test(`${(await cluster.status()).nodes[0]?.warnings.map(toMessage)}`),
    );
    await machine.propose(undefined);
    await cluster.kv.put("key", 1);
  });

  it("serves the watch of a machine", async () => {
    const source =
      "{ name: 'm', initial: () => [], apply: (list) => list.push(0), queries: { size: (list) => list.length } }";
    await using cluster = await join({
      id: "a",
      isolation,
      machines: [`data:text/javascript,export default ${source}`],
    });
    const machine = cluster.machine({ name: "m", initial: () => [], apply() {}, queries: { size: () => 0 } });
    const watch = machine.watch("size");
    expect((await watch.next()).value).toBe(0);
    expect(await Promise.all([watch.next(), machine.propose(undefined)])).toMatchObject([{ value: 1 }, 1]);
    await Promise.all([expect(watch.next()).resolves.toMatchObject({ done: true }), cluster.close()]);
  });

  it("reports a crash during writes, and releases its directory and port", async () => {
    const address = `ws://127.0.0.1:${await freePortBlock(1)}`;
    const options = {
      id: "a",
      isolation,
      listen: address,
      dataDir: temporaryDirectory(),
      requestTimeoutMs: 20_000,
    };
    const worker = isolation === "worker" && (once(process, "worker") as Promise<[Worker]>);
    await using cluster = await join(options);
    const pid = await until("the node responds", async () => (await cluster.status()).nodes[0]?.pid ?? false);
    let acknowledged = 0;
    const writes = (async () => {
      for (;;) acknowledged = (await cluster.kv.put("key", 1)).revision;
    })().catch((error: unknown) => error);
    await until("writes succeed", () => acknowledged > 5);
    if (worker !== false) void (await worker)[0].terminate();
    else process.kill(pid, "SIGKILL");
    await expect(cluster.node.closed).rejects.toMatchObject({ code: "NODE_CRASHED" });
    expect(await writes).toMatchObject({ code: "CLOSED" });
    expect(cluster.node.status()).toMatchObject({ standing: "closed", role: "follower" });
    await using restarted = await join({ ...options, isolation: "inline" });
    expect((await restarted.kv.put("key", 2)).revision).toBeGreaterThan(acknowledged);
  });

  it("serves while its host hangs, expires the host's lease, and ends if the host is killed", async () => {
    const host = await startHost(
      { isolation, listen },
      `await cluster.lease.acquire("job", { ttlMs: 2_000 });
       ready();
       Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);`,
    );
    await using client = connect({ endpoints: [host.address] });
    await within("the lease", client.lease.acquire("job"));
    await client.close();
    host.child.kill("SIGKILL");
    await until("the node has exited", () => !isRunning(host.nodePid));
  });

  it("stops gracefully after a signal to every process", async () => {
    const dataDir = temporaryDirectory();
    const host = await startHost(
      { isolation, listen, dataDir },
      `await cluster.lease.acquire("job");
       const signalled = new Promise((resolve) => process.on("SIGTERM", resolve));
       ready();
       await signalled;
       await cluster.kv.put("last", true);
       await cluster.close();
       await cluster.node.closed;`,
    );
    if (isolation === "process") process.kill(host.nodePid, "SIGTERM");
    process.kill(-(host.child.pid as number), "SIGTERM");
    expect(await host.exit()).toBe(0);
    await using restarted = await join({ id: "a", dataDir });
    expect(await restarted.lease.tryAcquire("job")).toBeTruthy();
  });

  it("lets its host exit during writes", async () => {
    const program = `${keepWriting} ready(); setTimeout(() => process.exit(7), 200);`;
    const host = await startHost({ isolation, listen, dataDir: temporaryDirectory() }, program);
    expect(await host.exit()).toBe(7);
    await until("the node has exited", () => !isRunning(host.nodePid));
  });

  it("does not run the host's preloads, or keep the host alive without a listener", async () => {
    const preload = `${temporaryDirectory()}/pre load.cjs`;
    writeFileSync(preload, 'require("node:fs").appendFileSync(__filename + ".runs", "x");');
    const NODE_OPTIONS = `--require "${preload}" --use-openssl-ca --dns-result-order ipv4first --tls-min-v1.3`;
    const host = await startHost({ isolation }, "ready();", { NODE_OPTIONS });
    expect(await host.exit()).toBe(0);
    expect(readFileSync(`${preload}.runs`, "utf8")).toBe("x");
  });
});

it("ends a child process that is stuck when its host is killed", async () => {
  const hang = 'console.log("stuck"); Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 30_000);';
  const machines = [machineWith(`process.on("SIGUSR2", () => { ${hang} })`)];
  const host = await startHost({ isolation: "process", listen, machines }, "ready();");
  process.kill(host.nodePid, "SIGUSR2");
  expect(await host.line()).toBe("stuck");
  host.child.kill("SIGKILL");
  await until("the node has exited", () => !isRunning(host.nodePid));
});

it("is not ready while its child process is frozen, or after that process has died", async () => {
  await using cluster = await join({ id: "a", isolation: "process" });
  const { node } = cluster;
  await node.waitUntilReady();
  const pid = (await cluster.status({ timeoutMs: 20_000 })).nodes[0]!.pid!;
  process.kill(pid, "SIGSTOP");
  await until("the node is not ready", () => !node.isReady).finally(() => process.kill(pid, "SIGCONT"));
  await node.waitUntilReady({ timeoutMs: 20_000 });
  process.kill(pid, "SIGKILL");
  await expect(node.closed).rejects.toMatchObject({ code: "NODE_CRASHED" });
  expect(node.isReady).toBe(false);
  await expect(node.waitUntilReady()).rejects.toMatchObject({ code: "NODE_CRASHED" });
});

it("sends its status unasked while it starts, and then only once per second", async () => {
  const port = await freePortBlock(2);
  const peers = { a: `ws://127.0.0.1:${port}`, b: `ws://127.0.0.1:${port + 1}` };
  const options = { peers, memory: true, autopilot: false, electionTimeoutMs: { min: 1_000, max: 1_500 } };
  const nameOf = (message: Message): string => (message.kind === "call" ? message.method : message.kind);
  async function start(id: string) {
    const batches: string[] = [];
    process.once("worker", (worker) =>
      worker.on("message", (batch) => batches.push(batch.map(nameOf).join())),
    );
    const cluster = await join({ id, ...options });
    onTestFinished(() => cluster.close());
    return { node: cluster.node, kv: cluster.kv, batches };
  }
  const replicas = [await start("a"), await start("b")];
  const { node, kv, batches } = await until("a leader is ready", () =>
    replicas.find(({ node }) => node.isReady && node.status().role === "leader"),
  );
  expect(batches).toContain("status");
  // A leader's status differs after each heartbeat.
  await until(
    "nothing arrives between two responses",
    () => batches.slice(-2).join(" ") === "resolve,status resolve,status",
  );
  const from = batches.length;
  const { lastIndex } = raftStatusOf(node);
  for (let count = 0; count < 100; count += 1) await kv.put("key", count);
  const withFrames = batches.slice(from).filter((batch) => batch.includes("frame"));
  expect(withFrames.length).toBeGreaterThanOrEqual(100);
  expect(withFrames.filter((batch) => batch.includes("status")).length).toBeLessThan(10);
  await until("the indexes are refreshed", () => raftStatusOf(node).lastIndex >= lastIndex + 100);
});

it("runs a node with peers in a worker by default, and warns if an inline one is blocked", async () => {
  const port = await freePortBlock(2);
  const peers = { a: `ws://127.0.0.1:${port}`, b: `ws://127.0.0.1:${port + 1}` };
  const worker = once(process, "worker");
  await using a = await join({ id: "a", peers, memory: true });
  await within("a worker", worker);
  await using _b = await join({ id: "b", peers, memory: true, isolation: "inline" });
  const warnings = await until("health has a warning", async () => {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 250);
    const found = (await a.health()).warnings
      .map(toMessage)
      .filter((warning) => warning.includes("isolation"));
    return found.length > 0 && found;
  });
  expect(warnings).toEqual([expect.stringMatching(/^b: The event loop .* isolation: "worker"/)]);
});

it("warns if the host fills the thread pool of a worker", async () => {
  const host = await startHost(
    { isolation: "worker", listen, dataDir: temporaryDirectory() },
    `(await import("node:crypto")).pbkdf2("password", "salt", 2e9, 32, "sha256", () => {}); ready();`,
    { UV_THREADPOOL_SIZE: "1" },
  );
  await using client = connect({ endpoints: [host.address] });
  await until("health has a warning", async () =>
    (await client.health()).warnings.map(toMessage).join().includes('isolation: "process"'),
  );
});
