/** State machines on disk, on three real processes with the default options. */

import { execFileSync } from "node:child_process";
import { rmSync } from "node:fs";
import { freePortBlock } from "quorate/internal/freePorts";
import { expect, it } from "vitest";
import type { WordedStatus } from "../../../packages/node/src/status/observable.ts";
import { Example, testDirectory } from "../../harness/real/example.ts";
import { quorateCommand } from "../../harness/real/nodeProcess.ts";
import { pause, until } from "../../harness/real/waiting.ts";
import { runtime } from "../../packaging/project.ts";

const patient = { withinMs: 60_000 };
const all = [0, 1, 2];

it.for(["node22", "node24"])("the SQLite example passes its property test on %s", async (name, { skip }) => {
  const check = new Example("sqlite/check.js", {}, ["10"], runtime(name, skip));
  expect(await check.exited, check.output).toBe(0);
});

it.for([
  { name: "a machine on level", program: "../test/node/raftAdapter/levelReplica.js", node: undefined },
  { name: "the SQLite example", program: "sqlite/replica.js", node: "node24" },
])(
  "$name survives kills, a wiped node and a rebuild",
  { timeout: 400_000 },
  async ({ program, node }, { skip }) => {
    const executable = node === undefined ? process.execPath : runtime(node, skip);
    const base = await freePortBlock(6);
    const directory = testDirectory();
    const url = (at: number): string => `http://127.0.0.1:${base + 3 + at}`;
    const replicas: Example[] = [];
    const start = (at: number, ...args: string[]): void => {
      const variables = { DATA_DIR: `${directory}/${at}`, FIRST_PORT: `${base}` };
      replicas[at] = new Example(program, variables, ["abc".charAt(at), ...args], executable);
    };
    const kill = (at: number) => replicas[at]?.stop("SIGKILL");
    const wipe = (at: number): void => rmSync(`${directory}/${at}`, { recursive: true });
    async function call<T>(at: number, path: string, body?: object): Promise<T> {
      const response = await fetch(url(at) + path, body && { method: "POST", body: JSON.stringify(body) });
      if (!response.ok) throw new Error(await response.text());
      return (await response.json()) as T;
    }
    const status = (at: number) => call<WordedStatus>(at, "/status");
    const ready = (at: number) =>
      until(`${at} is ready`, async () => !(await status(at)).notReadyReason, patient);

    // Each command adds 1 to an item of its own, and is never sent again.
    const acknowledged: string[] = [];
    let sent = 0;
    async function underLoad(steps: () => Promise<void>): Promise<void> {
      let isDone = false;
      const clients = [...all, ...all].map(async (at) => {
        while (!isDone) {
          const item = `item ${sent++}`;
          await call(at, "/stock", { item, by: 1, padding: "x".repeat(10_000) }).then(
            () => acknowledged.push(item),
            () => pause(20),
          );
        }
      });
      await steps().finally(() => {
        isDone = true;
      });
      await Promise.all(clients);
    }
    async function writes(count: number): Promise<void> {
      const target = acknowledged.length + count;
      await until("writes succeed", () => acknowledged.length >= target, patient);
    }
    async function verify(nodes: readonly number[]): Promise<void> {
      for (const at of nodes) {
        const read = () => call<{ item: string; count: number }[]>(at, "/stock");
        const stock = await until(`${at} serves reads`, read, patient);
        const items = new Set(stock.map(({ item }) => item));
        expect(
          acknowledged.filter((item) => !items.has(item)),
          "lost",
        ).toEqual([]);
        expect(
          stock.filter(({ count }) => count !== 1),
          "repeated",
        ).toEqual([]);
      }
    }

    for (const at of all) start(at);
    await underLoad(async () => {
      for (const victims of [[0], [1], [2], [0, 1], all]) {
        await writes(100);
        await Promise.all(victims.map(kill));
        for (const at of victims) start(at);
        await Promise.all(all.map(ready));
      }
      // The others compact their logs, so the node that was away needs a snapshot over its old state.
      await kill(2);
      const { lastIndex } = await status(0);
      for (const count of [100, 600]) {
        await writes(count);
        for (const at of [0, 1]) await call(at, "/snapshot", {});
      }
      for (const at of [0, 1]) {
        await until("compaction", async () => (await status(at)).compactedIndex > lastIndex + 10);
      }
      start(2);
      await ready(2);
      expect((await status(2)).snapshot?.index).toBeGreaterThan(lastIndex);

      await kill(1);
      wipe(1);
      await writes(50);
      start(1, url(0));
      await ready(1);
      expect((await status(1)).snapshot).toBeDefined();
      await writes(50);
    });
    await verify(all);

    await Promise.all(all.map(kill));
    wipe(1);
    wipe(2);
    execFileSync(process.execPath, [quorateCommand, "rebuild", `${directory}/0/raft`, "--confirm", "a"]);
    start(0);
    await verify([0]);
    await underLoad(async () => {
      for (const at of [1, 2]) {
        start(at, url(0));
        await ready(at);
      }
      await kill(0);
      await writes(50);
    });
    await verify([1, 2]);
    expect(await replicas[1]?.stop("SIGTERM")).toBe(0);
  },
);
