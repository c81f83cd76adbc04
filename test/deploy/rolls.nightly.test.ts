/** Deploys the example service as Kubernetes would. Each replica has its own host, and only `/ready` is watched. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, rmSync, writeFileSync } from "node:fs";
import { request } from "node:http";
import { text } from "node:stream/consumers";
import { beforeEach, expect, it, onTestFinished } from "vitest";
import { testDirectory } from "../harness/real/example.ts";
import { NamespaceNetwork } from "../harness/real/namespaceNetwork.ts";
import { killWithParent } from "../harness/real/nodeProcess.ts";
import { missingRequirement } from "../harness/real/requirements.ts";
import { diagnostics, pause, until } from "../harness/real/waiting.ts";
import { root } from "../tidy/repoFiles.ts";
import { finishedRuns, service } from "./service.ts";

const rolls = 5;
const ids = ["a", "b", "c"];
const patient = { withinMs: 120_000 };

/** Runs on the switch. A Unix socket is reachable from every network namespace. */
const proxy = `const { createServer, request } = require("node:http");
createServer((from, back) => {
  const to = request("http://" + from.headers.host + from.url, { method: from.method, headers: from.headers, agent: false });
  to.on("response", (response) => response.pipe(back.writeHead(response.statusCode)));
  from.pipe(to.on("error", () => back.destroy()));
}).listen(process.argv[1]);`;

interface Pod {
  readonly id: string;
  readonly host: string;
  readonly child: ChildProcess;
  readonly exited: Promise<unknown[]>;
}

class Platform {
  readonly directory = testDirectory();
  /** The pods that get traffic. */
  readonly ready = new Map<string, Pod>();
  readonly failedWrites: string[] = [];
  longestStallMs = 0;
  readonly #unusedHosts = Array.from({ length: ids.length * (rolls + 1) }, (_, n) => `h${n}`);
  readonly #network = new NamespaceNetwork([...this.#unusedHosts]);
  /** The host of each pod, according to the name server. */
  readonly #records = new Map<string, string>();
  readonly #acknowledged: number[] = [];
  #output = "";
  #load: Promise<void> | undefined;
  #isOver = false;

  constructor() {
    const report = (): string => this.#output.replace(/^finished.*\n/gm, "").slice(-5_000);
    diagnostics.add(report);
    onTestFinished(() => {
      diagnostics.delete(report);
      this.#network[Symbol.dispose]();
    });
    this.#spawn("switch", [process.execPath, "--eval", proxy, `${this.directory}/proxy`], {});
  }

