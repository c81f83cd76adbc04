/** The example service goes through a deployment's life under write load. The test only reads the membership. */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { connect } from "@quorate/client";
import { freePortBlock } from "quorate/internal/freePorts";
import { expect, it, onTestFinished } from "vitest";
import { call, Example, testDirectory } from "../../harness/real/example.ts";
import { Pm2 } from "../../harness/real/pm2.ts";
import { pause, until } from "../../harness/real/waiting.ts";
import { root } from "../../tidy/repoFiles.ts";

const patient = { withinMs: 120_000 };
const maxReplicas = 10;

/** Replica `n` has the id `n`. Without replicas of its own, it writes to the port that PM2 serves. */
class Deployment {
  readonly base: number;
  readonly directory = testDirectory();
  readonly replicas = new Map<number, Example>();
  readonly #acknowledged: number[] = [];
  readonly #load: Promise<unknown>;
  #sent = 0;
  #isOver = false;

  constructor(base: number) {
    this.base = base;
    this.#load = Promise.all([this.#write(), this.#write()]);
    onTestFinished(() => this.#stopLoad());
  }

  static async open(): Promise<Deployment> {
    return new Deployment(await freePortBlock(1 + 2 * maxReplicas));
  }

  #address = (id: number): string => `ws://127.0.0.1:${this.base + 1 + id}`;
  #port = (id: number): number => this.base + 1 + maxReplicas + id;

  async start(id: number, peers: readonly number[] = [0, 1, 2]): Promise<void> {
    const replica = new Example("service/service.js", {
      PORT: `${this.#port(id)}`,
      QUORATE_ID: `${id}`,
      QUORATE_LISTEN: this.#address(id),
      QUORATE_PEERS: peers.map((peer) => `${peer}=${this.#address(peer)}`).join(),
      QUORATE_DATA_DIR: join(this.directory, "{id}"),
    });
    await until(
      `${id} listens`,
      async () => (await fetch(`http://127.0.0.1:${this.#port(id)}/`)).text(),
      patient,
    );
    this.replicas.set(id, replica);
  }

  async stop(id: number, signal: NodeJS.Signals = "SIGTERM"): Promise<void> {
    const replica = this.replicas.get(id);
    this.replicas.delete(id);
    expect(await replica?.stop(signal), replica?.output).toBe(signal === "SIGTERM" ? 0 : null);
  }

  async ready(): Promise<void> {
    for (const id of this.replicas.keys()) {
      await until(`${id} is ready`, () => call(this.#port(id), "/ready"), patient);
    }
  }

  /** Waits until exactly these voters and this many learners are members and run, and writes succeed. */
  async settle(step: string, voters: readonly number[], learners = 0): Promise<void> {
    await this.ready();
    await using client = connect({ endpoints: voters.map(this.#address) });
    const isSettled = async (): Promise<boolean> => {
      const { members } = await client.members.list();
      const { nodes } = await client.status();
      expect(members.flatMap(({ id, role }) => (role === "voter" ? [Number(id)] : [])).sort()).toEqual(
        voters,
      );
      expect(members).toHaveLength(voters.length + learners);
      return nodes.every(({ role }) => role === "leader" || role === "follower");
    };
    await until(`the members settle after: ${step}`, isSettled, patient);
    const before = this.#acknowledged.length;
    await until(`writes succeed after: ${step}`, () => this.#acknowledged.length > before + 20, patient);
    const expected = [...this.#acknowledged];
    const stored = new Set<number>();
    for await (const { entries } of client.kv.pages({ prefix: "notes/" }, { timeoutMs: 60_000 })) {
      for (const { value } of entries) stored.add((value as { n: number }).n);
    }
    expect(expected.filter((n) => !stored.has(n))).toEqual([]);
    console.log(
      `${step}: ${expected.length} of ${this.#sent} writes acknowledged, none lost, voters ${voters}`,
    );
  }

  async #write(): Promise<void> {
    while (!this.#isOver) {
      const n = this.#sent++;
      const id = [...this.replicas.keys()][n % this.replicas.size];
      const [result] = await Promise.allSettled([
        call(id === undefined ? this.base : this.#port(id), `/notes/${n}`, { n }),
      ]);
      if (result.status === "fulfilled") this.#acknowledged.push(n);
      await pause(result.status === "fulfilled" ? 20 : 200);
    }
  }

  async #stopLoad(): Promise<void> {
    this.#isOver = true;
    await this.#load;
  }
}

const three = [0, 1, 2];

it.each(["012", "021", "102", "120", "201", "210"])("starts in the order %s", async (order) => {
  const deployment = await Deployment.open();
  for (const id of order) await deployment.start(Number(id));
  await deployment.settle("first start", three);
});

it("survives a rolling restart, a wiped disk, scaling and a lost voter", async () => {
  const deployment = await Deployment.open();
  await Promise.all(three.map((id) => deployment.start(id)));
  await deployment.settle("first start", three);

  for (const id of three) {
    await deployment.stop(id);
    await deployment.start(id);
    await deployment.ready();
  }
  await deployment.settle("rolling restart", three);

  await deployment.stop(0, "SIGKILL");
  rmSync(join(deployment.directory, "0"), { recursive: true });
  await deployment.start(0);
  await deployment.settle("wiped disk", three);

  const extra = [3, 4, 5, 6, 7, 8, 9];
  await Promise.all(extra.map((id) => deployment.start(id)));
  await deployment.settle("ten replicas", three, 2);
  await Promise.all(extra.map((id) => deployment.stop(id)));
  await deployment.settle("three replicas", three);

  await deployment.start(3);
  await deployment.settle("a spare", three, 1);
  await deployment.stop(1, "SIGKILL");
  await deployment.settle("lost voter", [0, 2, 3]);
});

it("grows from one peer to three", async () => {
  const deployment = await Deployment.open();
  await deployment.start(0, [0]);
  await deployment.settle("one peer", [0]);
  await deployment.stop(0);
  await Promise.all(three.map((id) => deployment.start(id)));
  await deployment.settle("three peers", three);
});

it("survives a PM2 reload", async () => {
  const deployment = await Deployment.open();
  const pm2 = new Pm2(deployment.directory, deployment.base);
  const restarts = async (): Promise<number[]> =>
    JSON.parse(await pm2.run("jlist")).map(
      (each: { pm2_env: { restart_time: number } }) => each.pm2_env.restart_time,
    );

  await pm2.run("start", join(root, "examples/service/ecosystem.config.cjs"));
  await deployment.settle("PM2 start", three);
  await pm2.run("reload", "service", "--parallel", "1");
  await deployment.settle("PM2 reload", three);
  await pm2.run("reload", "service", "--parallel", "3");
  await deployment.settle("PM2 reload of all at once", three);
  expect(await restarts()).toEqual([2, 2, 2]);
  expect(pm2.log()).not.toMatch(/SIGKILL|exited with code \[[1-9]/);
});
