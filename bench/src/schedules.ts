/**
 * Measures what many schedules cost three applications that each embed a node. Each schedule has its own expression,
 * and a time zone with daylight saving time. The first application is the runner of all of them.
 *
 *   pnpm bench schedules [count]
 */
import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { type JoinOptions, join, type Schedule } from "quorate";
import { freePortBlock } from "quorate/internal/freePorts";
import { memoryOf, processorSeconds } from "./cpuTime.ts";

const idleSeconds = 10;

/** Starts the schedules again for each message, which gives the time at which they are due. */
async function application(options: JoinOptions, count: number): Promise<void> {
  process.on("disconnect", () => process.exit());
  const cluster = await join(options);
  await cluster.node.waitUntilReady();
  const schedules: Schedule[] = [];
  process.on("message", async (dueMs: number) => {
    const due = new Date(dueMs);
    for (let user = 0; user < count; user += 1) {
      // The list of months makes the expressions differ, without changing their occurrences.
      const months = `1-12,${1 + (user % 12)},${1 + (Math.floor(user / 12) % 12)}`;
      const cron = `${due.getUTCSeconds()} ${due.getUTCMinutes()} * * ${months} *`;
      void schedules[user]?.close();
      schedules[user] = cluster.schedule(`user/${user}`, cron, () => void process.send?.("ran"), {
        timeZone: "Europe/Berlin",
      });
    }
    for (const schedule of schedules) while ((await schedule.info())?.runner === null) await sleep(20);
    process.send?.("started");
  });
  process.send?.("started");
}

async function measure(children: readonly ChildProcess[], count: number): Promise<Record<string, number>> {
  const [first] = children as [ChildProcess];
  const received = (text: string, times: number, from: readonly ChildProcess[]) =>
    new Promise<void>((resolve) => {
      let left = times;
      for (const child of from) {
        child.on("message", (message) => message === text && --left === 0 && resolve());
      }
    });
  const start = async (child: ChildProcess, dueMs: number): Promise<number> => {
    const startMs = Date.now();
    child.send(dueMs);
    await received("started", 1, [child]);
    return Date.now() - startMs;
  };
  const idle = async (): Promise<{ readonly cores: number; readonly mb: number }[]> => {
    const pids = children.map(({ pid }) => pid as number);
    const before = pids.map(processorSeconds);
    await sleep(idleSeconds * 1_000);
    return pids.map((pid, at) => ({
      cores: (processorSeconds(pid) - Number(before[at])) / idleSeconds,
      mb: memoryOf(pid).residentBytes / 1e6,
    }));
  };
  const soon = (): number => Math.ceil(Date.now() / 1_000 + 20 + count / 50) * 1_000;

  await received("started", children.length, children);
  const without = await idle();
  const figures: Record<string, number> = {};
  let dueMs = soon() + idleSeconds * 1_000;
  for (const [at, child] of children.entries()) {
    figures[`start of replica ${at + 1}, ms`] = await start(child, dueMs);
  }
  for (const [at, { cores, mb }] of (await idle()).entries()) {
    figures[`idle CPU of replica ${at + 1}, % more`] = 100 * (cores - Number(without[at]?.cores));
    figures[`memory of replica ${at + 1}, MB more`] = mb - Number(without[at]?.mb);
  }
  await received("ran", count, children);
  figures["last run if all are due at once, ms late"] = Date.now() - dueMs;

  dueMs = soon();
  for (const child of children) await start(child, dueMs);
  await sleep(dueMs - Date.now() - 100);
  first.kill("SIGKILL");
  await received("ran", count, children);
  figures["last run if the runner is killed then, ms late"] = Date.now() - dueMs;
  return figures;
}

async function main(count: string): Promise<void> {
  const directory = mkdtempSync(`${tmpdir()}/quorate-bench-`);
  const peers: Record<string, string> = {};
  for (const id of "abc") peers[id] = `ws://127.0.0.1:${await freePortBlock(1)}`;
  const children = Object.keys(peers).map((id) =>
    fork(fileURLToPath(import.meta.url), [
      count,
      JSON.stringify({ id, peers, dataDir: `${directory}/${id}` }),
    ]),
  );
  const exits = children.map((child) => once(child, "exit"));
  try {
    const failure = Promise.race(exits.slice(1)).then(() =>
      Promise.reject(new Error("An application exited.")),
    );
    const figures = await Promise.race([measure(children, Number(count)), failure]);
    for (const [name, value] of Object.entries(figures)) console.log(`${name}: ${Math.round(value)}`);
  } finally {
    for (const child of children) child.kill();
    await Promise.all(exits);
    rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
  }
}

const [count = "1000", options = "{}"] = process.argv.slice(2);
if (process.send === undefined) await main(count);
else await application(JSON.parse(options), Number(count));