  #spawn(host: string, commandLine: readonly string[], variables: object): Omit<Pod, "id"> {
    const [command, ...args] = this.#network.on(host)(commandLine);
    const child = spawn(command!, args, { cwd: `${root}/examples`, env: { ...process.env, ...variables } });
    killWithParent(child);
    for (const stream of [child.stdout, child.stderr]) {
      stream.on("data", (chunk) => {
        this.#output += chunk;
      });
    }
    const exited = once(child, "close");
    onTestFinished(async () => {
      this.#isOver = true;
      child.kill("SIGKILL");
      await exited;
    });
    return { host, child, exited };
  }

  /** Starts a pod at a new address. Only its own host knows that address until `publish()`. */
  start(
    id: string,
    variables: object = { QUORATE_PEERS: ids.map((one) => `${one}=ws://${one}:7101`).join() },
  ): Pod {
    const host = this.#unusedHosts.shift()!;
    this.#records.set(id, host);
    this.#writeHostsFile(host);
    const withHostsFile = [
      "sh",
      "-c",
      'mount --bind "$0" /etc/hosts && exec "$@"',
      `${this.directory}/${host}`,
    ];
    const started = this.#spawn(
      host,
      [...withHostsFile, process.execPath, "--input-type=module", "--eval", service],
      {
        HOST: "0.0.0.0",
        QUORATE_ID: id,
        QUORATE_DATA_DIR: `${this.directory}/data/{id}`,
        QUORATE_SECRET: "a secret for all pods",
        ...variables,
      },
    );
    return { id, ...started };
  }

  publish(): void {
    for (const host of this.#records.values()) this.#writeHostsFile(host);
  }

  #writeHostsFile(host: string): void {
    const lines = [...this.#records].map(([id, at]) => `${this.#network.addressOf(at)} ${id} service\n`);
    writeFileSync(`${this.directory}/${host}`, lines.join(""));
  }

  async untilReady(pod: Pod): Promise<void> {
    await until(`${pod.id} is ready`, () => this.call(pod, "/ready"), patient);
    this.ready.set(pod.id, pod);
  }

  async startFirstPods(): Promise<void> {
    await until("the proxy listens", () => existsSync(`${this.directory}/proxy`));
    const pods = ids.map((id) => this.start(id));
    this.publish();
    for (const pod of pods) await this.untilReady(pod);
    this.#load = this.#write();
  }

  async stop(pod: Pod): Promise<void> {
    this.ready.delete(pod.id);
    pod.child.kill("SIGTERM");
    expect((await pod.exited)[0], this.#output.slice(-3_000)).toBe(0);
    this.#network.unplug(pod.host);
    this.#records.delete(pod.id);
  }

  /** Rejects unless the status is 200. */
  async call({ host }: Pod, path: string, { method = "GET", timeoutMs = 20_000 } = {}): Promise<string> {
    const headers = { host: `${this.#network.addressOf(host)}:3000`, "content-type": "application/json" };
    const signal = AbortSignal.timeout(timeoutMs);
    const sent = request({
      socketPath: `${this.directory}/proxy`,
      path,
      method,
      headers,
      signal,
      agent: false,
    });
    const [response] = await once(sent.end(method === "PUT" ? "{}" : undefined), "response");
    const body = await text(response);
    if (response.statusCode !== 200) throw new Error(`${response.statusCode} ${body}`);
    return body;
  }

  async #write(): Promise<void> {
    let acknowledgedMs = performance.now();
    for (let note = 0; !this.#isOver; note += 1) {
      const pod = [...this.ready.values()][note % this.ready.size]!;
      try {
        await this.call(pod, `/notes/${note}`, { method: "PUT" });
        this.#acknowledged.push(note);
        this.longestStallMs = Math.max(this.longestStallMs, performance.now() - acknowledgedMs);
        acknowledgedMs = performance.now();
      } catch (error) {
        // A request may still reach a pod that has just been taken out of the service.
        if (this.ready.get(pod.id) === pod) this.failedWrites.push(String(error));
      }
      await pause(50);
    }
  }

  async expectProgress(): Promise<void> {
    const notes = this.#acknowledged.length;
    const runs = finishedRuns(this.#output).length;
    await until("a write succeeds", () => this.#acknowledged.length > notes, patient);
    await until("the job runs", () => finishedRuns(this.#output).length > runs, patient);
  }

  async expectNothingLostOrRepeated(): Promise<void> {
    await this.expectProgress();
    this.#isOver = true;
    await this.#load;
    for (const note of this.#acknowledged) await this.call([...this.ready.values()][0]!, `/notes/${note}`);
    const runs = finishedRuns(this.#output);
    console.log(
      `${this.#acknowledged.length} writes, ${this.failedWrites.length} failed, ${runs.length} runs, ` +
        `at most ${Math.round(this.longestStallMs)} ms between two writes`,
    );
    expect(runs.filter((run, at) => runs.indexOf(run) !== at)).toEqual([]);
  }
}

beforeEach(({ skip }) => {
  const missing = missingRequirement(["ip", "mount"], true);
  if (missing !== undefined) skip(missing);
});

it.each([
  { name: "kept volumes", keepsVolumes: true },
  { name: "empty disks", keepsVolumes: false },
])("keeps the quorum through rolls with $name and DNS that is stale for 15 s", async ({ keepsVolumes }) => {
  const platform = new Platform();
  await platform.startFirstPods();
  for (let step = 0; step < rolls * ids.length; step += 1) {
    const id = ids[step % ids.length]!;
    await platform.stop(platform.ready.get(id)!);
    if (!keepsVolumes) rmSync(`${platform.directory}/data/${id}`, { recursive: true });
    const pod = platform.start(id);
    const timer = setTimeout(() => platform.publish(), 15_000);
    onTestFinished(() => clearTimeout(timer));
    await platform.untilReady(pod);
  }
  await platform.expectNothingLostOrRepeated();
  expect(platform.failedWrites).toEqual([]);
});

/**
 * Lets a process run for a fifth of each period, as a CPU limit does. The periods have different phases. Otherwise all
 * processes would wake together, and the share of each would depend on the number of cores.
 */
async function starve({ child }: Pod, phase: number, signal: AbortSignal): Promise<void> {
  await pause(100 * phase);
  while (!signal.aborted) {
    child.kill("SIGSTOP");
    await pause(80);
    child.kill("SIGCONT");
    await pause(20);
  }
}

it("keeps the quorum through blue-green deploys on starved CPUs", async () => {
  const platform = new Platform();
  await platform.startFirstPods();
  for (let roll = 0; roll < rolls; roll += 1) {
    const blue = [...platform.ready.values()];
    const green = ids.map((id) =>
      platform.start(id + roll, {
        QUORATE_LISTEN: `ws://${id}${roll}:7101`,
        QUORATE_SEEDS: "ws://service:7101",
      }),
    );
    platform.publish();
    for (const pod of green) await platform.untilReady(pod);
    const starved = new AbortController();
    const startMs = performance.now();
    const starving = [...blue, ...green].map((pod, at, all) => starve(pod, at / all.length, starved.signal));
    await Promise.all(blue.map((pod) => platform.stop(pod))).finally(() => starved.abort());
    console.log(`The old replicas stopped in ${Math.round(performance.now() - startMs)} ms.`);
    await Promise.all(starving);
    platform.publish();
    await platform.expectProgress();
    // Until autopilot has removed the old replicas, they take the places of the spares.
    await pause(35_000);
  }
  await platform.expectNothingLostOrRepeated();
});

it("passes the probes of two replicas while the third is frozen", async () => {
  const platform = new Platform();
  await platform.startFirstPods();
  const failures: string[] = [];
  for (const frozen of platform.ready.values()) {
    const others = [...platform.ready.values()].filter((pod) => pod !== frozen);
    frozen.child.kill("SIGSTOP");
    // Kubernetes probes at most once a second, and waits one second for the response.
    for (let second = 0; second < 20; second += 1) {
      await pause(1_000);
      for (const pod of others) {
        await platform
          .call(pod, "/ready", { timeoutMs: 1_000 })
          .catch((error) => failures.push(`${pod.id}: ${error}`));
      }
    }
    frozen.child.kill("SIGCONT");
    await platform.untilReady(frozen);
  }
  expect(failures).toEqual([]);
});
